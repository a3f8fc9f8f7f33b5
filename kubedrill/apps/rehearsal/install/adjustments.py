"""Adjust a rehearsal's cluster, so that the measurements show only the application's behavior."""

import contextlib
import json
import shlex
from collections.abc import Collection, Iterator, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from kubedrill.apps.rehearsal.install.fitting import (
    CONTROL_PLANE,
    UNITS,
    ClusterResources,
    describe_nodes,
)
from kubedrill.apps.rehearsal.install.guards import ObjectKey
from kubedrill.apps.rehearsal.plan.manifests import make_stub
from kubedrill.cluster.config.quantities import parse_quantity
from kubedrill.cluster.kube.access import rbac
from kubedrill.cluster.kube.components.storage import CLASSES
from kubedrill.cluster.kube.diagnosis import unreachable
from kubedrill.cluster.kube.network import to_yaml
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.kube.selectors import Labels
from kubedrill.cluster.kube.volumes import HOSTNAME_LABEL
from kubedrill.cluster.kubeadm import init_phases, kubeadm_config
from kubedrill.cluster.manifests import ports, webhooks
from kubedrill.cluster.manifests.metadata import labels_of, namespaced_name
from kubedrill.cluster.manifests.pods import all_containers
from kubedrill.cluster.nodes.base import File, Node, names
from kubedrill.drill.faults.changes import Objects, Script
from kubedrill.drill.faults.injection import inject
from kubedrill.drill.faults.model import ANY_CONTROL_PLANE, ClusterView, Command, Fault, Plan
from kubedrill.drill.faults.undo.journal import Journal
from kubedrill.drill.probes import manifest
from kubedrill.drill.probes.in_pod import ACCOUNT, ProbePodTuning
from kubedrill.drill.probes.resources import build_resources
from kubedrill.drill.run.lab import Lab
from kubedrill.drill.run.user_services.diagnosis import PROBE_PODS, list_selected_pods
from kubedrill.system.terminal import command_log
from kubedrill.system.terminal.console import Console
from kubedrill.system.wait import CheckResult

_SYN_SENT_SYSCTL = "/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_syn_sent"
_SYSCTL_BACKUP = "/run/kubedrill-syn-sent"
# The probe pod's CPU request: twice that of the API server, which runs on the same node.
_PROBE_MILLICORES = 500
# A Go template for kubectl. For each Service that an admission webhook calls, it prints a line "UID
# NAMESPACE/SERVICE KIND/NAME", where UID and KIND/NAME identify the webhook configuration.
_WEBHOOK_CALLS_TEMPLATE = (
    "{{range $item := .items}}{{range .webhooks}}{{with .clientConfig.service}}"
    "{{$item.metadata.uid}} {{.namespace}}/{{.name}} {{$item.kind}}/{{$item.metadata.name}}"
    '{{"\\n"}}{{end}}{{end}}{{end}}'
)


def apply_with_undo(lab: Lab, change: Fault) -> AbstractContextManager[object]:
    """Apply a change, and undo it when the `with` block ends. After `kill -9`, `heal` undoes it."""
    return inject(change, lab.cluster, Journal.of(lab.cluster.spec.name), note=lab.note)


@dataclass(frozen=True)
class _Removal(Objects):
    """A change that creates nothing, but whose undo deletes objects.

    It gets only stubs, because the journal must not store the content of Secrets.

    Args:
        webhook_removal: the script from `build_webhook_removal`; '' for none.
    """

    sentence = "apply the application of a rehearsal"
    webhook_removal: str = ""

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        (plan,) = super().plans(cluster, mark)
        # Delete the webhooks both before and after the objects. As long as a controller runs, it
        # may register its webhook again.
        undo = tuple(plan.undo)
        if self.webhook_removal:
            delete_webhooks = Command.shell(ANY_CONTROL_PLANE, self.webhook_removal)
            undo = (delete_webhooks, *undo, delete_webhooks)
        return (replace(plan, inject=(), undo=undo),)


