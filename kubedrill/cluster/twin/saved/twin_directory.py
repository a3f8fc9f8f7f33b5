"""Read and write the directory of a saved twin."""

from collections.abc import Mapping
from pathlib import Path
from typing import Annotated, Any, Literal

import yaml
from pydantic import Field, ValidationError

from kubedrill.cluster.config import stored_settings
from kubedrill.cluster.config.config_file import ConfigFile
from kubedrill.cluster.config.edits import Edits, UnreadParts
from kubedrill.cluster.config.foreign import empty_values
from kubedrill.cluster.config.node_settings import Frozen, Taint, repels_pods
from kubedrill.cluster.config.reach import Reach
from kubedrill.cluster.config.value_types import Text
from kubedrill.system import formats, paths, system_errors
from kubedrill.system.documents import loading, reading
from kubedrill.system.documents.limits import Allowance, Malformed, shorten_problems
from kubedrill.system.errors import InvalidSpec

TWIN_FILE = "twin.yaml"
KUBEADM_FILE = "kubeadm.yaml"
COREFILE = "Corefile"
FILES = (TWIN_FILE, KUBEADM_FILE, COREFILE)
# This file exists only in the temporary directory that `--like` uses without `--save`. A saved twin
# must not contain the real cluster's addresses.
ADDRESSES_FILE = "addresses.json"
# The digests of those addresses, by which a saved twin recognizes them. Twins of 0.10.0 lack it.
DIGESTS_FILE = "addresses.sha256"
# A "kind" of worker stands for all workers with the same settings.
MOST_WORKER_KINDS = 5
MOST_CONTROL_PLANES = 9
_FORMAT = 2
SAVE_AGAIN = "save the twin again: kubedrill up --like CONTEXT --save DIRECTORY"
_HOW_TO_CORRECT = "nothing was created; correct the file and run the command again"
_HEADER = """\
# The nodes of a running cluster. To create its twin: kubedrill up --config THIS_DIRECTORY
# kubeadm.yaml has the ConfigMaps. The edits below are in none of them, so an upgrade drops them.
# If an edit is a patch of kubeadm, or a flag of the kubelet, add `survives: true` to it.
"""
_Texts = Annotated[tuple[str, ...], Field(strict=False)]


class TwinNode(Frozen):
    """A control plane, or a worker that stands for others of its kind."""

    zone: Text = ""
    taints: Annotated[tuple[Taint, ...], Field(strict=False)] = ()
    edits: Edits = ()

    @property
    def takes_pods(self) -> bool:
        return not any(map(repels_pods, self.taints))


_Nodes = Annotated[tuple[TwinNode, ...], Field(strict=False)]


class Twin(Frozen):
    """The content of twin.yaml: what was read from a cluster, apart from its ConfigMaps.

    Args:
        source: the kubeconfig context of that cluster.
        plugin: the name of its network plugin; '' if it is not known.
        network: the plugin's Helm chart or manifests, which the user may add by hand.
        endpoint: how nodes reach the API: through a load balancer, through kube-vip, or at one
            control plane; '' if that is not known.
        unread: the parts that could not be read, each with the reason.
        changes: what was left out while reading, each with the reason.
        source_workers: how many workers that cluster has; None if that is not known.
        further_edits: the hand edits of the nodes that did not fit into the twin.
        reach: the hosts that the firewall leaves open, which the user may add by hand.
    """

    format: Literal[2]
    source: Text
    plugin: str = ""
    has_kube_proxy: bool = Field(default=True, alias="kubeProxy")
    network: dict[str, Any] = Field(default_factory=dict)
    endpoint: Literal["", "load-balancer", "kube-vip", "control-plane"] = ""
    unread: UnreadParts = ()
    changes: _Texts = ()
    control_planes: _Nodes = Field(
        alias="controlPlanes", min_length=1, max_length=MOST_CONTROL_PLANES
    )
    workers: _Nodes = Field(default=(), max_length=4 * MOST_WORKER_KINDS)
    source_workers: int | None = Field(default=None, alias="sourceWorkers", ge=0)
    further_edits: Edits = Field(default=(), alias="furtherEdits")
    reach: Reach | None = None


def render(twin: Twin) -> str:
    """Return the text of twin.yaml."""
    content = twin.model_dump(mode="json", by_alias=True, exclude_defaults=True)
    return _HEADER + yaml.safe_dump(content, sort_keys=False, width=200)


