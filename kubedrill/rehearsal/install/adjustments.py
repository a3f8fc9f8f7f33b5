"""Temporary changes of the cluster, so that the probes measure the application alone."""

from __future__ import annotations

import contextlib
import json
import shlex
from collections.abc import Collection, Iterator, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from kubedrill.application import ports, webhooks
from kubedrill.application.metadata import labels_of, named
from kubedrill.application.pods import all_containers
from kubedrill.bootstrap import init_phases, kubeadm_config
from kubedrill.config.quantities import parse_quantity
from kubedrill.faults.changes import Objects, Script
from kubedrill.faults.injection import inject
from kubedrill.faults.model import ANY_CONTROL_PLANE, ClusterView, Command, Fault, Plan
from kubedrill.faults.undo.journal import Journal
from kubedrill.kube.access import rbac
from kubedrill.kube.components.storage import CLASSES
from kubedrill.kube.diagnosis import unreachable
from kubedrill.kube.network import to_yaml
from kubedrill.kube.objects import Object
from kubedrill.kube.selectors import Labels
from kubedrill.kube.volumes import HOSTNAME
from kubedrill.probes import manifest
from kubedrill.probes.in_pod import ACCOUNT, ProbePodTuning
from kubedrill.providers.base import File, Node, names
from kubedrill.rehearsal.install.fitting import CONTROL_PLANE, Offer
from kubedrill.rehearsal.install.guards import ObjectKey
from kubedrill.rehearsal.plan.manifests import stub_of
from kubedrill.scenario.lab import Lab
from kubedrill.scenario.user_services.diagnosis import PROBES, pods_of
from kubedrill.system.wait import CheckResult
from kubedrill.terminal.console import Console

_SYN_SENT = "/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_syn_sent"
_SAVED_SYN_SENT = "/run/kubedrill-syn-sent"
# Twice the request of the API server, which shares its node.
_PROBE_MILLICORES = 500
# A line for each Service that a webhook calls, between the UID and the name of its configuration.
_CALLS = (
    "{{range $item := .items}}{{range .webhooks}}{{with .clientConfig.service}}"
    "{{$item.metadata.uid}} {{.namespace}}/{{.name}} {{$item.kind}}/{{$item.metadata.name}}"
    '{{"\\n"}}{{end}}{{end}}{{end}}'
)


def journalled(lab: Lab, change: Fault) -> AbstractContextManager[object]:
    """Make a change for the time of a block. After `kill -9`, `invoke heal` undoes it."""
    return inject(change, lab.cluster, Journal.of(lab.cluster.spec.name), note=lab.note)


@dataclass(frozen=True)
class _Removal(Objects):
    """Deletes objects when it is undone. The journal has only their names: they may be Secrets."""

    sentence = "apply the application of a rehearsal"
    unhook: str = ""

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        (plan,) = super().plans(cluster, mark)
        # A controller may register its webhook anew until it has ended.
        unhook = [Command.shell(ANY_CONTROL_PLANE, self.unhook)] if self.unhook else []
        return (replace(plan, inject=(), undo=(*unhook, *plan.undo, *unhook)),)


def remove_afterwards(
    lab: Lab, stubs: Sequence[Object], unhook: str = ""
) -> AbstractContextManager[object]:
    """Delete objects at the end of a block. The block is refused if one exists before it."""
    return journalled(lab, _Removal(as_yaml(stubs), unhook))


def build_unhook(lab: Lab, stubs: Sequence[Object]) -> str:
    """Return the script that deletes each new webhook configuration that calls these objects.

    No file names one that was registered at run time. Without its pods, it may block the cluster.
    """
    services = [shlex.quote(named(item)) for item in stubs if item["kind"] == "Service"]
    namespace_names = [item["metadata"]["name"] for item in stubs if item["kind"] == "Namespace"]
    services += [f"{shlex.quote(name)}/*" for name in namespace_names]
    existing_uids = []
    for path in webhooks.PATHS.values():
        existing_uids += [
            item["metadata"]["uid"] for item in lab.read(partial(lab.api.items, path))
        ]
    return f"""set -e
calls=$(kubectl get {",".join(webhooks.RESOURCES)} --output=go-template='{_CALLS}')
echo "$calls" | while read -r uid service name; do
    case $uid in {"|".join(existing_uids) or "none"}) continue;; esac
    case $service in {"|".join(services) or "none"})
        kubectl delete --ignore-not-found "$name"
    esac
done"""


