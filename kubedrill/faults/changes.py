"""Changes of files, of objects, or by any script."""

from __future__ import annotations

import hashlib
import re
import shlex
from dataclasses import dataclass

from kubedrill.faults.model import (
    ANY_CONTROL_PLANE,
    ClusterView,
    Command,
    Described,
    NodeHandle,
    OnNode,
    Plan,
    StateIs,
    Text,
    node_name,
    require_safe_name,
)
from kubedrill.faults.undo.steps import KeepEdits
from kubedrill.kube.components import static_manifest
from kubedrill.kube.components.static_manifest import SettingsClash
from kubedrill.kube.components.static_pods import STATIC_PODS, stop

_PATH = re.compile(r"(/[A-Za-z0-9][A-Za-z0-9._-]*)+")
# The usual directory for copies of a system's files. Its name tells nobody what a fault changed.
_COPIES = "/var/backups"


@dataclass(frozen=True)
class ChangeFile(OnNode):
    """A file of a node with other content. The undo takes that change back, and keeps later edits.

    Args:
        path: absolute path.
        sed: expression of `sed -E` that changes the file. If it changes nothing, the fault fails.
        text: the whole new content, instead of `sed`. Then the file may be missing, and the undo
            removes it.
        gone: the file is removed instead.
        restart: what reads the file, and is restarted: a systemd unit, or a static pod's container.
    """

    name = "change a file"
    sentence = Text("change {self.path} of {self.node}")
    safe_fields = ("restart",)
    path: str
    sed: str = ""
    text: str = ""
    gone: bool = False
    restart: str = "kubelet"

    def __post_init__(self) -> None:
        super().__post_init__()
        if not _PATH.fullmatch(self.path):
            raise ValueError(f"{self.path!r} is no absolute path")
        if [bool(self.sed), bool(self.text), self.gone].count(True) != 1:
            raise ValueError("give one of: an expression of sed, a text, gone")

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        node = node_name(cluster, self.node)
        saved, missing = f"{_COPIES}/{mark}", f"{_COPIES}/{mark}.none"
        # Hidden, so that the kubelet does not take the new file for another manifest.
        directory, _, file = self.path.rpartition("/")
        new = f"{directory}/.{file}.{mark}"
        save = (
            f"if test -e {self.path}; then cp -p {self.path} {saved}.new && mv "
            f"{saved}.new {saved}; "
        )
        save += f"else touch {missing}; fi"
        written = "" if self.gone else f"{saved}.written"
        put = f"cp -p {new} {written}; mv {new} {self.path}"
        write = f"cp -p {self.path} {new} 2>/dev/null || true; cat >{new}; {put}"
        if self.sed:
            write = (
                f"cp -p {self.path} {new}; sed -E -i {shlex.quote(self.sed)} {new}; "
                f"if cmp {new} {self.path}; then rm {new}; exit 1; fi; {put}"
            )
        elif self.gone:
            write = f"rm {self.path}"
        undo = (
            f"if test -e {saved} && ! {{ {self._repaired(cluster.node(node), saved)}; }}; "
            f"then cp -p {saved} {new} && mv {new} {self.path} && {self._restarted()}; fi; "
            f"if test -e {missing}; then rm -f {self.path} && {self._restarted()}; fi; "
            f"rm -f {saved}* {new}"
        )
        return (
            Plan(
                before=(
                    StateIs(node, "running"),
                    *([] if self.text else [Command(node, ("test", "-e", self.path))]),
                ),
                inject=(
                    Command.shell(node, f"set -e; mkdir -p {_COPIES}; {save}"),
                    Command.shell(node, f"set -e; {write}; {self._restarted()}", stdin=self.text),
                ),
                undo=(
                    KeepEdits(node, self.path, saved, written, mark),
                    Command.shell(node, f"set -e; {undo}"),
                ),
                healed=(Command.shell(node, f"test ! -e {saved} && test ! -e {missing}"),),
            ),
        )

    def _repaired(self, node: NodeHandle, saved: str) -> str:
        """Return the command that succeeds if a static pod runs as before:
        each restart delays the next one.

        The kubelet may have missed that its manifest was repaired, so the process must have all of
        its flags.
        """
        if self.path != static_manifest.path_of(self.restart):
            return "false"
        try:
            words = static_manifest.read(node, self.restart).words
        except SettingsClash:  # a lab may begin with a manifest that is broken
            return "false"
        digest = hashlib.sha256("".join(f"{word}\0" for word in words).encode()).hexdigest()
        return (
            f"cmp -s {saved} {self.path} && process=$(pgrep -o -f '^{self.restart} ') && "
            f"sha256sum </proc/$process/cmdline | grep -q ^{digest}"
        )

    def _restarted(self) -> str:
        """Return the command that restarts what reads the file."""
        if self.restart not in STATIC_PODS:
            return f"systemctl restart {self.restart}"
        # The kubelet gives an API server half a minute to end. If it was restarted while the API
        # was away, it does not replace a static pod before the API answers, and so never the API
        # server's: another restart ends that wait.
        # An API server without etcd answers nothing for a minute, and the kubelet waits for it
        # before it starts etcd.
        which = "(etcd|kube-apiserver)" if self.restart == "etcd" else self.restart
        ends = f'for i in $(crictl ps --quiet --name "^{which}\\$"); do {stop("$i")}; done'
        return f"{{ {ends}; systemctl restart kubelet; }}"


