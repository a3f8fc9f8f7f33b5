"""API servers that run with further flags for a while."""

from __future__ import annotations

from dataclasses import dataclass

from kubedrill.faults.control_plane.config import as_written
from kubedrill.faults.model import (
    Action,
    ClusterView,
    Command,
    OnNodes,
    Plan,
    StateIs,
    Text,
    Together,
    join_names,
)
from kubedrill.faults.undo.steps import KeepEdits
from kubedrill.kube.components import static_manifest
from kubedrill.kube.components.static_manifest import Manifest, SettingsClash
from kubedrill.providers import text_files

_API = "kube-apiserver"
_MANIFEST = static_manifest.path_of(_API)
# The API server merges the keys of these flags if they occur twice.
_MAPS = ("feature-gates", "runtime-config")
# With open watches, an API server takes its whole grace period to end, and accepts no request
# meanwhile.
_FIND_OLD = "old=$(crictl ps --quiet --name '^kube-apiserver$')"
_END_OLD = "for id in $old; do crictl stop --timeout 0 $id || true; done"
# Without the API, the controller manager and the scheduler may exit. The kubelet waits twice as
# long after each exit, up to five minutes, and forgets that only when it restarts itself.
_FORGET_EXITS = ("systemctl", "restart", "kubelet")


def name_directory(purpose: str) -> str:
    """Return the directory that the API servers of `ApiServerFlags` share with their nodes."""
    return f"/etc/kubernetes/kubedrill-{purpose}"


@dataclass(frozen=True)
class ApiServerFlags(OnNodes):
    """API servers with further flags. Both the change and its undo restart them.

    Args:
        purpose: a word that names the change, and its directory.
        file: the text of a file of that name in the directory, for a flag to name.
        exclusive: the start of the names of flags that the API servers must not have, such as
            'audit-', since those would change what `flags` do.
    """

    needs_consent = True
    name = Text("restart the API for {self.purpose}")
    sentence = Text("restart the API server of {self.subject} with flags for {self.purpose}")
    safe_fields = ("purpose",)
    purpose: str
    flags: tuple[str, ...]
    file: str = ""
    exclusive: str = ""

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        manifests = [
            static_manifest.read(cluster.node(join_names(node)), _API) for node in self.nodes
        ]
        for manifest in manifests:
            self._require_no_clash(manifest)
        nodes = [manifest.node for manifest in manifests]
        directory = name_directory(self.purpose)
        saved = f"{directory}/kube-apiserver.yaml"
        written = f"{saved}.written"
        prepare = f"mkdir -p {directory} && cat >{directory}/file"
        undo = f"if test -e {saved}; then {_FIND_OLD}; mv {saved} {_MANIFEST}; {_END_OLD}; fi"
        undo += f"; rm -f {written}"
        changes = [self._change(manifest, saved, written) for manifest in manifests]
        return (
            Plan(
                before=tuple(StateIs(node, "running") for node in nodes),
                inject=(
                    *(Command.shell(node, prepare, stdin=self.file) for node in nodes),
                    Together(tuple(changes)),
                ),
                undo=(
                    *(KeepEdits(node, _MANIFEST, saved, written, mark) for node in nodes),
                    *(Command.shell(node, undo) for node in nodes),
                    *(action for node in nodes for action in list_restart_steps(node)),
                    *(Command(node, ("rm", "-rf", directory)) for node in nodes),
                ),
                healed=(
                    *(Command(node, ("test", "!", "-e", directory)) for node in nodes),
                    *(as_written(node, _API) for node in nodes),
                ),
            ),
        )

    def _require_no_clash(self, manifest: Manifest) -> None:
        ours = dict(flag.removeprefix("--").split("=", 1) for flag in self.flags)
        # A flag that kubedrill sets is named before one that only gets in the way.
        for name, value in sorted(manifest.flags, key=lambda flag: flag[0] not in ours):
            if name in _MAPS:
                clashes = name in ours and _disagree(value, ours[name])
            else:
                clashes = name in ours or bool(self.exclusive and name.startswith(self.exclusive))
            if clashes:
                raise SettingsClash(
                    f"{manifest} has --{name} already, and kubedrill needs its own "
                    f"settings there: {' '.join(f'--{name}' for name in ours)}",
                    evidence=[f"in {manifest.path}: --{name}={value}"],
                )

    def _change(self, manifest: Manifest, saved: str, written: str) -> Command:
        directory = name_directory(self.purpose)
        new = manifest.with_flags(self.flags).with_directory(self.purpose, directory).text
        script = f"""set -e
{text_files.has_text(_MANIFEST, manifest.text)} || {{ echo {_MANIFEST} has just changed; exit 1; }}
cp -p {_MANIFEST} {saved}.new
mv {saved}.new {saved}
{text_files.write_script(written, new)} || exit 1
{_FIND_OLD}
{text_files.write_script(_MANIFEST, new)} <{written} || exit 1
{_END_OLD}"""
        return Command.shell(manifest.node, script, stdin=new)


def _disagree(theirs: str, ours: str) -> bool:
    """Return whether two lists such as 'A=true,B=false' give a key different values."""
    first, second = (
        dict(pair.strip().partition("=")[::2] for pair in text.split(","))
        for text in (theirs, ours)
    )
    return any(first[key] != second[key] for key in first.keys() & second.keys())


def list_restart_steps(node: str) -> tuple[Action, ...]:
    """Return the commands that finish a restart. Each must be repeated until it works."""
    return as_written(node, _API), Command(node, _FORGET_EXITS)
