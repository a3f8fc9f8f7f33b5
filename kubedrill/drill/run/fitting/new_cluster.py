"""Work out which new cluster a drill gets with the user's flags, and whether it can run there."""

from collections.abc import Sequence
from pathlib import Path

from kubedrill.cluster.config.network_plugin import HOW_TO_INSTALL
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.firewall import gaps
from kubedrill.drill.run import Scenario, extension
from kubedrill.drill.run.extension import Extension
from kubedrill.drill.run.fitting import pod_nodes
from kubedrill.system.errors import InvalidSpec, MissingPrerequisite


def require_room_for_pods(drill: Scenario, spec: ClusterSpec) -> None:
    """Raise if too few nodes of a new cluster would take the drill's pods."""
    shortage = drill.explain_too_few_nodes(pod_nodes.predict_nodes(spec))
    if shortage:
        raise MissingPrerequisite(
            f"a cluster with these settings cannot be used for {drill.name}: {shortage}",
            todo=["give it a further worker without taints: --setting workers=NUMBER"],
        )


def require_pod_network(spec: ClusterSpec) -> None:
    if spec.network == "none":
        raise MissingPrerequisite(
            "with `network: none`, a new cluster has no pod network",
            todo=[f"name your plugin in the file of --config: {HOW_TO_INSTALL}"],
        )


def predict(
    drill: Scenario, extensions: Sequence[Extension], config: Path | None, pairs: Sequence[str]
) -> ClusterSpec:
    """Return the cluster that a run would create, or raise if the drill cannot run on it."""
    drill = extension.adapt_drill(drill, extensions)
    drill, settings = extension.combine_settings(drill, extensions, config, pairs)
    conflicts = drill.conflicts(settings)
    if conflicts:
        raise InvalidSpec(f"{drill.name} {'; '.join(conflicts)}")
    drill = drill.within(settings)
    spec = drill.spec("drill")
    require_room_for_pods(drill, spec)
    require_pod_network(spec)
    gaps.require_confinable(spec)
    extension.require_supported(drill, extensions, spec)
    return spec
