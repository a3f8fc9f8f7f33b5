"""Save the twin of a running cluster as a directory, which `--config` takes."""

from __future__ import annotations

import contextlib
import json
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

from kubedrill.config.twins import corefile, twin_directory
from kubedrill.errors import InvalidSpec, KubedrillError, NotFound
from kubedrill.kube.client import ApiUnavailable, Kube
from kubedrill.remote.login import Login
from kubedrill.terminal.terminal_text import printable
from kubedrill.twin import config_maps, outline, survey
from kubedrill.twin.outline import Outline
from kubedrill.twin.survey import SourceSurvey

_NAMED_MODELS = 3


@contextlib.contextmanager
def save_temporarily(context: str, say: Callable[[str], None]) -> Iterator[Path]:
    """Read the cluster of a context, and yield a directory with its twin."""
    source = _read(context)
    texts, twin = render(source, context)
    say(f"read {context}: Kubernetes {printable(source.version)}")
    # The names of nodes often hold addresses, so only the terminal gets them.
    for key, names in twin.models.items():
        others = f" and {len(names) - _NAMED_MODELS} more" if len(names) > _NAMED_MODELS else ""
        say(f"{key} stands for {printable(', '.join(names[:_NAMED_MODELS]))}{others}")
    with tempfile.TemporaryDirectory(prefix="kubedrill-twin-") as directory:
        texts[twin_directory.ADDRESSES] = json.dumps(twin.addresses)
        twin_directory.write(Path(directory), texts)
        yield Path(directory)


def render(source: SourceSurvey, context: str) -> tuple[dict[str, str], Outline]:
    """Return the files of a twin by their names, and the twin."""
    try:
        clean_corefile, corefile_changes = (
            corefile.clean(source.corefile) if source.corefile else ("", [])
        )
    except InvalidSpec as error:
        clean_corefile = ""
        corefile_changes = [f"left out the Corefile: {error.what}"]
    try:
        twin = outline.make(source, context, corefile_changes)
        kubeadm_file = config_maps.render(source)
    except (ValueError, LookupError, TypeError, AttributeError):
        # The error's own text would quote a value.
        raise KubedrillError(
            f"a ConfigMap or a static pod of {context} has a form that kubeadm does not write",
            todo=["compare the ConfigMap kubeadm-config with: kubeadm config print init-defaults"],
        ) from None
    texts = {
        twin_directory.TWIN: twin_directory.render(twin.twin),
        twin_directory.KUBEADM: kubeadm_file,
    }
    if clean_corefile:
        texts[twin_directory.COREFILE] = clean_corefile
    return texts, twin


def _read(context: str) -> SourceSurvey:
    if not context:
        raise InvalidSpec("--like is empty", todo=["give it a context of your kubeconfig"])
    try:
        login = Login.of(context)
    except NotFound as error:
        todo = ["choose one: --like CONTEXT", "or name another kubeconfig in $KUBECONFIG"]
        raise NotFound(error.what, evidence=error.evidence, todo=todo) from None
    login.begin()
    try:
        return survey.read(Kube(login.kubeconfig, timeout=survey.KUBELET_SECONDS), context)
    except ApiUnavailable as error:
        raise KubedrillError(
            f"cannot read the cluster {context}; nothing was created",
            evidence=[error.what, *error.evidence],
            todo=[f"see whether kubectl reaches it: kubectl --context {context} get nodes"],
        ) from error