def remove_afterwards(
    lab: Lab, stubs: Sequence[Object], webhook_removal: str = ""
) -> AbstractContextManager[object]:
    """Delete objects when the `with` block ends. Raise at its start if one already exists.

    Args:
        webhook_removal: the script from `build_webhook_removal`, which runs before and after the
            deletion.
    """
    return apply_with_undo(lab, _Removal(as_yaml(stubs), webhook_removal))


def build_webhook_removal(lab: Lab, stubs: Sequence[Object]) -> str:
    """Return a script that deletes the webhook configurations that the application registers.

    An application may register a webhook at run time, so that no manifest names it. If it outlived
    its pods, it could block the cluster. The script deletes each configuration that does not exist
    yet, and that calls one of the Services in `stubs`, or a Service in one of their Namespaces.
    """
    services = [shlex.quote(namespaced_name(item)) for item in stubs if item["kind"] == "Service"]
    namespace_names = [item["metadata"]["name"] for item in stubs if item["kind"] == "Namespace"]
    services += [f"{shlex.quote(name)}/*" for name in namespace_names]
    existing_uids = []
    for path in webhooks.PATHS.values():
        existing_uids += [
            item["metadata"]["uid"] for item in lab.read(partial(lab.api.items, path))
        ]
    # Both lists become patterns of `case`. An empty pattern is invalid, so "none" replaces it.
    return f"""set -e
calls=$(kubectl get {",".join(webhooks.RESOURCES)} --output=go-template='{_WEBHOOK_CALLS_TEMPLATE}')
echo "$calls" | while read -r uid service name; do
    case $uid in {"|".join(existing_uids) or "none"}) continue;; esac
    case $service in {"|".join(services) or "none"})
        kubectl delete --ignore-not-found "$name"
    esac
done"""


@contextlib.contextmanager
def add_objects(lab: Lab, console: Console, objects: Sequence[Object]) -> Iterator[None]:
    """Apply kubedrill's own helper objects, and delete them when the `with` block ends."""
    with remove_afterwards(lab, [make_stub(item) for item in objects]):
        # Keep the command out of the run's log, because an object may be a Secret.
        with command_log.keeping_nothing():
            lab.kubectl_retrying("apply", "--filename=-", stdin=as_yaml(objects))
        yield


def let_probes_watch_endpoints(lab: Lab, console: Console) -> AbstractContextManager[None]:
    """Let the probe pod see which pods are stopping, for the time of a block."""
    rule = rbac.rule("discovery.k8s.io", "endpointslices", "watch")
    subject = {"kind": "ServiceAccount", "name": ACCOUNT, "namespace": manifest.NAMESPACE}
    return add_objects(lab, console, rbac.role_with_binding(ACCOUNT, [rule], subject))


def begin_clean_up(lab: Lab) -> None:
    """Start to delete the probes' namespace, unless an administrator has created it.

    The deletion takes at least 5 s. Starting it early lets it overlap with the removal of the
    application.
    """
    owner_labels = ",".join(f"{key}={value}" for key, value in manifest.OWNER.items())
    selectors = (
        f"--selector={owner_labels}",
        f"--field-selector=metadata.name={manifest.NAMESPACE}",
    )
    lab.kubectl("delete", "namespaces", *selectors, "--wait=false", check=False)


def as_yaml(objects: Sequence[Object]) -> str:
    return to_yaml([dict(item) for item in objects])


def find_undisturbed_node(lab: Lab) -> Node:
    """Return the node for kubedrill's own pods. Call this before a fault.

    It is a control plane, and the pods move to another before an event takes it down. In a drill of
    controllers, it is a worker if one takes pods.
    """
    if lab.controllers.is_audited:
        nodes = lab.pod_nodes()
        return ([node for node in nodes if node.role == "worker"] or nodes)[-1]
    spared = lab.spared_node
    return lab.node(spared) if spared else lab.control_planes()[0]


