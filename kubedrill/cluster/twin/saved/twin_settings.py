"""Turn the directory of a twin into cluster settings, and say how it differs from its source."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from kubedrill.cluster.config import config_file, edits, foreign
from kubedrill.cluster.config.component_settings import Imported
from kubedrill.cluster.config.edits import Edit
from kubedrill.cluster.config.node_settings import CONTROL_PLANE_TAINT, ZONE
from kubedrill.cluster.config.spec import MAX_WORKERS
from kubedrill.cluster.config.value_types import as_number
from kubedrill.cluster.twin.saved import corefile, twin_directory
from kubedrill.cluster.twin.saved.twin_directory import Twin, TwinNode
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.masking import masks

_TEST_YOUR_OWN = "to test yours: kubedrill scenario endpoint-failover --endpoint DIRECTORY"


def read(directory: Path, flags: Mapping[str, Any]) -> config_file.ConfigFile:
    """Return a saved twin as a file with the keys of kubedrill.

    Args:
        flags: the user's settings that override the twin's. Here, the numbers of nodes and the
            network matter.
    """
    twin = twin_directory.read(directory)
    file = config_file.read(directory / twin_directory.KUBEADM_FILE)
    if not file.content:
        raise InvalidSpec(f"{file.name} is empty", todo=[twin_directory.SAVE_AGAIN])
    if not file.is_kubeadms:
        raise InvalidSpec(f"{file.name} is no file of kubeadm", todo=["save the twin again"])
    if twin_directory.is_temporary(directory):
        file = file.without_origin(f"the twin of {twin.source}")
    file.twin_files = twin_directory.FILES
    file = foreign.translate_file(file, say=lambda _: None)
    file.content = _combine(file.content, twin, twin_directory.read_corefile(directory), flags)
    file.content["imported"]["addresses"] = twin_directory.read_addresses(directory)
    file.content["imported"]["host_digests"] = twin_directory.read_host_digests(directory)
    if twin.reach is not None:
        file.content["reach"] = twin.reach
    masks.register_hosts([twin.source, *file.content["imported"]["addresses"]])
    return file


def count_nodes(twin: Twin) -> dict[str, int]:
    """Return the twin's default numbers of control planes and workers."""
    count = min(len(twin.control_planes), 5)  # kubedrill supports 1, 3 or 5
    # Round down to an odd number, with which etcd tolerates just as many failures.
    odd_count = count if count % 2 else count - 1
    return {"controlPlanes": odd_count, "workers": len(twin.workers)}


def count_source_nodes(twin: Twin) -> dict[str, int]:
    """Return how many nodes a twin may have, so that it has none that its source lacks."""
    counts = {"controlPlanes": len(twin.control_planes)}
    # A twin gets two workers that take any pod if its source has that many.
    pod_workers = sum(worker.takes_pods for worker in twin.workers)
    has_further_pod_workers = pod_workers >= 2 or pod_workers == len(twin.workers)
    if twin.source_workers is not None:
        further = max(0, twin.source_workers - len(twin.workers)) if has_further_pod_workers else 0
        counts["workers"] = len(twin.workers) + further
    return counts