def read(directory: Path) -> Twin:
    """Return the content of twin.yaml in a directory."""
    if not (directory / TWIN_FILE).is_file():
        raise InvalidSpec(
            f"{directory} is a directory without {TWIN_FILE}, so it is no saved twin",
            todo=[
                "name a file in it",
                "or save a twin: kubedrill up --like CONTEXT --save DIRECTORY",
            ],
        )
    try:
        return Twin.model_validate(_load(directory / TWIN_FILE))
    except formats.NewerFormat as error:
        raise InvalidSpec(error.what, todo=error.todo) from None
    except formats.InvalidFormat as error:
        raise InvalidSpec(error.what, todo=[f"write format: {_FORMAT}"]) from None
    except Malformed as error:
        evidence = [f"line {error.line}: {error.why}"]
        raise InvalidSpec(
            f"{directory / TWIN_FILE} is not YAML", evidence=evidence, todo=[_HOW_TO_CORRECT]
        ) from error
    except ValidationError as error:
        # If a list's items are invalid, pydantic also reports the list as too short. Hide that.
        problems = [problem for problem in error.errors() if problem["type"] != "too_short"]
        raise InvalidSpec(
            f"invalid twin ({directory / TWIN_FILE})",
            evidence=shorten_problems(map(_explain_pydantic_error, problems or error.errors())),
            todo=[_HOW_TO_CORRECT],
        ) from None


def _load(file: Path) -> object:
    """Return the content of twin.yaml, in today's format."""
    name = str(file)
    root = loading.select_only(loading.compose(_read_text(file), Allowance(name)), name)
    if root is None:
        raise InvalidSpec(f"{name} is empty", todo=[SAVE_AGAIN])
    content = loading.construct(root, name)
    if not isinstance(content, dict):
        return content
    empty_values.require_no_blanks(ConfigFile(name, content, root))
    if formats.pop_number(content, name, newest=_FORMAT) == 1:
        stored_settings.migrate_unread(content)
    return {**content, formats.KEY: _FORMAT}


def read_corefile(directory: Path) -> str:
    """Return the Corefile in a directory; '' if there is none."""
    file = directory / COREFILE
    text = _read_text(file) if file.exists() else ""
    reading.require_unicode(text, str(file), comment_signs="#")
    return text


def is_temporary(directory: Path) -> bool:
    """Return whether `--like` has written a twin for one command, unseen by the user."""
    return (directory / ADDRESSES_FILE).is_file()


def read_addresses(directory: Path) -> dict[str, str]:
    """Return the placeholder for each address of the source cluster. A saved twin has none."""
    if not is_temporary(directory):
        return {}
    try:
        return dict(loading.load(_read_text(directory / ADDRESSES_FILE), Allowance(ADDRESSES_FILE)))
    except (Malformed, ValueError, TypeError) as error:
        raise InvalidSpec(
            f"{directory / ADDRESSES_FILE} does not belong into a twin", todo=["remove it"]
        ) from error


def read_host_digests(directory: Path) -> list[str]:
    file = directory / DIGESTS_FILE
    return _read_text(file).split() if file.exists() else []


def require_unused(directory: Path) -> None:
    """Raise unless a twin can be saved in a directory without replacing a file."""
    if directory.exists() and not directory.is_dir():
        raise InvalidSpec(f"{directory} is no directory", todo=["give --save another name"])
    existing = [name for name in (*FILES, DIGESTS_FILE) if (directory / name).exists()]
    if existing:
        raise InvalidSpec(
            f"{directory} has {', '.join(existing)} already; nothing was changed",
            todo=["save to another directory, and carry your own additions over"],
        )


def write(directory: Path, texts: Mapping[str, str]) -> None:
    """Save a twin, given {file name: text}. No existing file is overwritten."""
    require_unused(directory)
    # twin.yaml gets its name last, so that a killed save does not look like a twin.
    names = sorted(texts, key=lambda name: name != TWIN_FILE)
    try:
        paths.write_directory(directory, {name: texts[name] for name in names})
    except OSError as error:
        message = f"cannot save the twin in {directory}"
        todo = "give --save a directory that you may write to"
        raise system_errors.explain_write_error(error, message, todo) from error


def _read_text(file: Path) -> str:
    try:
        if not file.is_file():
            raise InvalidSpec(f"{file} is no file", todo=[_HOW_TO_CORRECT])
        return reading.read_text(file)
    except OSError as error:
        raise InvalidSpec(
            f"cannot read {file}", evidence=[str(error)], todo=[_HOW_TO_CORRECT]
        ) from error


def _explain_pydantic_error(problem: Mapping[str, object]) -> str:
    location = problem["loc"]
    assert isinstance(location, tuple)
    # People count the items of a list from 1.
    keys = [str(key + 1) if isinstance(key, int) else key for key in location]
    if problem["type"] == "extra_forbidden":
        return f"unknown key '{'.'.join(keys)}'"
    place = ".".join(keys) or "the file"
    message = str(problem["msg"]).removeprefix("Value error, ")
    return f"{place}: {message}"
