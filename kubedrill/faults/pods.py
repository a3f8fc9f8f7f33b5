"""Faults of pods: static pods, and a pod whose process dies."""

from __future__ import annotations

from dataclasses import dataclass, replace

from kubedrill.faults.model import (
    ANY_CONTROL_PLANE,
    ClusterView,
    Command,
    OnNode,
    Plan,
    StateIs,
    Text,
)
from kubedrill.faults.undo.steps import KeepEdits
from kubedrill.kube.components import static_manifest
from kubedrill.kube.components.static_manifest import MANIFESTS as MANIFESTS

REMOVED = "/etc/kubernetes/kubedrill-removed"
# kubeadm creates the directory of manifests only on control planes. This file marks a directory
# that a fault created.
_MADE = f"{REMOVED}/made-manifests"


@dataclass(frozen=True)
class RemoveStaticPod(OnNode):
    """A static pod whose manifest is missing: the kubelet shuts the pod down.

    The undo restores the manifest.

    If somebody has written the manifest again meanwhile, that one stays.

    Args:
        component: etcd, kube-apiserver, kube-controller-manager or kube-scheduler.
    """

    name = Text("remove {self.component}")
    sentence = Text("remove the static pod {self.component} of {self.node}")
    safe_fields = ("component",)
    component: str

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        (plan,) = super().plans(cluster, mark)
        node = cluster.node(self.subject)
        # With a copy beside the manifest, the pod would go on.
        static_manifest.find(node, self.component)
        away, here = f"{REMOVED}/{self.component}.yaml", static_manifest.path_of(self.component)
        return (replace(plan, undo=(KeepEdits(node.name, here, away, "", mark), *plan.undo)),)

    def plan(self, node: str) -> Plan:
        away, here = f"{REMOVED}/{self.component}.yaml", f"{MANIFESTS}/{self.component}.yaml"
        there = Command(node, ("test", "-e", here))
        return Plan(
            before=(StateIs(node, "running"), there),
            # Both directories are on one file system, so the kubelet sees a whole manifest or none.
            inject=(Command.shell(node, f"mkdir -p {REMOVED} && mv {here} {away}"),),
            undo=(Command.shell(node, f"if test -e {away}; then mv {away} {here}; fi"),),
            healed=(there,),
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
        mirrored, file = f"{self.pod}-{node}", f"{MANIFESTS}/{self.pod}.yaml"
        undo = (
            f"rm -f {file} {MANIFESTS}/.{self.pod}.new; "
            f"if test -e {_MADE} && rmdir {MANIFESTS} 2>/dev/null; then rm {_MADE}; fi; "
            f"rmdir {REMOVED} 2>/dev/null || true"
        )
        mirror = (
            f"kubectl --request-timeout=10s get pod --namespace {self.namespace} {mirrored} "
            "--ignore-not-found -o name"
        )
        label = f"io.kubernetes.pod.name={mirrored}"
        return Plan(
            before=(StateIs(node, "running"), Command(node, ("test", "!", "-e", file))),
            inject=(
                Command.shell(
                    node,
                    f"test -d {MANIFESTS} || {{ mkdir -p {REMOVED} {MANIFESTS} && touch {_MADE}; }}",  # noqa: E501
                ),
                write_manifest(node, self.pod, self.manifest),
            ),
            undo=(Command.shell(node, undo),),
            healed=(
                Command(node, ("test", "!", "-e", file)),
                Command.shell(
                    node, f'left=$(crictl ps --quiet --label {label}) && test -z "$left"'
                ),
                Command.shell(ANY_CONTROL_PLANE, f'left=$({mirror}) && test -z "$left"'),
            ),
        )


def write_manifest(node: str, name: str, manifest: str) -> Command:
    """Return the command that writes a manifest in one step,
    so that the kubelet never reads half of it.

    Args:
        name: name of the file, without .yaml.
    """
    new = f"{MANIFESTS}/.{name}.new"  # the kubelet ignores hidden files
    script = f"cat > {new} && mv {new} {MANIFESTS}/{name}.yaml"
    return Command.shell(node, script, stdin=manifest)


@dataclass(frozen=True)
class KillPod(OnNode):
    """A container whose first process is killed (SIGKILL).

    The pod stays, and the kubelet starts the container again.

    There is nothing to undo. The fault is over when the container runs again, or when the pod is
    gone.
    """

    name = Text("kill {self.container}")
    sentence = Text("kill the process of the pod {self.pod} on {self.node}")
    safe_fields = ("namespace", "pod", "container")
    namespace: str
    pod: str
    container: str

    def plan(self, node: str) -> Plan:
        labels = (
            f"--label io.kubernetes.pod.name={self.pod} --label "
            f"io.kubernetes.pod.namespace={self.namespace} "
            f"--label io.kubernetes.container.name={self.container}"
        )
        found = f'id=$(crictl ps --quiet {labels}) && test -n "$id"'
        pid = "crictl inspect --output go-template --template '{{.info.pid}}' \"$id\""
        named = f'--name "^{self.pod}$" --namespace "^{self.namespace}$"'
        gone = f'pods=$(crictl pods --quiet --state Ready {named}) && test -z "$pods"'
        return Plan(
            before=(StateIs(node, "running"), Command.shell(node, found)),
            inject=(Command.shell(node, f'{found} && pid=$({pid}) && kill -KILL "$pid"'),),
            undo=(),
            healed=(Command.shell(node, f"{{ {found}; }} || {{ {gone}; }}", until_boot=True),),
        )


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
            f"--label io.kubernetes.pod.name={self.pod} --label "
            f"io.kubernetes.pod.namespace={self.namespace}"
        )
        found = f"ids=$(crictl ps --quiet {labels})"
        signal = "for id in $ids; do ctr --namespace k8s.io tasks kill --all --signal {} $id; done"
        return Plan(
            before=(StateIs(node, "running"), Command.shell(node, f'{found} && test -n "$ids"')),
            inject=(Command.shell(node, f"set -e; {found}; {signal.format('SIGSTOP')}"),),
            undo=(
                Command.shell(
                    node, f"set -e; {found}; {signal.format('SIGCONT')}", until_boot=True
                ),
            ),
            healed=(Command.shell(node, f"{found}; {_NONE_IS_STOPPED}"),),
        )