@contextlib.contextmanager
def add_objects(lab: Lab, console: Console, objects: Sequence[Object]) -> Iterator[None]:
    """Add objects of kubedrill's own for the time of a block."""
    with remove_afterwards(lab, [stub_of(item) for item in objects]):
        with console.keeping_no_commands():  # one may be a Secret
            lab.kubectl_retrying("apply", "--filename=-", stdin=as_yaml(objects))
        yield


def let_probes_watch_endpoints(lab: Lab, console: Console) -> AbstractContextManager[None]:
    """Let the probe pod see which pods are stopping, for the time of a block."""
    rule = rbac.rule("discovery.k8s.io", "endpointslices", "watch")
    subject = {"kind": "ServiceAccount", "name": ACCOUNT, "namespace": manifest.NAMESPACE}
    return add_objects(lab, console, rbac.grant(ACCOUNT, [rule], subject))


def begin_clean_up(lab: Lab) -> None:
    """Start to delete the probes' namespace, unless an administrator has created it.

    That takes at least 5 s, which the removal of the application needs anyway.
    """
    owner_labels = ",".join(f"{key}={value}" for key, value in manifest.OWNER.items())
    selectors = (
        f"--selector={owner_labels}",
        f"--field-selector=metadata.name={manifest.NAMESPACE}",
    )
    lab.kubectl("delete", "namespaces", *selectors, "--wait=false", check=False)


def as_yaml(objects: Sequence[Object]) -> str:
    """Return objects as one manifest."""
    return to_yaml([dict(item) for item in objects])


def find_spared_node(lab: Lab) -> Node:
    """Return a node that no fault hits. Events hit workers, and drills of controllers do not."""
    return lab.workers()[-1] if lab.controllers.is_audited else lab.control_planes()[0]


def outside_events(name: str, node: str, container: Object) -> dict[str, Any]:
    """Return a pod for the spared node, which network policies admit as they do the probe pod."""
    labels = {**PROBES.labels, "kubedrill/pod": name}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": PROBES.namespace, "labels": labels},
        "spec": {
            "nodeName": node,
            "automountServiceAccountToken": False,
            "terminationGracePeriodSeconds": 0,
            "tolerations": [{"operator": "Exists"}],
            # Without a request, the pod would be the last on its node to get CPU.
            "containers": [{**container, "resources": {"requests": {"cpu": "50m"}}}],
        },
    }


def comfort_probes(lab: Lab, services: Sequence[Object]) -> None:
    """Keep the probe pod on time while the application's pods start and take the host's CPU.

    The pod gets a CPU request, and the addresses of Services. Otherwise each request would cost
    four DNS queries, although no event tests DNS.

    Args:
        services: those that keep their addresses during the run.
    """
    addresses = {}
    for service in services:
        address = service["spec"].get("clusterIP")
        if address and not ports.is_headless(service):
            metadata = service["metadata"]
            addresses[f"{metadata['name']}.{metadata['namespace']}"] = address
    free = find_free_millicores(lab, lab.control_planes()[0].name)
    millicores = max(ProbePodTuning.millicores, min(free, _PROBE_MILLICORES))
    lab.monitor.comfort = ProbePodTuning(millicores, addresses)


def find_free_millicores(lab: Lab, name: str) -> int:
    """Return what a node has left for requests. Its kubelet refuses a pod that wants more."""
    nodes = lab.read(lambda: lab.api.items("/api/v1/nodes"))
    (node,) = [node for node in nodes if node["metadata"]["name"] == name]
    free = parse_quantity(node["status"]["allocatable"]["cpu"])
    selector = f"spec.nodeName={name}"
    for pod in lab.read(lambda: lab.api.items("/api/v1/pods", fieldSelector=selector)):
        for container in all_containers(pod["spec"]):
            free -= parse_quantity(container.get("resources", {}).get("requests", {}).get("cpu", 0))
    return int(1000 * free)