@dataclass(frozen=True)
class ChangeObject(OnNode):
    """An object of the cluster with other fields.

    The undo takes that change back, and keeps later edits.

    If the object is missing by then, the undo creates it again.

    Args:
        node: the control plane that keeps the old object meanwhile.
        resource: the object as kubectl names it: configmap/coredns.
        sed: expression of `sed -E` that changes the object's YAML.
        restart: the workload that reads the object, such as deployment/coredns; '' for none.
    """

    name = "change an object"
    sentence = Text(
        "change {self.resource} in {self.namespace}, and keep the old one on {self.node}"
    )
    namespace: str
    resource: str
    sed: str
    restart: str = ""

    def __post_init__(self) -> None:
        require_safe_name(self.namespace, "namespace")
        for resource in (self.resource, *([self.restart] if self.restart else [])):
            kind, _, name = resource.partition("/")
            require_safe_name(kind, "kind")
            require_safe_name(name, "object")

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        node, saved = node_name(cluster, self.node), f"{_COPIES}/{mark}"
        kubectl = f"kubectl --request-timeout=10s --namespace {self.namespace}"
        # The API gives these anew.
        server = "sed -E '/^  (resourceVersion|uid|creationTimestamp):/d'"
        again = f"; {kubectl} rollout restart {self.restart}" if self.restart else ""
        again += (
            f"; kubectl --namespace {self.namespace} rollout status {self.restart} --timeout=50s"
            if again
            else ""
        )
        change = f"{server} {saved} | sed -E {shlex.quote(self.sed)} | {kubectl} replace -f -"
        written, read = (
            f"{saved}.written",
            f"{kubectl} get --ignore-not-found {self.resource} -o yaml",
        )
        change += f"; {read} >{written}.new; mv {written}.new {written}"
        back = (
            f"{server} {saved} | {kubectl} replace -f - || {server} {saved} | {kubectl} create -f -"
        )
        return (
            Plan(
                before=(
                    StateIs(node, "running"),
                    Command.shell(node, f"{kubectl} get {self.resource}"),
                ),
                inject=(
                    Command.shell(
                        node,
                        f"set -e; mkdir -p {_COPIES}; "
                        f"{kubectl} get {self.resource} -o yaml >{saved}.new; "
                        f"mv {saved}.new {saved}; {change}{again}",
                        timeout=90,
                    ),
                ),
                undo=(
                    KeepEdits(node, self.resource, saved, written, mark, read),
                    Command.shell(
                        node,
                        f"set -e; if test -e {saved}; then {{ {back}; }}{again}; fi; "
                        f"rm -f {saved}*",
                        timeout=90,
                    ),
                ),
                healed=(Command(node, ("test", "!", "-e", saved)),),
            ),
        )


@dataclass(frozen=True)
class Script(OnNode):
    """Any change by a shell script of a node, with the script that undoes it.

    Args:
        run: the change.
        undo: must be safe to run twice, and after only a part of `run`.
        healed: succeeds once everything is as before.
        creates: paths that `undo` removes. If one exists already, the fault is refused.
    """

    name = "run a script"
    sentence = Text("run a script on {self.node}")
    run: str
    undo: str
    healed: str = "true"
    creates: tuple[str, ...] = ()

    def plan(self, node: str) -> Plan:
        return Plan(
            before=(
                StateIs(node, "running"),
                *(Command(node, ("test", "!", "-e", path)) for path in self.creates),
            ),
            inject=(Command.shell(node, f"set -e\n{self.run}", timeout=120),),
            undo=(Command.shell(node, f"set -e\n{self.undo}", timeout=120),),
            healed=(Command.shell(node, self.healed),),
        )


@dataclass(frozen=True)
class Objects(Described):
    """Objects in the cluster, which are applied.

    The undo deletes them, and with a namespace all that is in it.

    Args:
        manifest: YAML. If one of its objects exists already, the fault is refused.
    """

    name = "apply objects"
    subject = "the cluster"
    sentence = "apply objects to the cluster"
    manifest: str

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        there = "found=$(kubectl --request-timeout=10s get --ignore-not-found -o name -f -)"
        gone = Command.shell(ANY_CONTROL_PLANE, f'{there} && test -z "$found"', stdin=self.manifest)
        delete = ("kubectl", "delete", "--ignore-not-found", "--timeout=50s", "-f", "-")
        return (
            Plan(
                before=(gone,),
                inject=(
                    Command(
                        ANY_CONTROL_PLANE, ("kubectl", "apply", "-f", "-"), stdin=self.manifest
                    ),
                ),
                undo=(Command(ANY_CONTROL_PLANE, delete, stdin=self.manifest),),
                healed=(gone,),
            ),
        )