def _combine(
    kubeadm_settings: Mapping[str, Any], twin: Twin, corefile_text: str, flags: Mapping[str, Any]
) -> dict[str, Any]:
    """Return the settings that the ConfigMaps gave, with the twin's nodes, edits and Corefile."""
    counts = count_nodes(twin) | _read_chosen_counts(flags)
    nodes = {
        **_assign_nodes("control-plane", twin.control_planes, counts["controlPlanes"]),
        **_assign_nodes("worker", twin.workers, counts["workers"]),
    }
    clean_corefile = ""
    dns_changes: list[str] = []
    if corefile_text:
        clean_corefile, dns_changes = corefile.clean(corefile_text)
    network = _choose_network(twin, flags)
    effective_settings = {**network, **flags}
    has_flannel = effective_settings.get("network", "flannel") == "flannel"
    lacking = Imported().with_lacking_edits(_list_edits_of_other_nodes(twin, nodes)).lacking
    changes = [
        *_describe_network(
            twin, has_flannel=has_flannel, proxy_mode=effective_settings.get("proxyMode")
        ),
        *_describe_endpoint(twin, counts["controlPlanes"]),
        *_describe_counts(twin, counts),
        *twin.changes,
        *dns_changes,
        *kubeadm_settings["imported"]["changes"],
    ]
    is_plugin_replaced = has_flannel and twin.plugin != "flannel"
    imported = {
        **kubeadm_settings["imported"],
        "like": twin.source,
        "missingPlugin": twin.plugin if is_plugin_replaced else "",
        "sourceNodes": count_source_nodes(twin),
        "directEndpoint": twin.endpoint == "control-plane" and len(twin.control_planes) > 1,
        "unread": twin.unread,
        "changes": changes,
        "edits": {key: node.edits for key, node in nodes.items() if node.edits},
        "lacking": lacking,
        "leftOutEdits": edits.describe_left_out(lacking, [], "the twin has no such node"),
        "corefile": clean_corefile,
    }
    node_settings = _add_placements(kubeadm_settings.get("nodes", {}), nodes)
    return {**kubeadm_settings, **counts, **network, "nodes": node_settings, "imported": imported}


def _list_edits_of_other_nodes(
    twin: Twin, nodes: Mapping[str, TwinNode]
) -> dict[str, Sequence[Edit]]:
    """Return, by node of the source, the hand edits that none of `nodes` has."""
    source_nodes = {
        **_assign_nodes("control-plane", twin.control_planes, len(twin.control_planes)),
        **_assign_nodes("worker", twin.workers, len(twin.workers)),
        "further nodes": TwinNode(edits=twin.further_edits),
    }
    present = {edit.describe() for node in nodes.values() for edit in node.edits}
    return {
        key: [edit for edit in node.edits if edit.describe() not in present]
        for key, node in source_nodes.items()
    }


def _read_chosen_counts(flags: Mapping[str, Any]) -> dict[str, int]:
    counts = {}
    for key in ("controlPlanes", "workers"):
        count = as_number(flags.get(key))
        # An invalid number is ignored here. The validation of the settings reports it later.
        if isinstance(count, int) and 0 <= count <= MAX_WORKERS:
            counts[key] = count
    return counts


def _add_placements(settings: Mapping[str, Any], nodes: Mapping[str, TwinNode]) -> dict[str, Any]:
    """Return the section `nodes` of a configuration, with the zone and taints of each node."""
    node_settings = dict(settings)
    for key, node in nodes.items():
        placement = _make_placement(key, node)
        if placement:
            node_settings[key] = placement
    return node_settings


def _assign_nodes(role: str, kinds: Sequence[TwinNode], count: int) -> dict[str, TwinNode]:
    """Return `count` nodes of a role by key, such as 'worker-1': one per kind, then extra ones."""
    nodes = list(kinds[:count])
    models = [kind for kind in kinds if role == "control-plane" or kind.takes_pods]
    while len(nodes) < count:
        nodes.append(_make_added_node(models, len(nodes)))
    return {f"{role}-{number}": node for number, node in enumerate(nodes, 1)}


def _make_added_node(models: Sequence[TwinNode], index: int) -> TwinNode:
    """Return an extra node with the taints and edits that all models share. Zones rotate."""
    if not models:
        return TwinNode()
    taints = models[0].taints
    edits = models[0].edits
    for model in models[1:]:
        taints = tuple(taint for taint in taints if taint in model.taints)
        edits = tuple(edit for edit in edits if edit in model.edits)
    return TwinNode(zone=models[index % len(models)].zone, taints=taints, edits=edits)


