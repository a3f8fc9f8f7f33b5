"""Parse the runbook flags of `kubedrill scenario` into a `Runbook`."""

import itertools
import re
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from kubedrill.production.runbook.ansible_versions import releases
from kubedrill.production.runbook.cuts import cut
from kubedrill.production.runbook.cuts.cut import Cut, EachCut
from kubedrill.system import formats, paths
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.masking import masks, user_data
from kubedrill.system.paths import expand_home

# The suggestion in errors that have no better one.
SEE_THE_GUIDE = "see docs/guides/runbook.md"
# For each kind of node that `--group` accepts: the common names of such inventory groups, separated
# by spaces. Groups with these names need no `--group`.
USUAL_GROUPS = {
    "control-planes": "control_plane control_planes controlplane controlplanes control master "
    "masters kube_control_plane kube_master kube-master k8s_master k8s_masters",
    "workers": "worker workers kube_node kube-node k8s_worker k8s_workers",
    "etcd": "etcd",
    "all": "cluster k8s k8s_cluster k8s-cluster kubernetes",
    "none": "",
}
# A list of node keys, separated by commas: 'control-plane-1,worker-2'.
_NODE_KEYS = re.compile(r"((control-plane|worker|etcd)-\d+(,|$))+", re.ASCII)


def list_usual_groups() -> dict[str, str]:
    """Return the inverse of USUAL_GROUPS, such as {'masters': 'control-planes', ...}."""
    return {name: kind for kind, names in USUAL_GROUPS.items() for name in names.split()}


# --name, --name=VALUE, -n or -nVALUE
_OPTION = re.compile(r"(?P<name>--[\w-]+|-\w)(?:=?(?P<value>.+))?", re.DOTALL)


@dataclass(frozen=True)
class Runbook:
    """A playbook or a script, and how to call it.

    Args:
        variables: extra variables of a playbook, or the environment of a script.
        groups: the values of `--group`, by the name of a group or a host. Each is a key of
            USUAL_GROUPS, or a list of nodes such as 'worker-1,worker-2'.
        on_control_planes: run a script on each control plane in turn.
        reports_output: whether the report may include the runbook's output, which may hold secrets.
        upgrade_to: the version that the runbook upgrades the cluster to; '' if it does not.
        answer: the text to type at each prompt; None if prompts are not expected.
        prepare: a playbook or script that runs first, before anything is measured.
        ansible: the minor version of ansible-core that the runbook gets.
        interrupt: where the runbook is killed, to be run again.
    """

    file: Path
    arguments: tuple[str, ...] = ()
    variables: Mapping[str, str] = field(default_factory=dict)
    groups: Mapping[str, str] = field(default_factory=dict)
    on_control_planes: bool = False
    reports_output: bool = False
    upgrade_to: str = ""
    answer: str | None = None
    prepare: Path | None = None
    ansible: str = releases.DEFAULT
    interrupt: Cut | EachCut | None = None

    @property
    def is_playbook(self) -> bool:
        return self.file.suffix in (".yml", ".yaml")

    def list_groups(self) -> dict[str, str]:
        """Return the nodes of each group, written as in `--group`. The flag overrides defaults."""
        return list_usual_groups() | dict(self.groups)

    def register_secrets(self) -> None:
        """Register the variables, the answer, and the values among the arguments for masking."""
        for name, value in self.variables.items():
            masks.register(value, name)
        user_data.register([self.variables, self.arguments])
        masks.register(self.answer or "")
        for previous, word in itertools.pairwise(("", *self.arguments)):
            option = _OPTION.fullmatch(previous)
            name = option["name"] if option and option["value"] is None else ""
            value = word
            if option := _OPTION.fullmatch(word):
                name, value = option["name"], option["value"] or ""
            # Ansible's other options take the names of files, hosts and tags.
            if not self.is_playbook or re.search("[={]", value):
                masks.register(value, name)

    def dumps(self) -> str:
        return formats.find_adapter(Runbook).dump_json(self).decode()

    @classmethod
    def loads(cls, text: str) -> Runbook:
        return formats.find_adapter(Runbook).validate_json(text)


EXAMPLE = Runbook(paths.repository() / "examples" / "runbook" / "patch-nodes.yml")