def read_offer(lab: Lab) -> Offer:
    """Return what the cluster has for pods."""

    def list_items(path: str) -> list[dict[str, Any]]:
        return lab.read(lambda: lab.api.items(path))

    nodes = {node["metadata"]["name"]: node for node in list_items("/api/v1/nodes")}
    workers = [nodes[name] for name in names(lab.workers())]
    room = {}
    for resource in ("cpu", "memory"):
        amounts = [parse_quantity(node["status"]["allocatable"][resource]) for node in workers]
        room[resource] = min(amounts)
    storage_classes = list_items("/apis/storage.k8s.io/v1/storageclasses")
    priority_classes = list_items("/apis/scheduling.k8s.io/v1/priorityclasses")
    return Offer(
        workers=[labels_of(node) for node in workers],
        control_planes=[labels_of(nodes[name]) for name in names(lab.control_planes())],
        room=room,
        storage_classes=[*CLASSES, *(item["metadata"]["name"] for item in storage_classes)],
        priority_classes=[item["metadata"]["name"] for item in priority_classes],
    )


@contextlib.contextmanager
def label_workers(lab: Lab, labels: Labels, *, stays: bool) -> Iterator[None]:
    """Give all workers labels that no node has, for the time of a block unless they stay."""
    command = ["kubectl", "label", "nodes", "--", *names(lab.workers())]
    add = [*command, *(f"{key}={value}" for key, value in labels.items())]
    node = lab.control_planes()[0]
    if stays:
        node.run(add)
        yield
        return
    workers = f"{HOSTNAME} in ({','.join(names(lab.workers()))})"
    remove = []
    for key, value in labels.items():  # a value that the user has set since stays
        selector = f"--selector={key}={value},{workers}"
        remove.append(shlex.join(["kubectl", "label", "nodes", selector, "--", f"{key}-"]))
    with journalled(lab, Script(node.name, shlex.join(add), "\n".join(remove))):
        yield


@contextlib.contextmanager
def spare_dns(lab: Lab, *, move_back: bool) -> Iterator[None]:
    """Move CoreDNS to the control plane. If events hit it, every probe would fail."""
    control_planes = [node.name for node in lab.control_planes()]
    pods = lab.read(lambda: lab.api.pods("kube-system", "k8s-app=kube-dns"))
    with contextlib.ExitStack() as undo:
        if any(pod.node not in control_planes for pod in pods) and not _is_dns_tied(lab):
            node = control_planes[0]
            if move_back:
                undo.enter_context(journalled(lab, Script(node, _patch_dns(""), _patch_dns(None))))
            else:
                lab.node(node).run(["sh", "-c", _patch_dns("")])
            lab.say("CoreDNS moves to the control plane, so that events hit only your pods")
        yield


def _is_dns_tied(lab: Lab) -> bool:
    """Return whether CoreDNS has the node selector already, so that no undo may remove it."""
    for deployment in lab.read(lambda: lab.api.items("/apis/apps/v1/deployments")):
        if named(deployment) == "kube-system/coredns":
            return CONTROL_PLANE in deployment["spec"]["template"]["spec"].get("nodeSelector", {})
    return False


def place_dns_early(control_plane: Node) -> None:
    """Let kubeadm put CoreDNS on the control plane, if it has yet to install CoreDNS."""
    path = f"{kubeadm_config.PATCHES}/corednsdeployment-rehearsal+strategic.json"
    control_plane.write([File(path, _select_dns_node(""))])


def let_nodes_read_volumes(control_plane: Node) -> None:
    """Let each kubelet read all PersistentVolumes and their claims.

    A kubelet may read only those of its own pods, and a busy API server learns of a new pod after
    the kubelet does. The refused kubelet then waits 10 to 15 s, which would count as downtime.
    """
    name = "kubedrill-nodes-read-volumes"
    rules = [rbac.rule("", "persistentvolumeclaims persistentvolumes", "get")]
    permission = rbac.grant(name, rules, {"kind": "Group", "name": "system:nodes"})
    command = ["kubectl", f"--kubeconfig={init_phases.SUPER_ADMIN_CONF}", "create"]
    control_plane.run([*command, "--validate=false", "--filename=-"], stdin=as_yaml(permission))


