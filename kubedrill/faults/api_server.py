"""API servers that run with further flags for a while."""

from __future__ import annotations

import shlex
from dataclasses import dataclass

from kubedrill.faults.config import as_written
from kubedrill.faults.model import Command, Map, OnNodes, Plan, StateIs, Text, Together, node_name
from kubedrill.faults.pods import MANIFESTS

_MANIFEST = f"{MANIFESTS}/kube-apiserver.yaml"
# With open watches, an API server takes its whole grace period to end, and accepts no request meanwhile.
_FIND_OLD = "old=$(crictl ps --quiet --name '^kube-apiserver$')"
_END_OLD = "for id in $old; do crictl stop --timeout 0 $id || true; done"
# Without the API, the controller manager and the scheduler may exit. The kubelet waits twice as long after each exit,
# up to five minutes, and forgets that only when it restarts itself.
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
        exclusive: a flag that the API servers must not have already.
    """

    name = Text("restart the API for {self.purpose}")
    sentence = Text("restart the API server of {self.subject} with flags for {self.purpose}")
    safe_fields = ("purpose",)
    purpose: str
    flags: tuple[str, ...]
    file: str = ""
    exclusive: str = ""

    def plans(self, cluster: Map, mark: str) -> tuple[Plan, ...]:
        nodes = [node_name(cluster, node) for node in self.nodes]
        directory = name_directory(self.purpose)
        saved = f"{directory}/kube-apiserver.yaml"
        undo = f"if test -e {saved}; then {_FIND_OLD}; mv {saved} {_MANIFEST}; {_END_OLD}; fi"
        may_change = f"test -e {_MANIFEST} || {{ echo the API server is no static pod; exit 1; }}"
        if self.exclusive:
            refusal = f"echo the API server has {self.exclusive} already, and takes only one; exit 1"
            may_change += f"; if grep -q -e {self.exclusive} {_MANIFEST}; then {refusal}; fi"
        change = [Command.shell(node, self._write_change(directory, saved), stdin=self.file) for node in nodes]
        return (
            Plan(
                before=(
                    *(StateIs(node, "running") for node in nodes),
                    *(Command.shell(node, may_change) for node in nodes),
                ),
                inject=(Together(tuple(change)),),
                undo=(
                    *(Command.shell(node, undo) for node in nodes),
                    *(action for node in nodes for action in list_restart_steps(node)),
                    *(Command(node, ("rm", "-rf", directory)) for node in nodes),
                ),
                healed=tuple(Command(node, ("test", "!", "-e", directory)) for node in nodes),
            ),
        )

    def _write_change(self, directory: str, saved: str) -> str:
        additions = {
            "    - kube-apiserver": "\\n".join(f"    - {flag}" for flag in self.flags),
            "    volumeMounts:": f"    - {{name: {self.purpose}, mountPath: {directory}}}",
            "  volumes:": f"  - {{name: {self.purpose}, hostPath: {{path: {directory}}}}}",
        }
        expressions = ";".join(f"s#^{line}$#&\\n{added}#" for line, added in additions.items())
        new = f"{directory}/new.yaml"
        return f"""set -e
mkdir -p {directory}
cat >{directory}/file
cp -p {_MANIFEST} {new}
mv {new} {saved}
cp -p {saved} {new}
sed -i {shlex.quote(expressions)} {new}
{_FIND_OLD}
mv {new} {_MANIFEST}
{_END_OLD}"""


def list_restart_steps(node: str) -> tuple[Command, ...]:
    """Return the commands that finish a restart. Each must be repeated until it works."""
    return as_written(node, "kube-apiserver"), Command(node, _FORGET_EXITS)
