"""Faults of pods: remove or add a static pod, kill a container, or freeze a pod."""

from dataclasses import dataclass, replace

from kubedrill.cluster.kube.components import static_manifest
from kubedrill.cluster.kube.components.static_manifest import MANIFESTS as MANIFESTS
from kubedrill.drill.faults.model import (
    ANY_CONTROL_PLANE,
    ClusterView,
    Command,
    OnNode,
    Plan,
    StateIs,
    Text,
)
from kubedrill.drill.faults.undo.steps import KeepEdits

# The directory on a node in which faults keep the files that their undo needs.
REMOVED = "/etc/kubernetes/kubedrill-removed"
# This file exists if a fault created the static pod directory, so that the undo removes it again.
# kubeadm creates that directory only on control planes.
_CREATED_MARKER = f"{REMOVED}/made-manifests"


@dataclass(frozen=True)
class RemoveStaticPod(OnNode):
    """Move a static pod's manifest away, so that the kubelet stops the pod.

    The undo moves the manifest back. If somebody has written a new manifest meanwhile, the new
    manifest stays.

    Args:
        component: etcd, kube-apiserver, kube-controller-manager or kube-scheduler.
    """

    name = Text("remove {self.component}")
    sentence = Text("remove the static pod {self.component} of {self.node}")
    safe_fields = ("component",)
    component: str

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        """Return the result of `plan`, with a first undo step that protects a new manifest."""
        (plan,) = super().plans(cluster, mark)
        node = cluster.node(self.subject)
        # Refuse a second file that defines the same pod, which would then keep running.
        static_manifest.find(node, self.component)
        manifest = static_manifest.path_of(self.component)
        moved_manifest = f"{REMOVED}/{self.component}.yaml"
        keep_edits = KeepEdits(node.name, manifest, moved_manifest, written="", mark=mark)
        return (replace(plan, undo=(keep_edits, *plan.undo)),)

    def plan(self, node: str) -> Plan:
        manifest = f"{MANIFESTS}/{self.component}.yaml"
        moved_manifest = f"{REMOVED}/{self.component}.yaml"
        # Both directories are on one file system, so the kubelet sees a whole manifest or none.
        move_away = f"mkdir -p {REMOVED} && mv {manifest} {moved_manifest}"
        move_back = f"if test -e {moved_manifest}; then mv {moved_manifest} {manifest}; fi"
        manifest_exists = Command(node, ("test", "-e", manifest))
        return Plan(
            before=(StateIs(node, "running"), manifest_exists),
            inject=(Command.shell(node, move_away),),
            undo=(Command.shell(node, move_back),),
            healed=(manifest_exists,),
        )


@dataclass(frozen=True)
class StaticPod(OnNode):
    """An additional static pod: the kubelet starts it from a file, without asking the API server.

    The undo removes the file, and also the directory of manifests if the fault created it. The undo
    is complete when no container of the pod runs, and the mirror pod is gone from the API.

    Args:
        pod: name of the pod and of its file. The API server knows the pod as NAME-NODE.
    """

    name = Text("static pod {self.pod}")
    sentence = Text("write the manifest of the static pod {self.pod} on {self.node}")
    safe_fields = ("pod", "namespace")
    pod: str
    manifest: str
    namespace: str

    def plan(self, node: str) -> Plan:
        mirror_pod = f"{self.pod}-{node}"
        file = f"{MANIFESTS}/{self.pod}.yaml"
        create_directory = (
            f"test -d {MANIFESTS} || "
            f"{{ mkdir -p {REMOVED} {MANIFESTS} && touch {_CREATED_MARKER}; }}"
        )
        undo = (
            f"rm -f {file} {MANIFESTS}/.{self.pod}.new; "
            f"if test -e {_CREATED_MARKER} && rmdir {MANIFESTS} 2>/dev/null; "
            f"then rm {_CREATED_MARKER}; fi; "
            f"rmdir {REMOVED} 2>/dev/null || true"
        )
        list_containers = f"crictl ps --quiet --label io.kubernetes.pod.name={mirror_pod}"
        get_mirror_pod = (
            f"kubectl --request-timeout=10s get pod --namespace {self.namespace} {mirror_pod} "
            "--ignore-not-found -o name"
        )
        file_is_absent = Command(node, ("test", "!", "-e", file))
        return Plan(
            before=(StateIs(node, "running"), file_is_absent),
            inject=(
                Command.shell(node, create_directory),
                write_manifest(node, self.pod, self.manifest),
            ),
            undo=(Command.shell(node, undo),),
            healed=(
                file_is_absent,
                Command.shell(node, f'left=$({list_containers}) && test -z "$left"'),
                Command.shell(ANY_CONTROL_PLANE, f'left=$({get_mirror_pod}) && test -z "$left"'),
            ),
        )


