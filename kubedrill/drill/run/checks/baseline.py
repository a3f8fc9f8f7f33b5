"""Check that a cluster works before any fault: a drill on a broken cluster proves nothing."""

from collections.abc import Callable, Sequence

from kubedrill.cluster.kube import client
from kubedrill.cluster.kube.access import kubeconfig
from kubedrill.cluster.kube.client import Kube, PodSnapshot
from kubedrill.cluster.kube.network import API_PORT
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.judge import failures
from kubedrill.drill.judge.verdict import Inconclusive
from kubedrill.drill.probes import manifest as probe_manifest
from kubedrill.drill.results.doubts import Wait
from kubedrill.drill.run import workload
from kubedrill.drill.run.checks import dns
from kubedrill.drill.run.observer import Observer
from kubedrill.drill.run.sampling.monitor import Monitor
from kubedrill.system.errors import TimedOut
from kubedrill.system.wait import CheckResult

# Seconds in which each probe must succeed again if it fails at the end of the baseline.
RECOVERY_TIMEOUT = 30
# Extra seconds for each wait before a fault, if the cluster has the user's own network plugin.
# Cilium compiles a program for the first pod on each node.
FIRST_POD_EXTRA_SECONDS = 180


def await_cluster(lab: Observer, cluster: Cluster) -> None:
    """Wait until every API server is ready, and every pod of CoreDNS knows the drill's Service."""
    servers = create_api_clients(lab, cluster)
    lab.expect(
        "every API server is ready",
        lambda: client.list_unready_servers(servers),
        lambda reasons: (not reasons, "; ".join(reasons)),
        within=120,
    )
    # On a shared cluster, querying each CoreDNS pod would need permissions in its namespace.
    if lab.shared:
        return
    # The DNS check needs a pod of `hello`, which not every drill runs.
    service_pods = lab.read(lambda: lab.pods(dns.SERVICE))
    if any(not pod.deleting for pod in service_pods):
        lab.expect(
            "every pod of CoreDNS knows the Service of this drill",
            lambda: _query_coredns(lab, cluster.spec.domain),
            dns.check_answers,
            within=90,
        )


def await_coredns(lab: Observer) -> None:
    """Wait until a pod of CoreDNS has been replaced. The end of the old one can cost a lookup."""
    lab.expect(
        "CoreDNS is spread",
        lambda: lab.api.pods("kube-system", "k8s-app=kube-dns"),
        lambda pods: (all(pod.ready and not pod.deleting for pod in pods), "a pod is moving"),
        within=90,
    )


def read_hello_address(lab: Observer) -> str:
    """Return the ClusterIP of the drill's Service; '' if there is none."""
    services = lab.read(lambda: lab.api.items(f"/api/v1/namespaces/{lab.namespace}/services"))
    for service in services:
        if service["metadata"]["name"] == dns.SERVICE:
            return str(service["spec"].get("clusterIP", ""))
    return ""


def await_probe_pods(lab: Observer) -> None:
    """Wait until the probe pods have started, or were rejected."""

    def have_started(pods: Sequence[PodSnapshot]) -> CheckResult:
        pending_pods = [pod.name for pod in pods if pod.phase == "Pending"]
        return bool(pods) and not pending_pods, f"pending: {', '.join(pending_pods) or 'none yet'}"

    lab.expect(
        "a probe pod runs",
        lambda: lab.api.pods(probe_manifest.NAMESPACE),
        have_started,
        within=60,
        every=1,
    )


def require_probe_pods(lab: Observer) -> None:
    """Raise Inconclusive if a node has rejected a probe pod."""
    for pod in lab.read(lambda: lab.api.pods(probe_manifest.NAMESPACE)):
        # The pod is bound to its node, so it will not be scheduled elsewhere.
        if pod.phase == "Failed":
            reason = f"{pod.node} does not run the pod that samples from inside: {pod.why}"
            raise Inconclusive(reason)


def require_working_probes(
    lab: Observer, monitor: Monitor, measure_wait: Callable[[], Wait]
) -> None:
    """Require that every probe succeeds at the end of the baseline.

    Raises:
        Inconclusive: the cluster does not work even before any fault.
    """

    def list_failing_probes() -> list[str]:
        return [name for name in monitor.names() if not monitor.works(name)]

    try:
        lab.poll(
            list_failing_probes,
            lambda names: (not names, ", ".join(names)),
            within=RECOVERY_TIMEOUT,
        )
    except TimedOut as error:
        failing_probes = list_failing_probes()
        # The probes have recovered just after the timeout.
        if not failing_probes:
            return
        reason = f"before any fault, all requests failed on: {', '.join(failing_probes)}"
        may_be_slowness = all(_may_be_slow(monitor, name) for name in failing_probes)
        raise Inconclusive(reason, measure_wait() if may_be_slowness else None) from error


def _may_be_slow(monitor: Monitor, probe: str) -> bool:
    """Return whether a failing probe has worked before, or only runs out of time."""
    if monitor.has_worked(probe):
        return True
    newest = monitor.samples_so_far(probe)[-1:]
    return all(failures.is_timeout(monitor.find_probe(probe), sample) for sample in newest)


def create_api_clients(lab: Observer, cluster: Cluster) -> dict[str, Kube]:
    """Return a client for each control plane's API server, by node name.

    The clients bypass the load balancer, which would hide a failed server. For a shared cluster,
    there is only one client, for its usual endpoint.
    """
    if lab.shared:
        return {"the API": lab.api}
    planes = [node for node in cluster.nodes if node.role == "control-plane"]
    if len(planes) == 1:
        return {planes[0].name: lab.api}
    admin_conf = cluster.admin_conf()
    servers = {}
    for plane in planes:
        url = f"https://{plane.address}:{API_PORT}"
        config = kubeconfig.create_standalone(plane.name, admin_conf, url, cluster.proxy)
        servers[plane.name] = cluster.open_api(timeout=2, admin_conf=config)
    return servers


def _query_coredns(lab: Observer, domain: str) -> dns.DnsAnswers:
    coredns_pods = lab.api.pods("kube-system", "k8s-app=kube-dns")
    return dns.ask(lab.kubectl, workload.NAMESPACE, lab.pods(dns.SERVICE), coredns_pods, domain)
