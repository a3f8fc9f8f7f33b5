"""Measure when an application with a volume answers: users wait for that, not for a Ready cluster.

The application is a Deployment with a claim of the default class, and a Service. Its pod cannot
start before its volume is mounted. kubectl applies it as soon as the cluster's command returns, and
requests go to a node's address.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from kubedrill.bench.figures import Figure, Reading, figure, worst
from kubedrill.host import kubectl
from kubedrill.kube.access import kubeconfig_yaml
from kubedrill.probes import http
from kubedrill.scenario import workload
from kubedrill.system import shell
from kubedrill.system.wait import until

# The group of these figures.
GROUP = "app"
WHAT = "until an application with a volume answers"
EARLY = "the same with up --apply"
# Time limits in seconds, not expected durations.
_ANSWERS = 300
# While a Service has no endpoints, the kernel refuses only some connections, and leaves the others
# without any reply.
_REQUEST = 0.25
_ADDRESS = 'jsonpath={.items[0].status.addresses[?(@.type=="InternalIP")].address}'


def manifest() -> str:
    """Return the application's manifest."""
    application = workload.deployment("hello", 1, spread=False)
    pod = application["spec"]["template"]["spec"]
    pod["containers"][0]["volumeMounts"] = [{"name": "data", "mountPath": "/data"}]
    pod["volumes"] = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    claim = {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": "data", "namespace": workload.NAMESPACE},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "100Mi"}}},
    }
    return workload.manifest(claim, application, workload.service("hello", workload.NODE_PORT))


def start(kubeconfig: Path, *, applied: bool = False) -> None:
    """Apply the application unless `up` has applied it, and wait for its first answer."""
    command = (kubectl.program(), f"--kubeconfig={kubeconfig}")
    if not applied:
        shell.run([*command, "apply", "--filename=-"], stdin=manifest())
    address = shell.run([*command, "get", "nodes", f"--output={_ADDRESS}"]).stdout
    endpoint = http.SocketAddress(address, workload.NODE_PORT, proxy=_proxy(kubeconfig))
    until(
        lambda: http.ask_once(endpoint, "GET", "/", _REQUEST).status,
        lambda status: (status == 200, f"HTTP status {status}"),
        within=_ANSWERS,
        every=0.1,
        what=f"a response from the application at {address}:{workload.NODE_PORT}",
        transient=(http.Unanswered,),
    )


def _proxy(kubeconfig: Path) -> str:
    """Return the way to the nodes of a cluster whose Docker daemon is on another host.

    Empty if there is none.

    `Credentials` knows it, too, but imports the kubernetes library: half a second of a core while
    time is measured.
    """
    entries = kubeconfig_yaml.items(kubeconfig_yaml.parse(kubeconfig.read_text()), "clusters")
    clusters = [kubeconfig_yaml.get(entry, "cluster") for entry in entries]
    found = (
        kubeconfig_yaml.scalar(kubeconfig_yaml.get(cluster, "proxy-url")) for cluster in clusters
    )
    return next(filter(None, found), "")


def figures(label: str, ups: Sequence[Reading], starts: Sequence[Reading]) -> list[Figure]:
    """Return the figures of applications that were started on new clusters.

    Args:
        label: control planes and workers: '1+2'.
        ups: times of the commands that created the clusters.
        starts: times from then on until the first answers.
    """
    totals = [
        Reading(up.value + began.value, worst([up, began]))
        for up, began in zip(ups, starts, strict=True)
    ]
    return [
        figure(f"{WHAT}, {label}", "s", totals),
        figure("of it, after the cluster's command", "s", starts),
    ]
