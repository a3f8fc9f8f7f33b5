"""Check that a cluster works before any fault: a drill on a broken cluster proves nothing."""

from __future__ import annotations

from typing import TYPE_CHECKING

from kubedrill.errors import TimedOut
from kubedrill.kube import client, kubeconfig
from kubedrill.kube.client import Kube
from kubedrill.kube.network import API_PORT
from kubedrill.probes import manifest as probes
from kubedrill.scenario import dns, workload
from kubedrill.scenario.run_verdict import Inconclusive, busy

if TYPE_CHECKING:
    from kubedrill.scenario.lab import Lab

# Seconds in which each probe must succeed again if it fails at the end of the baseline.
AGAIN = 30


def await_cluster(lab: Lab) -> None:
    """Wait until every API server is ready, and every pod of CoreDNS knows the drill's Service."""
    servers = _servers(lab)
    lab.expect(
        "every API server is ready", lambda: client.unready(servers), lambda bad: (not bad, "; ".join(bad)), within=120
    )
    # On a shared cluster, a request to each pod of CoreDNS would need permissions in its namespace.
    if not lab.shared and any(not pod.deleting for pod in lab.read(lambda: lab.pods(dns.SERVICE))):
        lab.expect("every pod of CoreDNS knows the Service of this drill", lambda: _names(lab), dns.right, within=90)


def require_good(lab: Lab, began: float, *, inside: bool) -> None:
    """Require that every probe succeeds at the end of the baseline.

    Raises:
        Inconclusive: the cluster does not work even before any fault.
        Unmet: a watched Service has no ready pod.
    """

    def silent() -> list[str]:
        return [name for name in lab.monitor.names() if not lab.monitor.works(name)]

    lab.services.watched.begin(lab.api)
    for pod in lab.read(lambda: lab.api.pods(probes.NAMESPACE)):
        if pod.phase == "Failed":  # it has a node already, so nobody would schedule it elsewhere
            raise Inconclusive(f"{pod.node} does not run the pod that samples from inside: {pod.why}")
    if inside and any(service.inside for service in lab.monitor.own):
        lab.services.require_responses()
    try:
        lab.expect_quietly(silent, lambda names: (not names, ", ".join(names)), within=AGAIN)
    except TimedOut as error:
        if not (failing := silent()):  # they succeed by now
            return
        # A busy CPU may explain a probe that began to fail. If a probe has never succeeded, only CPU time that the
        # hypervisor took away may explain it.
        worked = all(map(lab.monitor.has_worked, failing))
        excuse = lab.excuse() if worked else busy(lab.monitor.cores.taken([(began, lab.now())]))
        raise Inconclusive(f"before any fault, all requests failed on: {', '.join(failing)}", excuse) from error


def _servers(lab: Lab) -> dict[str, Kube]:
    """Return the API of each control plane: behind the load balancer, one that has failed would go unnoticed."""
    if lab.shared:
        return {"the API": lab.api}
    planes, cluster = lab.control_planes(), lab.cluster
    if len(planes) == 1:
        return {planes[0].name: lab.api}
    admin, urls = cluster.admin_conf(), {node.name: f"https://{node.address}:{API_PORT}" for node in planes}
    return {
        name: Kube(kubeconfig.standalone(name, admin, url, cluster.proxy), timeout=cluster.limit(2))
        for name, url in urls.items()
    }


def _names(lab: Lab) -> dns.Told:
    servers = lab.api.pods("kube-system", "k8s-app=kube-dns")
    return dns.ask(lab.kubectl, workload.NAMESPACE, lab.pods(dns.SERVICE), servers)
