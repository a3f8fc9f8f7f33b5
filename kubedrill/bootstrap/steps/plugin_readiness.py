"""Wait for a network plugin of the user's, and keep the pods of CoreDNS apart on it."""

from __future__ import annotations

from collections.abc import Callable

from kubedrill.bootstrap import init_phases
from kubedrill.bootstrap.context import BringUpContext
from kubedrill.bootstrap.kubeadm_config import node_name
from kubedrill.errors import KubedrillError
from kubedrill.kube import checks
from kubedrill.kube.client import ApiUnavailable, ClusterSnapshot, Kube
from kubedrill.kube.diagnosis.failing_plugin import FailingPlugin
from kubedrill.kube.diagnosis.missing_pods import MissingPods
from kubedrill.providers.base import Node
from kubedrill.system.wait import CheckResult

# A limit in seconds. Nodes download large images, and each agent of Cilium compiles its programs.
PLUGIN_SECONDS = 900
_DNS_SECONDS = 120


def await_agents(context: BringUpContext, api: Kube) -> None:
    """Wait until the plugin's agents and all nodes are ready. Its other pods may need CoreDNS."""
    nodes = [node_name(context.spec, key) for key in context.spec.node_keys()]
    reported_progress: set[str] = set()

    def check(cluster: ClusterSnapshot) -> CheckResult:
        if cluster.plugin and cluster.plugin.agents:
            are_ready, progress = checks.workloads_ready(cluster.plugin.agents)
            if not are_ready:
                is_counted = all(agent.desired for agent in cluster.plugin.agents)
                if is_counted and progress not in reported_progress:
                    reported_progress.add(progress)
                    context.console.say(f"waiting for {progress}")
                return False, progress
        return checks.nodes_ready(cluster.nodes, nodes)

    with context.step("the network plugin runs, and all nodes are Ready"):
        context.wait(
            api.cluster,
            check,
            within=PLUGIN_SECONDS,
            every=1,
            what="the network plugin",
            transient=(ApiUnavailable,),
            because=explain_failure(context, api),
        )


def explain_failure(context: BringUpContext, api: Kube) -> Callable[[], KubedrillError | None]:
    """Return a function that says why the plugin is not ready: its pods fail, or are missing."""
    failing_plugin = FailingPlugin(api)
    spec = context.spec
    nodes = [node_name(spec, key) for key in spec.node_keys()]
    namespace = getattr(spec.network, "namespace", "") or "kube-system"
    missing_pods = MissingPods(api, spec.name, nodes, [namespace], starting=_DNS_SECONDS)
    return lambda: failing_plugin.why() or missing_pods.why()


def spread_dns(context: BringUpContext, api: Kube, leader: Node) -> None:
    """Move CoreDNS apart if all its pods went to the node on which a hand-made plugin ran first."""
    if not init_phases.must_spread_dns(context.spec):
        return
    pods = api.pods("kube-system", "k8s-app=kube-dns")
    nodes = {pod.node for pod in pods}
    if len(pods) < 2 or len(nodes) > 1 or not all(pod.ready for pod in pods):
        return
    kubectl = ["kubectl", "--namespace", "kube-system"]
    timeout = context.limit(_DNS_SECONDS)
    with context.step(f"moved a pod of CoreDNS away from {pods[0].node}, which had all of them"):
        leader.run([*kubectl, "delete", "pod", pods[0].name], timeout=timeout)
        rollout = ["rollout", "status", "deployment", "coredns", f"--timeout={timeout:g}s"]
        leader.run([*kubectl, *rollout], timeout=timeout + 30)