def from_flags(
    file: str | None,
    arguments: str,
    variables: Sequence[str],
    groups: Sequence[str],
    on_control_planes: bool,
    reports_output: bool,
    *,
    upgrade_to: str | None = None,
    answer: str | None = None,
    prepare: str | None = None,
    ansible: str | None = None,
    interrupt: str | None = None,
) -> Runbook | None:
    """Return the runbook of these flags; None without `--runbook`.

    Raises:
        InvalidSpec: a flag has a wrong value, or does not fit the others.
    """
    if file is None:
        for flag, value in (("--prepare", prepare), ("--interrupt", interrupt)):
            if value is not None:
                todo = ["run maintenance or etcd-disaster with --runbook FILE"]
                raise InvalidSpec(f"{flag} needs a runbook of yours", todo=todo)
        has_value = upgrade_to is not None or answer is not None or ansible is not None
        if arguments or variables or groups or on_control_planes or reports_output or has_value:
            raise InvalidSpec("a flag for runbooks lacks --runbook", todo=[SEE_THE_GUIDE])
        return None
    words = _split_arguments(arguments)
    runbook = Runbook(
        file=expand_home(file).absolute(),
        arguments=words,
        variables=_parse_pairs("--variable", variables, r"[A-Za-z_]\w*"),
        groups=_parse_pairs("--group", groups, r"\w[\w.-]*"),
        on_control_planes=on_control_planes,
        reports_output=reports_output,
        upgrade_to="" if upgrade_to is None else _parse_version(upgrade_to),
        answer=answer,
        prepare=None if prepare is None else expand_home(prepare).absolute(),
        ansible=releases.DEFAULT if ansible is None else _parse_ansible(ansible),
        interrupt=None if interrupt is None else cut.parse(interrupt),
    )
    runbook.register_secrets()
    _require_valid_groups(runbook.groups)
    if runbook.is_playbook and on_control_planes:
        message = "--on-control-planes is for scripts; a playbook names its own hosts"
        raise InvalidSpec(message, todo=["leave out --on-control-planes"])
    if on_control_planes and ansible is not None and prepare is None:
        message = "--on-control-planes runs the script on nodes, which have no Ansible"
        raise InvalidSpec(message, todo=["leave out --ansible"])
    return runbook


def _split_arguments(arguments: str) -> tuple[str, ...]:
    try:
        return tuple(shlex.split(arguments))
    except ValueError as error:
        message = f"--arguments cannot be split into words: {error}"
        raise InvalidSpec(message, todo=["quote them as in a shell"]) from error


def _require_valid_groups(groups: Mapping[str, str]) -> None:
    for name, kind in groups.items():
        if name == "all":
            raise InvalidSpec(
                "the group 'all' always has all nodes", todo=["leave out --group all"]
            )
        if kind not in USUAL_GROUPS and not _NODE_KEYS.fullmatch(kind):
            choices = f"{', '.join(USUAL_GROUPS)}, or a node such as worker-1"
            todo = [f"after {name}=, write one of these: {choices}"]
            raise InvalidSpec(f"--group knows no nodes named '{kind}'", todo=todo)


def _parse_version(written: str) -> str:
    """Return the value of `--upgrade-to` as 1.34 or 1.34.3."""
    if not re.fullmatch(r"v?1\.\d{1,3}(\.\d{1,3})?", written, re.ASCII):
        todo = ["write a version such as 1.34 or 1.34.3"]
        raise InvalidSpec(f"--upgrade-to '{written}' is no version of Kubernetes", todo=todo)
    return written.removeprefix("v")


def _parse_ansible(written: str) -> str:
    if written not in releases.RELEASES:
        todo = [f"write one of these versions of ansible-core: {', '.join(releases.RELEASES)}"]
        raise InvalidSpec(f"--ansible has no version '{written}'", todo=todo)
    return written


def _parse_pairs(flag: str, pairs: Sequence[str], pattern: str) -> dict[str, str]:
    """Parse the NAME=VALUE words of a flag. Each NAME must match the regular expression."""
    values = {}
    for pair in pairs:
        name, equals, value = pair.partition("=")
        if not equals or not re.fullmatch(pattern, name, re.ASCII):
            todo = ["write NAME=VALUE, with a name of letters, digits and underscores"]
            raise InvalidSpec(f"{flag} {name}: the name or the value is not valid", todo=todo)
        values[name] = value
    return values
