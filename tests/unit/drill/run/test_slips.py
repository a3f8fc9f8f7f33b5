"""A drill cannot pass by a slip, and a busy host neither fails it nor hides what it has done."""

from collections.abc import Callable

import lab_world
import pytest
import run_world
from fake_node import Call
from run_world import KUBELET, World

from kubedrill.api import KillNode, Timers, checks, recovery
from kubedrill.drill.judge.words import sentences
from kubedrill.drill.run.lab import Lab
from kubedrill.system import check_results

world, make = run_world.world, lab_world.make  # fixtures


def begin_with(step: Callable[[Lab], object]) -> Callable[[Lab], None]:
    def drill(lab: Lab) -> None:
        lab.baseline(0)
        with lab.fault(KUBELET):
            step(lab)
        lab.verify()
        lab.require("it ends", True, "yes")

    return drill


@pytest.mark.parametrize(("ok", "verdict"), [(True, "passed"), (False, "failed")])
@pytest.mark.parametrize(
    "form", [lambda ok: ok, lambda ok: (ok, "why"), lambda ok: ([1] * ok, "why")]
)
@pytest.mark.parametrize(
    "step",
    [
        lambda lab, value: lab.require("it holds", value, "seen"),
        lambda lab, value: lab.expect("it holds", list, lambda _: value, within=1),
        lambda lab, value: lab.require_seen("it holds", list, lambda _: value, within=1),
    ],
)
def test_a_pair_and_a_bare_value_mean_the_same(
    world: World,
    step: Callable[..., object],
    form: Callable[[bool], object],
    ok: bool,
    verdict: str,
) -> None:
    assert world.run(begin_with(lambda lab: step(lab, form(ok))))[0].verdict == verdict


def test_too_few_pods_are_no_pass(world: World) -> None:
    run, _ = world.run(
        begin_with(lambda lab: lab.require("five pods run", checks.pods_running((), 5)))
    )
    assert sentences.headline(run).startswith("FAILED: expected: five pods run; saw: 0 ")


def test_an_assumption_may_be_a_pair(world: World) -> None:
    run, _ = world.run(
        begin_with(lambda lab: lab.assume_true("it runs", (False, "no pod"), "seen"))
    )
    assert (run.verdict, run.reason) == ("inconclusive", "it runs: seen; no pod")


def test_two_things_in_a_tuple_are_a_bare_value() -> None:
    assert check_results.read((1, 0)) == (True, "")


@pytest.mark.parametrize(
    ("step", "mistake"),
    [
        (lambda lab: lab.require("it holds", checks.pods_running, ""), "the function pods_running"),
        (
            lambda lab: lab.require("it exists", lab.kubectl("get", "pod", "a", check=False)),
            "a command's result",
        ),
        (lambda lab: lab.require("pods run", ([], 0)), "this pair"),
        (
            lambda lab: lab.require_downtime("api-read", 1, between=(39, 31)),
            "the period from 39 s to 31 s",
        ),
        (
            lambda lab: lab.require_recovery("api-read", 1, between=(39, 31)),
            "the period from 39 s to 31 s",
        ),
        (
            lambda lab: lab.require_within("the API is back", 70, 40, 5),
            "the period from 70 s to 40 s",
        ),
        (lambda lab: lab.assume_true("it holds", (lab.workers, "why")), "the function workers"),
        (lambda lab: lab.expect("it holds", list, lambda _: lab.now, within=1), "the function now"),
        (lambda lab: lab.require("all hold", (item for item in [False])), "a generator"),
        (lambda lab: lab.require("it holds", (False,)), "a tuple of 1"),
    ],
)
def test_what_is_always_true_is_named_with_its_line(
    world: World, step: Callable[[Lab], object], mistake: str
) -> None:
    run, _ = world.run(begin_with(step))
    assert run.verdict == "inconclusive"
    assert run.reason.startswith(f"{__file__}, line {step.__code__.co_firstlineno}: {mistake}")


@pytest.mark.parametrize(
    ("result", "verdict"),
    [(False, "inconclusive"), ((False, "why"), "inconclusive"), (True, "passed"), (0.0, "passed")],
)
def test_a_drill_that_returns_a_failure_does_not_pass(
    world: World, result: object, verdict: str
) -> None:
    run, _ = world.run(lambda lab: (run_world.good(lab), result)[1])
    assert (run.verdict, "lab.require" in run.reason) == (verdict, verdict != "passed")


