"""Find the nodes and the load balancer that a twin has, and its source lacks."""

from collections.abc import Collection

from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.drill.results.doubts import Doubt
from kubedrill.system.terminal.console import several

# The names for `--accept`.
LOAD_BALANCER = "load-balancer"
_NAMES_BY_KEY = {"controlPlanes": "added-control-planes", "workers": "added-workers"}
NAMES = (*_NAMES_BY_KEY.values(), LOAD_BALANCER)


def list_additions(spec: ClusterSpec) -> list[Doubt]:
    additions = []
    counts = {"controlPlanes": spec.control_planes, "workers": spec.workers}
    for key, source_count in spec.imported.source_nodes.items():
        if counts[key] > source_count:
            role = "worker" if key == "workers" else "control plane"
            text = f"the twin has {several(counts[key] - source_count, role)} that its source lacks"
            additions.append(Doubt("added-nodes", text, _NAMES_BY_KEY[key]))
    if spec.imported.has_direct_endpoint and spec.control_planes > 1:
        text = (
            "the twin has a load balancer, but your nodes reach the API at one control plane, "
            "so the API cannot survive the loss of that node"
        )
        additions.append(Doubt("load-balancer", text, LOAD_BALANCER))
    return additions


def list_requested(keys: Collection[str], *, has_endpoint: bool) -> list[str]:
    """Return the names of the additions for which the user asks with these keys of `--setting`."""
    names = [name for key, name in _NAMES_BY_KEY.items() if key in keys]
    return [*names, LOAD_BALANCER] if has_endpoint else names
