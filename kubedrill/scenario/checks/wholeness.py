"""Find what a runbook has left broken in a cluster."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Mapping
from datetime import datetime

from kubedrill.clusters import lifecycle
from kubedrill.errors import KubedrillError
from kubedrill.kube import client
from kubedrill.kube.components import etcd
from kubedrill.providers.base import Node
from kubedrill.scenario.checks import baseline
from kubedrill.scenario.lab import Lab, names
from kubedrill.system.wait import CheckResult

_CERTIFICATES = """cd /etc/kubernetes || exit 0
for file in pki/*.crt pki/etcd/*.crt; do echo "$file $(sha256sum <$file)"; done
for file in admin.conf controller-manager.conf scheduler.conf; do
    echo "$file $(grep client-certificate-data $file | sha256sum)"
done"""
# Prints each program with a file that it does not use. Some servers read a new certificate by
# themselves, so they are asked. A kubeconfig is read only at the start.
_STALE = """cd /etc/kubernetes || exit 0
ask() {
    shown=$(timeout 5 openssl s_client -connect 127.0.0.1:$2 </dev/null | openssl x509) &&
        [ "$shown" != "$(openssl x509 -in $3)" ] && echo "$1 $3"
}
ask kube-apiserver 6443 pki/apiserver.crt
ask etcd 2379 pki/etcd/server.crt
for name in controller-manager scheduler; do
    age=$(ps -o etimes= -p "$(pidof -s kube-$name)") &&
        [ $(($(date +%s) - age + 1)) -lt "$(stat --format %Y $name.conf)" ] && echo "kube-$name $name.conf"
done"""  # noqa: E501


def read_certificates(node: Node) -> set[str]:
    """Return the path of each certificate of a node, with a hash of its content."""
    return set(_run(node, _CERTIFICATES).splitlines())


def list_renewed(node: Node, before: set[str]) -> set[str]:
    """Return the paths of the certificates that have changed since `read_certificates`."""
    return {line.split()[0] for line in read_certificates(node) - before}


def list_stale_servers(node: Node, renewed: set[str]) -> list[str]:
    """Return a sentence for each server that does not use its renewed certificate."""
    stale = re.findall(r"(\S+) (\S+)", _run(node, _STALE)) if renewed else []
    return [
        f"{name} on {node.name} still has its old certificate"
        for name, path in stale
        if path in renewed
    ]


def list_cordoned(lab: Lab) -> dict[str, float | None]:
    """Return the cordoned nodes, each with the second since 1970 of its taint,
    if it has one yet.
    """
    cordoned: dict[str, float | None] = {}
    for node in lab.read(
        lambda: lab.api.items("/api/v1/nodes", fieldSelector="spec.unschedulable=true")
    ):
        taints = {taint["key"]: taint.get("timeAdded") for taint in node["spec"].get("taints", ())}
        added = taints.get("node.kubernetes.io/unschedulable")
        cordoned[node["metadata"]["name"]] = (
            datetime.fromisoformat(added).timestamp() if added else None
        )
    return cordoned


def list_stopped_balancers(lab: Lab) -> list[str]:
    """Return a sentence for each program of the user's load balancer that does not run."""
    with contextlib.suppress(KubedrillError):  # a node that is down is damage of its own
        stopped = lab.endpoint.list_stopped() if lab.endpoint.swapped else []
        return [f"{program} is stopped on {host.node}" for host, program in stopped]
    return []


def check_health(lab: Lab, boots: Mapping[str, float], since: float) -> CheckResult:
    """Check all that heals by itself. Times are seconds since 1970.

    Args:
        boots: the newest boot of each node that has rebooted.
        since: each node needs a newer heartbeat, since Ready stays true for a while after its end.
    """
    members, healthy = etcd.etcd_nodes(lab.cluster.nodes), etcd.healthy(lab.cluster)
    if missing := [
        node.name for node in members if not any(f"//{node.address}:" in url for url in healthy)
    ]:
        return False, f"etcd has no healthy member on {', '.join(missing)}"
    if unready := client.unready(baseline.list_servers(lab, lab.cluster)):
        return False, "; ".join(unready)
    nodes, seen = names([*lab.control_planes(), *lab.workers()]), lifecycle.look(lab.api)
    has_flannel = lab.cluster.spec.has_flannel
    results = [lifecycle.is_whole(seen, nodes, [], since, resumed=nodes, flannel=has_flannel)]
    results += [
        lifecycle.is_whole(seen, nodes, [node], boots[node], flannel=has_flannel) for node in boots
    ]
    return min(results)


def _run(node: Node, script: str) -> str:
    return node.run(["sh", "-c", script], check=False, show=False, timeout=60).stdout
