"""Describe what `up` would do, for `--dry`."""

from __future__ import annotations

from kubedrill.bootstrap.repair.existing import ExistingNodes
from kubedrill.config import versions
from kubedrill.config.network_plugin import NetworkPlugin
from kubedrill.config.spec import ClusterSpec
from kubedrill.terminal.console import several


def describe(
    spec: ClusterSpec,
    survey: ExistingNodes,
    *,
    version: str,
    merge: bool,
    bare: bool,
) -> tuple[str, list[str]]:
    """Return the end of 'this would ...', and the further lines of the plan.

    Args:
        version: the Kubernetes version, as far as it is known. DEFAULT if the build will decide.
    """
    verb = "create" if survey.is_new else "repair"
    change = f"{verb} the cluster {spec.name}: {_describe_nodes(spec)}"
    if version != versions.DEFAULT:
        change += f", Kubernetes {version.removeprefix(versions.ABOUT)}"
    details = [] if survey.is_new else _describe_repairs(spec, survey)
    if survey.is_new and isinstance(spec.network, NetworkPlugin):
        source = f"the chart {spec.network.chart}" if spec.network.chart else "its manifests"
        if values := spec.network.without_places().values:
            source += f" with {' and '.join(values)}"
        proxy = "" if spec.has_kube_proxy else ", and no kube-proxy"
        details.append(f"it would install the network plugin from {source}{proxy}")
    if bare:
        details.append("it would not run kubeadm")
    elif merge:
        details.append(f"it would make {spec.name} the current context of your kubeconfig")
    return change, details


def _describe_nodes(spec: ClusterSpec) -> str:
    counts = [several(spec.control_planes, "control plane"), several(spec.workers, "worker")]
    if spec.etcd_keys():
        counts.append(several(len(spec.etcd_keys()), "etcd node"))
    if spec.control_planes > 1:
        counts.append("a load balancer")
    if spec.hollow:
        counts.append(several(spec.hollow, "hollow node"))
    return f"{', '.join(counts[:-1])} and {counts[-1]} ({spec.kind.plural})"


def _describe_repairs(spec: ClusterSpec, survey: ExistingNodes) -> list[str]:
    keys = [*spec.etcd_keys(), *spec.node_keys()]
    if spec.control_planes > 1:
        keys.insert(0, "load-balancer")
    names = [f"{spec.name}-{key}" for key in keys]
    kept_nodes = {**survey.joined, **survey.reset}
    repairs = {
        "create again": [name for name in names if name not in kept_nodes],
        "join again": list(survey.reset),
        "start": [name for name, node in kept_nodes.items() if node.state() != "running"],
    }
    lines = [f"it would {verb}: {', '.join(nodes)}" for verb, nodes in repairs.items() if nodes]
    return lines or ["all nodes have joined and are running, so it would replace none"]
