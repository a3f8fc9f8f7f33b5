"""Check that a cluster works before any fault: a drill on a broken cluster proves nothing."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from kubedrill.clusters.cluster import Cluster
from kubedrill.errors import TimedOut
from kubedrill.judge.load import Excuse
from kubedrill.judge.verdict import Inconclusive
from kubedrill.kube import client
from kubedrill.kube.access import kubeconfig
from kubedrill.kube.client import Kube, PodSnapshot
from kubedrill.kube.network import API_PORT
from kubedrill.probes import manifest as probes
from kubedrill.scenario import workload
from kubedrill.scenario.checks import dns
from kubedrill.scenario.observer import Observer
from kubedrill.scenario.sampling.monitor import Monitor
from kubedrill.system.wait import CheckResult

# Seconds in which each probe must succeed again if it fails at the end of the baseline.
AGAIN = 30
# Further seconds for each wait before a fault, on a plugin of the user's. Cilium compiles a program
# for the first pod of each node.
FIRST_POD = 180


def await_cluster(lab: Observer, cluster: Cluster) -> None:
    """Wait until every API server is ready, and every pod of CoreDNS knows the drill's Service."""
    servers = list_servers(lab, cluster)
    lab.expect(
        "every API server is ready",
        lambda: client.unready(servers),
        lambda bad: (not bad, "; ".join(bad)),
        within=120,
    )
    # On a shared cluster, a request to each pod of CoreDNS would need permissions in its namespace.
    if not lab.shared and any(not pod.deleting for pod in lab.read(lambda: lab.pods(dns.SERVICE))):
        lab.expect(
            "every pod of CoreDNS knows the Service of this drill",
            lambda: _names(lab, cluster.spec.domain),
            dns.right,
            within=90,
        )


def await_probe_pods(lab: Observer) -> None:
    """Wait until the pods that sample from inside have started, or were rejected."""

    def have_started(pods: Sequence[PodSnapshot]) -> CheckResult:
        pending = [pod.name for pod in pods if pod.phase == "Pending"]
        return bool(pods) and not pending, f"pending: {', '.join(pending) or 'none yet'}"

    lab.expect(
        "a probe pod runs", lambda: lab.api.pods(probes.NAMESPACE), have_started, within=60, every=1
    )


def require_probe_pods(lab: Observer) -> None:
    """Raise Inconclusive if a node has rejected the pod that samples from inside."""
    for pod in lab.read(lambda: lab.api.pods(probes.NAMESPACE)):
        if pod.phase == "Failed":  # it has a node already, so nobody would schedule it elsewhere
            reason = f"{pod.node} does not run the pod that samples from inside: {pod.why}"
            raise Inconclusive(reason)


def require_good(lab: Observer, monitor: Monitor, find_excuse: Callable[[], Excuse | None]) -> None:
    """Require that every probe succeeds at the end of the baseline.

    Args:
        find_excuse: returns what may explain a probe that began to fail. The nodes' own work does
            not explain one that has never succeeded.

    Raises:
        Inconclusive: the cluster does not work even before any fault.
    """

    def silent() -> list[str]:
        return [name for name in monitor.names() if not monitor.works(name)]

    try:
        lab.expect_quietly(silent, lambda names: (not names, ", ".join(names)), within=AGAIN)
    except TimedOut as error:
        failing = silent()
        if not failing:  # they succeed by now
            return
        excuse = find_excuse()
        is_of_others = excuse is not None and excuse.overload in ("limit", "others")
        if not (is_of_others or all(map(monitor.has_worked, failing))):
            excuse = None
        reason = f"before any fault, all requests failed on: {', '.join(failing)}"
        raise Inconclusive(reason, excuse) from error


def list_servers(lab: Observer, cluster: Cluster) -> dict[str, Kube]:
    """Return the API of each control plane: behind the load balancer,
    one that has failed would go unnoticed.
    """
    if lab.shared:
        return {"the API": lab.api}
    planes = [node for node in cluster.nodes if node.role == "control-plane"]
    if len(planes) == 1:
        return {planes[0].name: lab.api}
    admin, urls = (
        cluster.admin_conf(),
        {node.name: f"https://{node.address}:{API_PORT}" for node in planes},
    )
    return {
        name: Kube(kubeconfig.standalone(name, admin, url, cluster.proxy), timeout=cluster.limit(2))
        for name, url in urls.items()
    }


def _names(lab: Observer, domain: str) -> dns.Told:
    servers = lab.api.pods("kube-system", "k8s-app=kube-dns")
    return dns.ask(lab.kubectl, workload.NAMESPACE, lab.pods(dns.SERVICE), servers, domain)
