"""The probes of the API in a pod: what they wait for, require and say."""

import lab_world
import pytest
import yaml
from lab_world import Make, World

from kubedrill.api import ControllerProbes, Unmet
from kubedrill.drill.judge import outages
from kubedrill.drill.judge.verdict import Inconclusive
from kubedrill.drill.probes import api_from_pod
from kubedrill.drill.probes.api_from_pod import PINGING_WATCH_PROBE, PLAIN_WATCH_PROBE, READ_PROBE
from kubedrill.drill.results.run import ProbeInfo, Sample
from kubedrill.drill.run.sampling import service_probes

make = lab_world.make  # a fixture
SERVERS = [f"lab-control-plane-{number}" for number in (1, 2, 3)]
AT_HOME = [Sample(0, 0, "ok", " ".join(SERVERS))]


def set_ready(world: World, changed: dict[str, tuple[str, str]]) -> None:
    """Set the status of some nodes' condition Ready, and the time of its last change."""
    conditions = dict.fromkeys(["lab-worker-1", "lab-worker-2", *SERVERS], ("True", "noon"))
    nodes = []
    for name, (status, since) in (conditions | changed).items():
        condition = {"type": "Ready", "status": status, "lastTransitionTime": since}
        nodes.append({"metadata": {"name": name}, "status": {"conditions": [condition]}})
    world.api.objects["/api/v1/nodes"] = nodes


@pytest.fixture
def world(make: Make) -> World:
    world = make(control_planes=3)
    set_ready(world, {})
    return world


def hears(world: World, samples: dict[str, list[Sample]]) -> None:
    world.monitor.read_newest_pod_samples = lambda: samples


def deaf_for(world: World, seconds: float) -> None:
    """Let each probe be sampled for 100 s, and fail from second 10 on."""
    samples = []
    for tenth in range(1000):
        outcome = "unknown" if 10 <= tenth / 10 < 10 + seconds else "ok"
        samples.append(Sample(tenth / 10, tenth / 10 + 0.01, outcome))
    world.monitor.samples = lambda: dict.fromkeys(
        [PINGING_WATCH_PROBE, "pod-watch-plain", "pod-api"], samples
    )
    world.monitor.figures = lambda name, faults: outages.compute_figures(
        ProbeInfo(name, name, 0.1, "watch", "kept"), samples, faults, 100
    )


def test_no_fault_begins_while_an_api_server_has_no_watch(world: World) -> None:
    probes = ControllerProbes(world.lab)
    hears(world, {READ_PROBE: AT_HOME, PINGING_WATCH_PROBE: AT_HOME, PLAIN_WATCH_PROBE: AT_HOME})
    probes.await_watches()
    elsewhere = [Sample(0, 0, "ok", " ".join([SERVERS[1], *SERVERS[1:]]))]
    hears(world, {READ_PROBE: AT_HOME, PINGING_WATCH_PROBE: AT_HOME, PLAIN_WATCH_PROBE: elsewhere})
    with pytest.raises(Inconclusive, match=PLAIN_WATCH_PROBE):
        probes.await_watches()


def test_a_watch_that_stays_deaf_fails_the_drill(world: World) -> None:
    probes = ControllerProbes(world.lab)
    hears(world, {PINGING_WATCH_PROBE: [*AT_HOME, Sample(1, 2, "unknown", "open, but silent")]})
    with pytest.raises(Unmet, match="open, but silent"), world.lab.fault(lab_world.WORKER):
        probes.await_resumed()


@pytest.mark.parametrize(("seconds", "state"), [(45, "met"), (52, "not met")])
def test_the_limit_follows_from_the_pings(world: World, seconds: float, state: str) -> None:
    deaf_for(world, seconds)
    ControllerProbes(world.lab).require_resumed(between=(9, 70), when="while a node is dead")
    assert [(one.rule["lane"], one.state) for one in world.lab.requirements] == [
        (PINGING_WATCH_PROBE, state)
    ]


@pytest.mark.parametrize(("seconds", "state"), [(23, "met"), (40, "not met")])
def test_new_connections_must_recover_once_the_servers_lease_has_ended(
    world: World, seconds: float, state: str
) -> None:
    deaf_for(world, seconds)
    took = ControllerProbes(world.lab).require_connections(
        between=(10, 70), when="while a node is dead"
    )
    assert [(one.rule["lane"], one.state) for one in world.lab.requirements] == [("pod-api", state)]
    assert took == pytest.approx(seconds, abs=0.1)


@pytest.mark.parametrize(
    ("node", "condition", "ok"),
    [
        ("lab-worker-2", ("True", "later"), False),
        ("lab-worker-2", ("Unknown", "later"), False),
        (SERVERS[0], ("True", "later"), True),
    ],
)
def test_a_worker_that_was_not_ready_meanwhile_fails_it(
    world: World, node: str, condition: tuple[str, str], ok: bool
) -> None:
    probes = ControllerProbes(world.lab)
    set_ready(world, {node: condition})
    probes.require_ready_workers()
    (requirement,) = world.lab.requirements
    assert (requirement.ok, node in requirement.measured) == (ok, not ok)


@pytest.mark.parametrize(
    ("seconds", "notes"),
    [
        (45, []),
        (
            90,
            ["a watch without pings was still deaf at the end, after 90 s; Go's client has pings"],
        ),
    ],
)
def test_a_deaf_watch_is_reported(world: World, seconds: float, notes: list[str]) -> None:
    deaf_for(world, seconds)
    ControllerProbes(world.lab).explain("so it goes")
    assert world.lab.record.notes[1:] == notes


def test_an_older_probe_gets_no_argument_that_would_end_it() -> None:
    usual = service_probes.pod_probes("drill", [], 0.1)
    (plain,) = yaml.safe_load_all(service_probes.build_pod_manifests("probe", "worker", usual, 1))
    *_, pod = yaml.safe_load_all(
        service_probes.build_pod_manifests(
            "probe", "worker", usual + api_from_pod.build_probes(SERVERS, "a", 1), 1
        )
    )
    assert pod["spec"]["containers"][0]["command"] == plain["spec"]["containers"][0]["command"]
    assert (
        plain["spec"]["automountServiceAccountToken"],
        pod["spec"]["automountServiceAccountToken"],
    ) == (False, True)
