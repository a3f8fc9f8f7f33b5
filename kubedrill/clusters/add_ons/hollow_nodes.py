"""Add hollow nodes: Node objects without a machine. The program kwok acts as their kubelets."""

from __future__ import annotations

from pathlib import Path

from kubedrill.bootstrap.node_specs import BALANCER
from kubedrill.clusters.add_ons import hollow_parts, services
from kubedrill.config.spec import ClusterSpec
from kubedrill.host.cpu import Stopwatch, Taken
from kubedrill.images.saved import loaded
from kubedrill.kube.access import kubeconfig
from kubedrill.kube.client import ApiUnavailable, Kube
from kubedrill.providers.base import File, Node
from kubedrill.system.wait import until
from kubedrill.terminal.console import Reporter

# Name of kwok's directory in images/components.
COMPONENT = "kwok"
# Seconds. A limit, not an expectation: a thousand nodes took 55 s on two busy cores.
_WITHIN = 600
# Nodes in one call of kubectl, which sends a request for each. Several calls show that the work
# goes on.
_AT_ONCE = 500


def add(
    spec: ClusterSpec,
    nodes: tuple[Node, ...],
    api: Kube,
    console: Reporter,
    kwok: Path | None = None,
) -> Taken:
    """Create the hollow nodes that a spec asks for, and wait until they are Ready.

    Existing ones stay.

    kwok runs on the load balancer, or on the only control plane if there is none. There it runs as
    long as the API does.

    Args:
        kwok: upstream's binary. None: it is compiled.

    Returns:
        The time that this took, without the build of kwok.
    """
    leader = next(node for node in nodes if node.name == f"{spec.name}-control-plane-1")
    home = next((node for node in nodes if node.name == f"{spec.name}-{BALANCER}"), leader)
    program = kwok or loaded.program(COMPONENT, console.say) / "kwok"
    watch = Stopwatch()
    with console.step(f"kwok on {home.name}"):
        _install(spec, home, leader, program)
    there = set(api.hollow())
    missing = [
        number for number in range(1, spec.hollow + 1) if hollow_parts.name(number) not in there
    ]
    if missing:
        with console.step(f"{len(missing)} hollow nodes created"):
            for begin in range(0, len(missing), _AT_ONCE):
                objects = hollow_parts.nodes(missing[begin : begin + _AT_ONCE])
                leader.run(
                    ["kubectl", "create", "-f", "-"], stdin=objects, show=False, timeout=_WITHIN
                )
    # Wait for existing hollow nodes too: they were not Ready while kwok was away.
    with console.step(f"{spec.hollow} hollow nodes Ready"):
        until(
            api.hollow,
            lambda found: (
                sum(found.values()) >= spec.hollow,
                f"{sum(found.values())} of {spec.hollow} hollow nodes are Ready",
            ),
            within=_WITHIN,
            every=1,
            what="hollow nodes",
            transient=(ApiUnavailable,),
        )
    return watch.taken()


def _install(spec: ClusterSpec, home: Node, leader: Node, program: Path) -> None:
    leader.run(["kubectl", "apply", "-f", "-"], stdin=hollow_parts.rights())
    rights = leader.run(["sh", "-c", kubeconfig.script(hollow_parts.USER)], show=False).stdout
    path = services.place(home, program)
    home.write(
        [
            File(f"{hollow_parts.DIRECTORY}/kubeconfig", rights, 0o600),
            File(f"{hollow_parts.DIRECTORY}/stages.yaml", hollow_parts.stages(spec.version())),
            File(hollow_parts.UNIT_PATH, hollow_parts.unit(path)),
        ]
    )
    services.start(home, hollow_parts.UNIT)