@pytest.mark.parametrize(
    ("nodes", "killed", "state"),
    [((1,), (1,), "not met"), ((1, 2), (1,), "undecided"), ((1, 2), (1, 2), "not met")],
)
def test_no_load_excuses_the_loss_of_all_of_the_drills_pods(
    make: lab_world.Make, nodes: tuple[int, ...], killed: tuple[int, ...], state: str
) -> None:
    made = make()
    made.observe_pods("service", [f"lab-worker-{number}" for number in nodes])
    made.observe_down([f"lab-worker-{number}" for number in killed], (0.2, 20))
    made.monitor.gaps, made.monitor.waits.totals = ((0.5, 15),), [(0, 0), (60, 60)]
    with made.lab.fault(*(KillNode(f"worker-{number}") for number in killed)):
        made.clock.sleep(20)
    made.lab.verify()
    made.lab.require_downtime("service", 5)
    (requirement,) = made.lab.requirements
    assert (requirement.state, "the fault hit every pod" in requirement.measured) == (
        state,
        state == "not met",
    )


def test_a_state_that_a_cpu_limit_delays_is_no_failure(
    world: World, capsys: pytest.CaptureFixture[str]
) -> None:
    world.throttled = [(0, 0), (1000, 1000)]
    run, _ = world.run(begin_with(lambda lab: lab.expect("reads succeed", list, bool, within=90)))
    assert (run.verdict, run.cause, run.overload) == ("inconclusive", "busy", "limit")
    output = capsys.readouterr().out
    assert "a CPU limit held the nodes back" in output
    assert "next:   raise the CPU limit" in output


def test_the_verdict_comes_before_the_clean_up(
    world: World, capsys: pytest.CaptureFixture[str]
) -> None:
    printed = []

    def look(call: Call) -> None:
        if call.line.startswith("kubectl delete namespace"):
            printed.append(capsys.readouterr().out)

    world.broken = look
    world.run(run_world.good)
    assert "PASSED" in printed[-1]


@pytest.mark.parametrize(("etcd_later", "state"), [(5, "not met"), (0, "undecided")])
def test_a_drill_sees_that_a_member_was_not_back(
    make: lab_world.Make, etcd_later: float, state: str
) -> None:
    made = make(control_planes=3)
    made.observe_down(["lab-control-plane-1"], (0, 2.9), etcd_later)
    made.observe_down(["lab-control-plane-2"], (3, 6))
    made.monitor.gaps, made.monitor.waits.totals = ((3, 26),), [(0, 0), (60, 60)]
    for number in (1, 2):
        with made.lab.fault(KillNode(f"control-plane-{number}")):
            made.clock.sleep(3)
    made.lab.verify()
    made.lab.require_downtime("api-read", 6)
    (requirement,) = made.lab.requirements
    assert requirement.state == state
    haste = "control-plane-2 was shut down before control-plane-1 was back"
    assert requirement.measured.endswith(haste) == (state == "not met")


@pytest.mark.parametrize(("timeout", "state"), [(10, "not met"), (1, "undecided")])
def test_a_long_election_outweighs_the_load_and_is_named(
    make: lab_world.Make, timeout: int, state: str
) -> None:
    made = make(control_planes=3)
    made.monitor.gaps, made.monitor.waits.totals = ((0.5, 15),), [(0, 0), (60, 60)]
    with made.lab.fault(KillNode("control-plane-1")):
        recovery.blame_election(made.lab, Timers(etcd_timeout=timeout))
        made.clock.sleep(20)
    made.lab.verify()
    made.lab.require_downtime("api-read", 3)
    (requirement,) = made.lab.requirements
    assert requirement.state == state
    assert ("--election-timeout=10000" in requirement.measured) == (state == "not met")


def test_the_report_has_the_placement(world: World) -> None:
    placement = {"shop/cart": {"worker-1": 2}}
    run, _ = world.run(begin_with(lambda lab: lab.services.watched.placement.update(placement)))
    assert run.recorded.placement == placement


def test_sampling_goes_on_until_a_watched_service_serves(make: lab_world.Make) -> None:
    made = make()
    made.monitor.list_failing_own_probes = lambda: ["own-cart"] if made.clock.time < 7 else []
    made.lab.await_watched()
    assert made.clock.time == pytest.approx(7)