def has_pods_on_control_planes(lab: Lab) -> bool:
    """Return whether a control plane takes pods, so that events may hit it."""
    return any(node.role == "control-plane" for node in lab.pod_nodes())


def build_helper_pod(name: str, node: str, container: Object) -> dict[str, Any]:
    """Return the manifest of a helper pod on `node`, normally that of `find_undisturbed_node`.

    The pod has the probe pod's labels, so NetworkPolicies treat both alike. If `node` is '', the
    scheduler picks one.
    """
    labels = {**PROBE_PODS.labels, "kubedrill/pod": name}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": PROBE_PODS.namespace, "labels": labels},
        "spec": {
            "nodeName": node,
            "automountServiceAccountToken": False,
            "terminationGracePeriodSeconds": 0,
            "tolerations": [{"operator": "Exists"}],
            "containers": [{"resources": build_resources(), **container}],
        },
    }


def tune_probe_pod(lab: Lab, services: Sequence[Object]) -> None:
    """Tune the probe pod, so that it sends on time while starting pods compete for the CPU.

    The pod gets a CPU request, and the cluster IPs of the Services. Without the IPs, each request
    would cost four DNS queries, although no event tests DNS.

    Args:
        services: the Services whose cluster IPs do not change during the run.
    """
    addresses = {}
    for service in services:
        address = service["spec"].get("clusterIP")
        if address and not ports.is_headless(service):
            metadata = service["metadata"]
            addresses[f"{metadata['name']}.{metadata['namespace']}"] = address
    lab.monitor.pod_tuning = ProbePodTuning(choose_probe_millicores(lab), addresses)


def choose_probe_millicores(lab: Lab) -> int:
    free = find_free_millicores(lab, find_undisturbed_node(lab).name)
    # Request as much as the node has free, between the pod's default and our maximum.
    return max(ProbePodTuning.millicores, min(free, _PROBE_MILLICORES))


def find_free_millicores(lab: Lab, name: str) -> int:
    """Return the CPU of a node that no pod has requested. The kubelet rejects a larger pod."""
    nodes = lab.read(lambda: lab.api.items("/api/v1/nodes"))
    (node,) = [node for node in nodes if node["metadata"]["name"] == name]
    free = parse_quantity(node["status"]["allocatable"]["cpu"])
    selector = f"spec.nodeName={name}"
    for pod in lab.read(lambda: lab.api.items("/api/v1/pods", fieldSelector=selector)):
        for container in all_containers(pod["spec"]):
            free -= parse_quantity(container.get("resources", {}).get("requests", {}).get("cpu", 0))
    return int(1000 * free)


def read_cluster_resources(lab: Lab) -> ClusterResources:
    """Return the cluster's node labels, worker size, StorageClasses and PriorityClasses."""

    def list_items(path: str) -> list[dict[str, Any]]:
        return lab.read(lambda: lab.api.items(path))

    nodes = {node["metadata"]["name"]: node for node in list_items("/api/v1/nodes")}
    labels = {name: labels_of(nodes[name]) for name in names(lab.workers())}
    for name in names(lab.control_planes()):
        labels[name] = {**labels_of(nodes[name]), CONTROL_PLANE: ""}
    capacities = {}
    for name in names(lab.pod_nodes()):
        allocatable = nodes[name]["status"]["allocatable"]
        capacities[name] = {resource: parse_quantity(allocatable[resource]) for resource in UNITS}
    storage_classes = list_items("/apis/storage.k8s.io/v1/storageclasses")
    priority_classes = list_items("/apis/scheduling.k8s.io/v1/priorityclasses")
    return replace(
        describe_nodes(labels, capacities),
        storage_classes=[*CLASSES, *(item["metadata"]["name"] for item in storage_classes)],
        priority_classes=[item["metadata"]["name"] for item in priority_classes],
    )