def write_manifest(node: str, name: str, manifest: str) -> Command:
    """Return the command that writes a manifest in one step: the kubelet never reads half of it.

    Args:
        name: name of the file, without .yaml.
    """
    hidden_file = f"{MANIFESTS}/.{name}.new"  # the kubelet ignores hidden files
    script = f"cat > {hidden_file} && mv {hidden_file} {MANIFESTS}/{name}.yaml"
    return Command.shell(node, script, stdin=manifest)


@dataclass(frozen=True)
class KillPod(OnNode):
    """A container whose first process is killed (SIGKILL).

    The pod stays, and the kubelet starts the container again.

    There is nothing to undo. The fault is over when the container runs again, or when the pod is
    gone.

    Args:
        awaited: with False, the fault is over at once, and the drill judges what follows.
    """

    name = Text("kill {self.container}")
    sentence = Text("kill the process of the pod {self.pod} on {self.node}")
    safe_fields = ("namespace", "pod", "container")
    namespace: str
    pod: str
    container: str
    awaited: bool = True

    def plan(self, node: str) -> Plan:
        labels = (
            f"--label io.kubernetes.pod.name={self.pod} "
            f"--label io.kubernetes.pod.namespace={self.namespace} "
            f"--label io.kubernetes.container.name={self.container}"
        )
        find_container = f'id=$(crictl ps --quiet {labels}) && test -n "$id"'
        print_pid = "crictl inspect --output go-template --template '{{.info.pid}}' \"$id\""
        kill = f'{find_container} && pid=$({print_pid}) && kill -KILL "$pid"'
        pod_filter = f'--name "^{self.pod}$" --namespace "^{self.namespace}$"'
        pod_is_gone = f'pods=$(crictl pods --quiet --state Ready {pod_filter}) && test -z "$pods"'
        runs_or_is_gone = f"{{ {find_container}; }} || {{ {pod_is_gone}; }}"
        return Plan(
            before=(StateIs(node, "running"), Command.shell(node, find_container)),
            inject=(Command.shell(node, kill),),
            undo=(),
            healed=(Command.shell(node, runs_or_is_gone, until_boot=True),) if self.awaited else (),
        )


# Succeeds if none of the containers in $ids has its main process in the state T (stopped).
_NONE_IS_STOPPED = (
    "for id in $ids; do pid=$(crictl inspect --output go-template --template '{{.info.pid}}' $id); "
    "if grep -qs '^State:.T' /proc/$pid/status; then exit 1; fi; done"
)


@dataclass(frozen=True)
class FreezePod(OnNode):
    """A pod whose processes all stand still (SIGSTOP). The undo lets them go on.

    Its connections stay open, and the kubelet can still kill it if a liveness probe fails.
    """

    name = Text("freeze {self.pod}")
    sentence = Text("freeze the pod {self.pod} on {self.node}")
    safe_fields = ("namespace", "pod")
    namespace: str
    pod: str

    def plan(self, node: str) -> Plan:
        labels = (
            f"--label io.kubernetes.pod.name={self.pod} "
            f"--label io.kubernetes.pod.namespace={self.namespace}"
        )
        find_containers = f"ids=$(crictl ps --quiet {labels})"
        stop = _signal_containers("STOP")
        # The second signal reaches the children that were started during the first.
        freeze = f"set -e; {find_containers}; {stop}; {stop}"
        resume = f"set -e; {find_containers}; {_signal_containers('CONT')}"
        has_containers = Command.shell(node, f'{find_containers} && test -n "$ids"')
        return Plan(
            before=(StateIs(node, "running"), has_containers),
            inject=(Command.shell(node, freeze),),
            undo=(Command.shell(node, resume, until_boot=True),),
            healed=(Command.shell(node, f"{find_containers}; {_NONE_IS_STOPPED}"),),
        )


def _signal_containers(signal: str) -> str:
    """Return the command that sends a signal to all processes of the containers in $ids.

    `ctr tasks kill --all` would do, but runc 1.4 signals only the first process even so.
    """
    list_pids = "pids=$(ctr --namespace k8s.io tasks ps $id | grep -o '^[0-9][0-9]*')"
    # A process may end meanwhile.
    return f"for id in $ids; do {list_pids}; kill -s {signal} $pids 2>/dev/null || true; done"