def await_system_pods(lab: Lab) -> None:
    """Wait until CoreDNS has moved, and kube-proxy runs with its CPU request."""

    def are_ready() -> CheckResult:
        proxies = lab.api.pods("kube-system", "k8s-app=kube-proxy")
        if any(pod.deleting or not pod.ready for pod in proxies):
            return False, "kube-proxy is still starting"
        workers = [] if lab.controllers.is_audited else names(lab.workers())
        pods = lab.api.pods("kube-system", "k8s-app=kube-dns")
        living = [pod for pod in pods if not pod.deleting]
        moved = all(pod.ready and pod.node not in workers for pod in living)
        return moved, "CoreDNS is still moving"

    lab.expect_quietly(are_ready, lambda result: result, within=60)


def _patch_dns(label_value: str | None) -> str:
    """Return the command that ties CoreDNS to the control plane; with None, that frees it."""
    patch = _select_dns_node(label_value)
    return f"kubectl --namespace kube-system patch deployment coredns --patch '{patch}'"


def _select_dns_node(label_value: str | None) -> str:
    """Return the patch of CoreDNS's nodeSelector, as JSON."""
    pod = {"spec": {"nodeSelector": {CONTROL_PLANE: label_value}}}
    return json.dumps({"spec": {"template": pod}})


def shorten_conntrack(lab: Lab) -> AbstractContextManager[object]:
    """Lower conntrack's SYN_SENT timeout to 3 s on the probes' node.

    Otherwise each new connection from the same port would go to the same dead pod for two
    minutes, and so fail in later events.
    """
    lower = f"cat {_SYN_SENT} >{_SAVED_SYN_SENT}; echo 3 >{_SYN_SENT}"
    is_ours = f'[ -s {_SAVED_SYN_SENT} ] && [ "$(cat {_SYN_SENT})" = 3 ]'
    undo = f"if {is_ours}; then cat {_SAVED_SYN_SENT} >{_SYN_SENT}; fi"
    node = lab.control_planes()[0].name
    return journalled(lab, Script(node, lower, f"{undo}; rm -f {_SAVED_SYN_SENT}"))


@contextlib.contextmanager
def admit_probes(lab: Lab, called: Collection[tuple[str, int | None]]) -> Iterator[None]:
    """Let the probe pod, and nobody else, through the user's network policies.

    Args:
        called: NAMESPACE/NAME of each Service with a port; None stands for all its ports.
    """
    policies = lab.read(lambda: lab.api.items("/apis/networking.k8s.io/v1/networkpolicies"))
    services = lab.read(lambda: lab.api.items("/api/v1/services")) if policies else []
    admissions = {}
    for service in services:
        for port in ports.tcp(service["spec"]):
            name = named(service)
            if (name, port["port"]) not in called and (name, None) not in called:
                continue
            for policy in _admissions(lab, service, port, policies):
                admissions[ObjectKey.of(policy)] = dict(policy)
    if not admissions:
        yield
        return
    lab.say(f"network policies admit the probe pod: {', '.join(key.name for key in admissions)}")
    with journalled(lab, Objects(to_yaml(list(admissions.values())))):
        yield


def _admissions(
    lab: Lab, service: Object, service_port: Object, policies: Sequence[Object]
) -> Iterator[Object]:
    """Yield a policy for each pod of a Service that the probe pod may not reach."""
    if not service["spec"].get("selector"):
        return
    namespace = service["metadata"]["namespace"]
    namespace_policies = [
        policy for policy in policies if policy["metadata"]["namespace"] == namespace
    ]
    for pod in pods_of(lab.api, service):
        pod_port = unreachable.find_target_port(service_port, pod)
        if not pod_port:
            continue
        denying = unreachable.denying_ingress(namespace_policies, PROBES, pod, pod_port)
        if denying:
            yield unreachable.admitting_policy(denying[0], service, PROBES, pod_port)