@contextlib.contextmanager
def label_workers(lab: Lab, labels: Labels, *, leave_in_place: bool) -> Iterator[None]:
    """Label the nodes that take pods for a `with` block, or for good if `leave_in_place`.

    None of them may have these labels yet.
    """
    worker_names = names(lab.pod_nodes())
    command = ["kubectl", "label", "nodes", "--", *worker_names]
    add = [*command, *(f"{key}={value}" for key, value in labels.items())]
    node = lab.control_planes()[0]
    if leave_in_place:
        node.run(add)
        yield
        return
    workers = f"{HOSTNAME_LABEL} in ({','.join(worker_names)})"
    remove = []
    # Select by value, so that a label that the user has changed in the meantime is kept.
    for key, value in labels.items():
        selector = f"--selector={key}={value},{workers}"
        remove.append(shlex.join(["kubectl", "label", "nodes", selector, "--", f"{key}-"]))
    with apply_with_undo(lab, Script(node.name, shlex.join(add), "\n".join(remove))):
        yield


@contextlib.contextmanager
def move_dns_to_control_plane(lab: Lab, *, move_back: bool) -> Iterator[None]:
    """Move CoreDNS to the control plane. If an event disrupted DNS, every probe would fail.

    Args:
        move_back: whether to undo the move when the `with` block ends.
    """
    control_planes = [node.name for node in lab.control_planes()]
    pods = lab.read(lambda: lab.api.pods("kube-system", "k8s-app=kube-dns"))
    with contextlib.ExitStack() as undo:
        if any(pod.node not in control_planes for pod in pods) and not _is_dns_pinned(lab):
            node = control_planes[0]
            pin = _build_dns_patch_command(label_value="")
            if move_back:
                unpin = _build_dns_patch_command(label_value=None)
                undo.enter_context(apply_with_undo(lab, Script(node, pin, unpin)))
            else:
                lab.node(node).run(["sh", "-c", pin])
            lab.say("CoreDNS moves to the control plane, so that events hit only your pods")
        yield


def _is_dns_pinned(lab: Lab) -> bool:
    """Return whether CoreDNS already selects the control plane. No undo may remove that."""
    for deployment in lab.read(lambda: lab.api.items("/apis/apps/v1/deployments")):
        if namespaced_name(deployment) == "kube-system/coredns":
            return CONTROL_PLANE in deployment["spec"]["template"]["spec"].get("nodeSelector", {})
    return False


def place_dns_early(control_plane: Node) -> None:
    """Let kubeadm put CoreDNS on the control plane, if it has yet to install CoreDNS."""
    path = f"{kubeadm_config.PATCHES}/corednsdeployment-rehearsal+strategic.json"
    control_plane.write([File(path, _build_dns_patch(""))])


def let_nodes_read_volumes(control_plane: Node) -> None:
    """Let each kubelet read all PersistentVolumes and their claims.

    A kubelet may read only those of its own pods, and a busy API server learns of a new pod after
    the kubelet does. The refused kubelet then waits 10 to 15 s, which would count as downtime.
    """
    name = "kubedrill-nodes-read-volumes"
    rules = [rbac.rule("", "persistentvolumeclaims persistentvolumes", "get")]
    permission = rbac.role_with_binding(name, rules, {"kind": "Group", "name": "system:nodes"})
    command = ["kubectl", f"--kubeconfig={init_phases.SUPER_ADMIN_CONF}", "create"]
    control_plane.run([*command, "--validate=false", "--filename=-"], stdin=as_yaml(permission))


def await_system_pods(lab: Lab, *, moves_dns: bool) -> None:
    """Wait until CoreDNS is ready in its place, and kube-proxy runs with its CPU request."""

    def are_ready() -> CheckResult:
        proxies = lab.api.pods("kube-system", "k8s-app=kube-proxy")
        if any(pod.deleting or not pod.ready for pod in proxies):
            return False, "kube-proxy is still starting"
        workers = names(lab.workers()) if moves_dns else []
        pods = lab.api.pods("kube-system", "k8s-app=kube-dns")
        living = [pod for pod in pods if not pod.deleting]
        moved = all(pod.ready and pod.node not in workers for pod in living)
        return moved, "CoreDNS is still moving"

    lab.poll(are_ready, lambda result: result, within=60)


