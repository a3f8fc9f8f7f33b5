"""Measure when an application with a volume responds: users wait for that, not for Ready nodes.

The application is a Deployment with a PersistentVolumeClaim of the default class, and a Service.
Its pod cannot start before its volume is mounted. kubectl applies it as soon as the command that
creates the cluster returns, and requests go to a node's address.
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
# The names of the figures. Saved files have them, so they do not change.
WHAT = "until an application with a volume answers"
EARLY = "the same with up --apply"
# Time limits in seconds, not expected durations.
_STARTUP_TIMEOUT = 300
# While a Service has no endpoints, the kernel refuses only some connections, and leaves the others
# without any reply.
_REQUEST_TIMEOUT = 0.25
_FIRST_NODE_ADDRESS = 'jsonpath={.items[0].status.addresses[?(@.type=="InternalIP")].address}'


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
    """Apply the application unless `up` has applied it, and wait for its first response."""
    command = (kubectl.program(), f"--kubeconfig={kubeconfig}")
    if not applied:
        shell.run([*command, "apply", "--filename=-"], stdin=manifest())
    address = shell.run([*command, "get", "nodes", f"--output={_FIRST_NODE_ADDRESS}"]).stdout
    endpoint = http.SocketAddress(address, workload.NODE_PORT, proxy=_read_proxy_url(kubeconfig))
    until(
        lambda: http.ask_once(endpoint, "GET", "/", _REQUEST_TIMEOUT).status,
        lambda status: (status == 200, f"HTTP status {status}"),
        within=_STARTUP_TIMEOUT,
        every=0.1,
        what=f"a response from the application at {address}:{workload.NODE_PORT}",
        transient=(http.Unanswered,),
    )


def _read_proxy_url(kubeconfig: Path) -> str:
    """Return the proxy that reaches the nodes if Docker runs on another host; else ''.

    `Credentials` knows the proxy, too, but imports the kubernetes library. That would take half a
    second of a core while time is measured.
    """
    document = kubeconfig_yaml.parse(kubeconfig.read_text())
    for entry in kubeconfig_yaml.items(document, "clusters"):
        cluster = kubeconfig_yaml.get(entry, "cluster")
        proxy_url = kubeconfig_yaml.scalar(kubeconfig_yaml.get(cluster, "proxy-url"))
        if proxy_url:
            return proxy_url
    return ""


def figures(label: str, ups: Sequence[Reading], starts: Sequence[Reading]) -> list[Figure]:
    """Return the figures of applications that were started on new clusters.

    Args:
        label: control planes and workers: '1+2'.
        ups: times of the commands that created the clusters.
        starts: times from then on until the first responses.
    """
    totals = [
        Reading(up.value + startup.value, worst([up, startup]))
        for up, startup in zip(ups, starts, strict=True)
    ]
    return [
        figure(f"{WHAT}, {label}", "s", totals),
        figure("of it, after the cluster's command", "s", starts),
    ]