def _make_placement(key: str, node: TwinNode) -> dict[str, Any]:
    """Return a node's zone and taints, as keys of `nodes` in a configuration."""
    # kubedrill taints control planes by default. A trailing "-" removes the taint.
    taints = [taint for taint in node.taints if taint != CONTROL_PLANE_TAINT]
    if key.startswith("control-plane") and CONTROL_PLANE_TAINT not in node.taints:
        taints.append(f"{CONTROL_PLANE_TAINT}-")
    settings = {"labels": {ZONE: node.zone} if node.zone else {}, "taints": taints}
    return {name: value for name, value in settings.items() if value}


def _choose_network(twin: Twin, flags: Mapping[str, Any]) -> dict[str, Any]:
    """Return the twin's settings `network` and `proxyMode`.

    Only a plugin of the user's can replace kube-proxy.
    """
    settings: dict[str, Any] = {"network": twin.network} if twin.network else {}
    has_own_plugin = {**settings, **flags}.get("network", "flannel") != "flannel"
    if has_own_plugin and not twin.has_kube_proxy:
        settings["proxyMode"] = "none"
    return settings


def _describe_network(twin: Twin, *, has_flannel: bool, proxy_mode: str | None) -> list[str]:
    lines = []
    if has_flannel and not twin.plugin:
        lines.append("network plugin: the twin has flannel, and yours is not known")
    elif has_flannel and twin.plugin != "flannel":
        lines.append(
            f"network plugin: the twin has flannel instead of {twin.plugin}; "
            f"{_advise_on_plugin(twin.plugin)}"
        )
    if not twin.has_kube_proxy and proxy_mode != "none":
        lines.append("the twin has kube-proxy, but your cluster has none")
    return lines


def _advise_on_plugin(plugin: str) -> str:
    """Return advice on how to install the source's network plugin in the twin."""
    if plugin == "Calico":
        keys = {"manifests": "calico.yaml"}
    else:
        keys = {"chart": "CHART", "values": "values.yaml"}
    flags = " ".join(f"--setting network.{key}={value}" for key, value in keys.items())
    in_file = ", ".join(f"{key}: {value}" for key, value in keys.items())
    return (
        f"to test yours, give a drill {flags}, or add to a saved twin.yaml: network: {{{in_file}}}"
    )


def _describe_endpoint(twin: Twin, control_planes: int) -> list[str]:
    if control_planes == 1:
        return ["load balancer: the twin has no kube-vip"] if twin.endpoint == "kube-vip" else []
    if twin.endpoint == "control-plane":
        return [
            "load balancer: the twin has one, but your nodes reach the API at one control plane"
        ]
    if twin.endpoint == "kube-vip":
        return ["load balancer: the twin has kubedrill's own instead of kube-vip"]
    return [f"load balancer: the twin has kubedrill's own; {_TEST_YOUR_OWN}"]


def _describe_counts(twin: Twin, counts: Mapping[str, int]) -> list[str]:
    lines = []
    if counts["controlPlanes"] != len(twin.control_planes):
        source_count = len(twin.control_planes)
        lines.append(
            f"control planes: the twin has {counts['controlPlanes']} instead of {source_count}"
        )
    workers = counts["workers"]
    if twin.source_workers is not None and workers != twin.source_workers:
        lines.append(f"workers: the twin has {workers} instead of {twin.source_workers}")
    if workers > len(twin.workers):
        added = _name_workers(len(twin.workers), workers)
        lines.append(f"workers: the twin adds {added} for ordinary pods")
    if workers < len(twin.workers):
        missing = _name_workers(workers, len(twin.workers))
        lines.append(f"workers: the twin lacks {missing}, since you asked for fewer")
    if not workers and any(CONTROL_PLANE_TAINT in node.taints for node in twin.control_planes):
        lines.append("control planes: those of the twin take pods, since it has no workers")
    return lines


def _name_workers(after: int, last: int) -> str:
    return ", ".join(f"worker-{number + 1}" for number in range(after, last))