def _build_dns_patch_command(label_value: str | None) -> str:
    """Return the command that sets CoreDNS's nodeSelector for the control plane label.

    The value '' pins CoreDNS to the control plane. None removes the selector.
    """
    patch = _build_dns_patch(label_value)
    return f"kubectl --namespace kube-system patch deployment coredns --patch '{patch}'"


def _build_dns_patch(label_value: str | None) -> str:
    """Return the patch of CoreDNS's nodeSelector, as JSON."""
    pod = {"spec": {"nodeSelector": {CONTROL_PLANE: label_value}}}
    return json.dumps({"spec": {"template": pod}})


def shorten_conntrack(lab: Lab, node: str = "") -> AbstractContextManager[object]:
    """Lower conntrack's SYN_SENT timeout to 3 s on the probe pod's node, for a `with` block.

    By default, conntrack remembers an unanswered connection for two minutes. A new connection from
    the same source port would go to the same dead pod, and so fail during a later event.

    Args:
        node: the node to which the probe pod moves; '' for its first one.
    """
    # The pod may return to a node, whose first backup must then stay.
    back_up = f"[ -s {_SYSCTL_BACKUP} ] || cat {_SYN_SENT_SYSCTL} >{_SYSCTL_BACKUP}"
    lower = f"{back_up}; echo 3 >{_SYN_SENT_SYSCTL}"
    is_still_lowered = f'[ -s {_SYSCTL_BACKUP} ] && [ "$(cat {_SYN_SENT_SYSCTL})" = 3 ]'
    undo = f"if {is_still_lowered}; then cat {_SYSCTL_BACKUP} >{_SYN_SENT_SYSCTL}; fi"
    node = node or lab.control_planes()[0].name
    return apply_with_undo(lab, Script(node, lower, f"{undo}; rm -f {_SYSCTL_BACKUP}"))


@contextlib.contextmanager
def admit_probes(lab: Lab, called: Collection[tuple[str, int | None]]) -> Iterator[None]:
    """Let the probe pod, and nobody else, through the user's network policies.

    Args:
        called: pairs of a Service's NAMESPACE/NAME and a port. The port None stands for all ports.
    """
    policies = lab.read(lambda: lab.api.items("/apis/networking.k8s.io/v1/networkpolicies"))
    services = lab.read(lambda: lab.api.items("/api/v1/services")) if policies else []
    admissions = {}
    for service in services:
        for port in ports.list_tcp_ports(service["spec"]):
            name = namespaced_name(service)
            if (name, port["port"]) not in called and (name, None) not in called:
                continue
            for policy in _list_admitting_policies(lab, service, port, policies):
                admissions[ObjectKey.of(policy)] = dict(policy)
    if not admissions:
        yield
        return
    lab.say(f"network policies admit the probe pod: {', '.join(key.name for key in admissions)}")
    text = to_yaml(list(admissions.values()))
    with apply_with_undo(lab, Objects(text)):
        yield


def _list_admitting_policies(
    lab: Lab, service: Object, service_port: Object, policies: Sequence[Object]
) -> Iterator[Object]:
    """Yield a NetworkPolicy that admits the probe pod, for each pod of a Service that denies it."""
    if not service["spec"].get("selector"):
        return
    namespace = service["metadata"]["namespace"]
    namespace_policies = [
        policy for policy in policies if policy["metadata"]["namespace"] == namespace
    ]
    for pod in list_selected_pods(lab.api, service):
        pod_port = unreachable.find_target_port(service_port, pod)
        if not pod_port:
            continue
        denying = unreachable.find_denying_policies(namespace_policies, PROBE_PODS, pod, pod_port)
        if denying:
            yield unreachable.build_admitting_policy(denying[0], service, PROBE_PODS, pod_port)
