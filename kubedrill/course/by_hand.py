"""Check a cluster that a learner installs with kubeadm, and take it in as one like any other."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Generator

from kubedrill._renamed import old_parameters
from kubedrill.bootstrap import bare_nodes
from kubedrill.bootstrap.kubeadm_config import INIT_CONFIG, PATCHES
from kubedrill.bootstrap.kubeadm_config import patches as kubeadm_patches
from kubedrill.bootstrap.repair import losses
from kubedrill.bootstrap.steps import host_name
from kubedrill.clusters import publishing
from kubedrill.clusters.add_ons import applications
from kubedrill.clusters.cluster import Cluster, Platform, addresses, attach
from kubedrill.course import shop
from kubedrill.course.catalogue import Question
from kubedrill.course.questions import ask
from kubedrill.faults.injection import inject
from kubedrill.faults.model import ANY_CONTROL_PLANE, Command
from kubedrill.faults.perform import on_a_control_plane
from kubedrill.faults.undo.journal import Journal
from kubedrill.kube.client import Kube
from kubedrill.kube.components import etcd, loadbalancer
from kubedrill.providers import record
from kubedrill.providers.base import KUBERNETES, File
from kubedrill.providers.metadata import JOINED
from kubedrill.providers.nodes import of_role
from kubedrill.scenario import workload
from kubedrill.system.wait import CheckResult
from kubedrill.terminal.console import Reporter

# Seconds for a node that has just joined, and for the first pods.
_STARTS = 60.0
_CURL = "curl --silent --show-error --fail-early --fail --max-time 3 --output /dev/null"


def check(cluster: Cluster, tell: Callable[[Question, CheckResult], None]) -> bool:
    """Return whether the cluster works, from its API to its pods.

    The first answer that is not good ends the check.
    """
    with contextlib.closing(_questions(cluster)) as questions:
        for question, within in questions:
            found = ask(cluster, cluster.spec.name, question, within=within)
            tell(question, found)
            if not found[0]:
                return False
    return True


def _questions(cluster: Cluster) -> Generator[tuple[Question, float], None, None]:
    """Yield questions with the seconds to wait for a good answer.

    Each one relies on those before it.
    """
    keys = cluster.spec.node_keys()
    planes = [key for key in keys if key.startswith("control-plane")]
    yield (
        _question(
            "the API responds on a control plane",
            "控制平面上的 API 有响应",
            "kubectl get --raw /readyz",
        ),
        5,
    )
    for key in keys:
        node = f"{{{key}}}"
        yield _question(f"{node} has joined", f"{node} 已经加入", f"kubectl get node {node}"), 1
    for key in keys:
        node = f"{{{key}}}"
        ready = f"kubectl wait --for=condition=Ready --timeout=5s node/{node}"
        yield _question(f"{node} is Ready", f"{node} 处于 Ready 状态", ready), _STARTS
    versions = (
        "kubectl get nodes --output 'jsonpath={range "
        '.items[*]}{.status.nodeInfo.kubeletVersion}{"\\n"}{end}\''
    )
    same = f"! {versions} | grep -vxF {cluster.spec.version()}"
    yield (
        _question(
            f"all nodes have {cluster.spec.version()}",
            f"所有节点都是 {cluster.spec.version()}",
            same,
        ),
        1,
    )
    with inject(shop.application(), cluster, Journal.of(cluster.spec.name)):
        rollout = (
            f"kubectl --namespace {shop.NAMESPACE} rollout status deployment/{shop.WEB} "
            "--timeout=10s"
        )
        yield _question("a Deployment gets its pods", "Deployment 能得到它的 Pod", rollout), _STARTS
        pods = _addresses(cluster)
        for key in planes:
            asked = _question(
                f"{{{key}}} reaches the pods", f"{{{key}}} 能访问这些 Pod", f"{_CURL} {pods}"
            )
            yield asked.model_copy(update={"at": key}), 5
        service = f"http://{shop.WEB}.{shop.NAMESPACE}"
        reach = _question(
            "pods reach the pods of other nodes, a Service and its name",
            "Pod 能访问其他节点上的 Pod、Service 及其域名",
            f"{_CURL} {pods} {service} && {_CURL} --insecure https://kubernetes.default/version",
        )
        workers = [key for key in keys if key not in planes]
        yield reach.model_copy(update={"pods": workers or planes}), _STARTS
    if len(planes) > 1:
        members = f"{etcd.LIST} | grep -c ', started, ' | grep -qx {len(planes)}"
        yield (
            _question(f"etcd has {len(planes)} members", f"etcd 有 {len(planes)} 个成员", members),
            5,
        )
        servers = _question(
            f"the load balancer knows {len(planes)} API servers that are ready",
            f"负载均衡器后面有 {len(planes)} 个就绪的 API server",
            loadbalancer.all_ready(len(planes)),
        )
        yield servers.model_copy(update={"at": "load-balancer"}), 5


def _question(english: str, chinese: str, run: str) -> Question:
    return Question(says={"en": english, "zh": chinese}, run=run)


def _addresses(cluster: Cluster) -> str:
    where = ("--namespace", shop.NAMESPACE, "--selector", f"app={shop.WEB}")
    argv = ("kubectl", "get", "pods", *where, "--output", "jsonpath={.items[*].status.podIP}")
    found = on_a_control_plane(cluster, Command(ANY_CONTROL_PLANE, argv)).stdout.split()
    return " ".join(f"http://{address}:{workload.PORT}" for address in found)


@old_parameters(place="platform")
def take_in(platform: Platform, cluster: Cluster, console: Reporter) -> Cluster:
    """Give a cluster that works what `up` gives to others, and allow all tasks.

    Return its new handle.
    """
    spec = cluster.spec
    planes = of_role(cluster.nodes, "control-plane")
    patches = [
        File(f"{PATCHES}/{name}", text) for name, text in kubeadm_patches(cluster.slow).items()
    ]
    for node in planes:
        node.run(["cp", "--preserve", bare_nodes.USUAL, INIT_CONFIG])
        node.write(patches)  # `kubeadm upgrade` reads them
    # Nodes that join later read the kubelet's settings from the cluster. Those of the first nodes
    # are in files.
    upload = ("kubeadm", "init", "phase", "upload-config", "kubelet", "--config", INIT_CONFIG)
    on_a_control_plane(cluster, Command(ANY_CONTROL_PLANE, upload))
    for node in of_role(cluster.nodes, *KUBERNETES):
        node.write([File(JOINED, "")])
    losses.mark_cluster({node.name: node for node in planes})
    host = host_name.find_address(
        planes[0],
        addresses(platform.provider, spec.name).gateway,
        is_docker_remote=bool(cluster.proxy),
    )
    host_name.add_to_coredns(Kube(cluster.admin_conf(), timeout=cluster.limit(5)), host)
    known = record.load(platform.provider, spec.name)
    record.save(platform.provider, known, known.ended("install"))
    publishing.add(spec.name, cluster.admin_conf(), cluster.server, cluster.proxy)
    applications.provide(cluster, platform.docker, cluster.nodes, console)
    return attach(platform.provider, spec.name)
