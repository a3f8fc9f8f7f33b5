"""Changes of files, of objects, or by any script."""

from __future__ import annotations

import hashlib
import re
import shlex
from dataclasses import dataclass

from kubedrill.faults.model import (
    ANY_CONTROL_PLANE,
    Check,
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
        saved_copy = f"{_COPIES}/{mark}"
        written_copy = "" if self.gone else f"{saved_copy}.written"
        # Exists if the file was missing before the fault.
        missing_marker = f"{saved_copy}.none"
        # Hidden, so that the kubelet does not take the temporary file for another manifest.
        directory, _, file_name = self.path.rpartition("/")
        temporary_file = f"{directory}/.{file_name}.{mark}"

        save = (
            f"if test -e {self.path}; "
            f"then cp -p {self.path} {saved_copy}.new && mv {saved_copy}.new {saved_copy}; "
            f"else touch {missing_marker}; fi"
        )
        change = self._build_change(temporary_file, written_copy)
        restart = self._build_restart()
        is_repaired = self._build_repair_check(cluster.node(node), saved_copy)
        restore = (
            f"if test -e {saved_copy} && ! {{ {is_repaired}; }}; "
            f"then cp -p {saved_copy} {temporary_file} && "
            f"mv {temporary_file} {self.path} && {restart}; fi; "
            f"if test -e {missing_marker}; then rm -f {self.path} && {restart}; fi; "
            f"rm -f {saved_copy}* {temporary_file}"
        )

        before: list[Check] = [StateIs(node, "running")]
        if not self.text:
            before.append(Command(node, ("test", "-e", self.path)))
        plan = Plan(
            before=tuple(before),
            inject=(
                Command.shell(node, f"set -e; mkdir -p {_COPIES}; {save}"),
                Command.shell(node, f"set -e; {change}; {restart}", stdin=self.text),
            ),
            undo=(
                KeepEdits(node, self.path, saved_copy, written_copy, mark),
                Command.shell(node, f"set -e; {restore}"),
            ),
            healed=(Command.shell(node, f"test ! -e {saved_copy} && test ! -e {missing_marker}"),),
        )
        return (plan,)

    def _build_change(self, temporary_file: str, written_copy: str) -> str:
        """Return the script that edits, replaces or removes the file."""
        if self.gone:
            return f"rm {self.path}"
        copy = f"cp -p {self.path} {temporary_file}"
        install = f"cp -p {temporary_file} {written_copy}; mv {temporary_file} {self.path}"
        if self.sed:
            return (
                f"{copy}; sed -E -i {shlex.quote(self.sed)} {temporary_file}; "
                f"if cmp {temporary_file} {self.path}; then rm {temporary_file}; exit 1; fi; "
                f"{install}"
            )
        return f"{copy} 2>/dev/null || true; cat >{temporary_file}; {install}"

    def _build_repair_check(self, node: NodeHandle, saved: str) -> str:
        """Return the command that succeeds if a static pod runs as before the fault.

        The undo then skips the restart, because each restart delays the next one.

        The kubelet may have missed that its manifest was repaired, so the process must have all of
        its flags.
        """
        if self.path != static_manifest.path_of(self.restart):
            return "false"
        try:
            words = static_manifest.read(node, self.restart).words
        except SettingsClash:  # a lab may begin with a manifest that is broken
            return "false"
        command_line = "".join(f"{word}\0" for word in words)
        digest = hashlib.sha256(command_line.encode()).hexdigest()
        return (
            f"cmp -s {saved} {self.path} && process=$(pgrep -o -f '^{self.restart} ') && "
            f"sha256sum </proc/$process/cmdline | grep -q ^{digest}"
        )

    def _build_restart(self) -> str:
        """Return the command that restarts what reads the file."""
        if self.restart not in STATIC_PODS:
            return f"systemctl restart {self.restart}"
        # The script stops the containers itself: the kubelet gives an API server half a minute.
        #
        # For etcd, it stops the API server, too. An API server without etcd does not respond for a
        # minute, and the kubelet waits for it before it starts etcd.
        #
        # If the kubelet was restarted while the API was down, it replaces no static pod until the
        # API responds, and so never the API server's. Another restart ends that wait.
        pattern = "(etcd|kube-apiserver)" if self.restart == "etcd" else self.restart
        list_containers = f'crictl ps --quiet --name "^{pattern}\\$"'
        stop_containers = f"for i in $({list_containers}); do {stop('$i')}; done"
        return f"{{ {stop_containers}; systemctl restart kubelet; }}"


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
        resources = [self.resource, self.restart] if self.restart else [self.resource]
        for resource in resources:
            kind, _, name = resource.partition("/")
            require_safe_name(kind, "kind")
            require_safe_name(name, "object")

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        node = node_name(cluster, self.node)
        saved_copy = f"{_COPIES}/{mark}"
        written_copy = f"{saved_copy}.written"
        kubectl = f"kubectl --request-timeout=10s --namespace {self.namespace}"
        read_object = f"{kubectl} get --ignore-not-found {self.resource} -o yaml"
        # Leaves out the fields that the API server sets.
        print_saved = f"sed -E '/^  (resourceVersion|uid|creationTimestamp):/d' {saved_copy}"
        then_restart = ""
        if self.restart:
            then_restart = (
                f"; {kubectl} rollout restart {self.restart}"
                f"; kubectl --namespace {self.namespace} rollout status {self.restart} "
                "--timeout=50s"
            )

        change = (
            f"set -e; mkdir -p {_COPIES}; "
            f"{kubectl} get {self.resource} -o yaml >{saved_copy}.new; "
            f"mv {saved_copy}.new {saved_copy}; "
            f"{print_saved} | sed -E {shlex.quote(self.sed)} | {kubectl} replace -f -; "
            f"{read_object} >{written_copy}.new; "
            f"mv {written_copy}.new {written_copy}{then_restart}"
        )
        replace_or_create = (
            f"{print_saved} | {kubectl} replace -f - || {print_saved} | {kubectl} create -f -"
        )
        restore = (
            f"set -e; if test -e {saved_copy}; then {{ {replace_or_create}; }}{then_restart}; fi; "
            f"rm -f {saved_copy}*"
        )
        object_exists = Command.shell(node, f"{kubectl} get {self.resource}")
        plan = Plan(
            before=(StateIs(node, "running"), object_exists),
            inject=(Command.shell(node, change, timeout=90),),
            undo=(
                KeepEdits(node, self.resource, saved_copy, written_copy, mark, read_object),
                Command.shell(node, restore, timeout=90),
            ),
            healed=(Command(node, ("test", "!", "-e", saved_copy)),),
        )
        return (plan,)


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
        find_objects = "found=$(kubectl --request-timeout=10s get --ignore-not-found -o name -f -)"
        none_exists = Command.shell(
            ANY_CONTROL_PLANE, f'{find_objects} && test -z "$found"', stdin=self.manifest
        )
        apply = ("kubectl", "apply", "-f", "-")
        delete = ("kubectl", "delete", "--ignore-not-found", "--timeout=50s", "-f", "-")
        plan = Plan(
            before=(none_exists,),
            inject=(Command(ANY_CONTROL_PLANE, apply, stdin=self.manifest),),
            undo=(Command(ANY_CONTROL_PLANE, delete, stdin=self.manifest),),
            healed=(none_exists,),
        )
        return (plan,)
