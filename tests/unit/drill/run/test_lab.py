"""What a drill gets: phases, expectations and faults,
on nodes and with a clock that live in memory.
"""

from dataclasses import replace

import lab_world
import pytest
from fake_node import Call
from lab_world import OTHER, WORKER, Make, World, at_least

from kubedrill.cluster.kube.client import ApiUnavailable, PodSnapshot
from kubedrill.drill.faults.errors import FaultRefused, HealFailed
from kubedrill.drill.faults.model import NotUndone
from kubedrill.drill.faults.node.nodes import KillNode
from kubedrill.drill.faults.perform import NoControlPlane
from kubedrill.drill.faults.targets import NoTarget
from kubedrill.drill.judge.excuses import excuse_waits
from kubedrill.drill.judge.verdict import Inconclusive, Unmet
from kubedrill.drill.results.run import FaultSpan
from kubedrill.system.errors import CommandFailed, KubedrillError, NotFound, TimedOut
from kubedrill.system.shell import Result

make, world = lab_world.make, lab_world.world  # fixtures


class TestExpect:
    def test_gives_what_was_read_and_tells_how_long_it_took(self, world: World) -> None:
        world.clock.time = 3
        with world.lab.fault(WORKER):
            began = world.clock.time
            found = world.lab.expect(
                "it is late", world.clock.monotonic, at_least(9), within=20, predicted=4
            )
        assert found >= 9
        step = next(step for step in world.narrator.steps if step.kind == "wait")
        assert (step.phase, step.text, step.expected) == ("fault", "it is late", 4)
        assert step.measured == pytest.approx(found - began)
        assert step.measured == pytest.approx(5, abs=0.21)

    def test_before_any_fault_time_counts_from_the_call(self, world: World) -> None:
        world.clock.sleep(15)
        world.lab.expect("all is well", lambda: 1, at_least(1), within=1)
        assert [step.measured for step in world.narrator.steps if step.kind == "wait"] == [0]

    def test_after_the_heal_time_counts_from_its_end(self, world: World) -> None:
        with world.lab.fault(WORKER):
            world.clock.sleep(50)
        world.clock.sleep(3)
        world.lab.expect("all is well", lambda: 1, at_least(1), within=1)
        assert [step.measured for step in world.narrator.steps if step.kind == "wait"] == [3]

    @pytest.mark.parametrize(
        ("phase", "error"),
        [
            ("assumptions", Inconclusive),
            ("baseline", Inconclusive),
            ("fault", Unmet),
            ("converge", Unmet),
        ],
    )
    def test_what_it_means_when_it_is_not_seen(
        self, world: World, phase: str, error: type[Exception]
    ) -> None:
        world.narrator.enter(phase)
        with pytest.raises(
            error, match=r"^gave up after 5 s of waiting for: the API responds; last seen: 0$"
        ):
            world.lab.expect("the API responds", lambda: 0, at_least(1), within=5)
        assert world.kinds()[-1] == (
            phase,
            "fail",
            "the API responds: not seen within 5 s; last seen: 0",
        )
        assert world.clock.time == pytest.approx(5)

    @pytest.mark.parametrize(
        ("away", "is_excused"), [((2, 9), True), ((3, 9), False), ((0, 2), False)]
    )
    def test_the_nodes_waited_for_half_of_the_time(
        self, world: World, away: tuple[float, float], is_excused: bool
    ) -> None:
        world.narrator.enter("fault")
        world.monitor.starve(*away)
        with pytest.raises(Unmet, match=r"last seen: 0$") as stop:
            world.lab.expect("the API responds", lambda: 0, at_least(1), within=5)
        assert (
            bool(excuse_waits([stop.value.wait], world.lab.record.read_measurements()))
            == is_excused
        )

    @pytest.mark.parametrize(
        "error",
        [
            ApiUnavailable("refused"),
            CommandFailed("kubectl get pods", 1, "refused", "lab-control-plane-1"),
            NotFound("no control plane is running"),
            NoControlPlane("no control plane is running"),
            NoTarget("etcd names no leader"),
        ],
        ids=lambda error: type(error).__name__,
    )
    def test_what_a_broken_cluster_answers_means_not_yet(
        self, world: World, error: KubedrillError
    ) -> None:
        answers: list[KubedrillError | int] = [error, error, 7]

        def read() -> int:
            answer = answers.pop(0)
            if isinstance(answer, KubedrillError):
                raise answer
            return answer

        assert world.lab.expect("it responds", read, at_least(7), within=5) == 7
        assert answers == []

    def test_an_error_of_another_kind_is_not_waited_for(self, world: World) -> None:
        def read() -> int:
            raise KubedrillError("Docker is gone")

        with pytest.raises(KubedrillError, match="Docker is gone"):
            world.lab.expect("it responds", read, at_least(7), within=5)
        assert world.clock.time == 0

    def test_a_line_now_and_then_while_it_waits(self, world: World) -> None:
        world.narrator.enter("fault")
        world.lab.expect("it is late", world.clock.monotonic, at_least(14), within=20)
        waiting = [line for line in world.messages if line.startswith("waiting")]
        assert [line.partition("; now: ")[0] for line in waiting] == [
            "waiting for: it is late (giving up in 14 s)",
            "waiting for: it is late (giving up in 8 s)",
        ]

    @pytest.mark.parametrize("phase", ["assumptions", "fault", "converge"])
    def test_an_assumption_says_nothing_of_the_cluster_in_any_phase(
        self, world: World, phase: str
    ) -> None:
        world.narrator.enter(phase)
        with pytest.raises(Inconclusive, match="5 s of waiting for: two pods"):
            world.lab.assume("two pods", lambda: 1, at_least(2), within=5)
        assert world.lab.assume("two pods", lambda: 2, at_least(2)) == 2

    def test_assume_true(self, world: World) -> None:
        world.lab.assume_true("different nodes", True, "a, b")
        with pytest.raises(Inconclusive, match=r"^different nodes: a, a$"):
            world.lab.assume_true("different nodes", False, "a, a")
        assert world.kinds() == [
            ("assumptions", "say", "different nodes: a, b"),
            ("assumptions", "fail", "different nodes: a, a"),
        ]


class TestFault:
    def test_the_undo_is_on_disk_before_anything_breaks(self, world: World) -> None:
        with world.lab.fault(WORKER, role="runs a pod"):
            assert world.stopped == {"lab-worker-1"}
            assert not world.journal.is_empty()
        assert world.in_journal == [("lab-worker-1", 1)]
        assert world.journal.is_empty()
        assert world.stopped == set()

    def test_the_span_begins_before_the_inject_and_ends_after_the_heal(self, world: World) -> None:
        world.clock.time = 10
        with world.lab.fault(WORKER, role="runs a pod"):
            world.clock.sleep(9)
        assert world.lab.record.spans == [
            FaultSpan("stop kubelet", "worker-1", "runs a pod", 10, 22, ("lab-worker-1",))
        ]
        assert world.lab.record.windows() == [(10, 22)]
        assert world.lab.record.span() == (10, 22)

    def test_the_event_log(self, world: World) -> None:
        with world.lab.fault(WORKER):
            world.lab.say("something happens")
        world.lab.say("and then")
        assert world.kinds() == [
            ("fault", "fault", "stop kubelet on worker-1"),
            ("fault", "say", "something happens"),
            ("heal", "heal", "undone: stop kubelet"),
            ("converge", "say", "and then"),
        ]

    @pytest.mark.parametrize(
        "error",
        [Unmet("no response"), IndexError("a bug"), KeyboardInterrupt()],
        ids=lambda error: type(error).__name__,
    )
    def test_an_exception_in_the_block_heals_too(self, world: World, error: BaseException) -> None:
        with pytest.raises(type(error)) as raised, world.lab.fault(WORKER):
            raise error
        assert raised.value is error
        assert world.stopped == set()
        assert world.journal.is_empty()
        assert [span.healed for span in world.lab.record.spans] == [3]
        assert world.narrator.phase == "heal"

    def test_two_faults_heal_in_reverse_order(self, world: World) -> None:
        with world.lab.fault(WORKER, OTHER):
            assert world.stopped == {"lab-worker-1", "lab-worker-2"}
        assert world.in_journal == [("lab-worker-1", 1), ("lab-worker-2", 2)]
        assert world.lines("start") == [
            "lab-worker-2: systemctl start containerd",
            "lab-worker-1: systemctl start kubelet",
        ]
        assert world.lab.record.spans == [
            FaultSpan("stop kubelet", "worker-1", "", 0, 6, ("lab-worker-1",)),
            FaultSpan("stop containerd", "worker-2", "", 1, 6, ("lab-worker-2",)),
        ]

    def test_a_heal_that_fails(self, world: World) -> None:
        world.cannot_start("kubelet")
        with pytest.raises(HealFailed, match="Docker is gone"), world.lab.fault(WORKER):
            world.clock.sleep(5)
        assert world.lab.record.spans == [
            FaultSpan("stop kubelet", "worker-1", "", 0, None, ("lab-worker-1",))
        ]
        assert not world.journal.is_empty()
        assert not [text for _, kind, text in world.kinds() if kind == "heal"]
        world.clock.time = 40
        assert world.lab.record.windows() == [(0, 40)]

    def test_of_two_heals_one_fails(self, world: World) -> None:
        world.cannot_start("containerd")
        with pytest.raises(HealFailed), world.lab.fault(WORKER, OTHER):
            pass
        assert [(span.target, span.healed) for span in world.lab.record.spans] == [
            ("worker-1", 4),
            ("worker-2", None),
        ]
        assert world.stopped == {"lab-worker-2"}
        assert ("heal", "heal", "undone: stop kubelet") in world.kinds()

    def test_a_heal_that_fails_does_not_hide_what_ended_the_block(self, world: World) -> None:
        world.cannot_start("kubelet")
        unmet = Unmet("the API responds: not within 5 s")
        with (
            pytest.raises(HealFailed, match="the API responds: not within 5 s") as raised,
            world.lab.fault(WORKER),
        ):
            raise unmet
        assert raised.value.during is unmet

    def test_a_second_fault_that_is_refused_heals_the_first(self, world: World) -> None:
        world.stopped.add("lab-worker-2")
        reached = []
        with pytest.raises(FaultRefused), world.lab.fault(WORKER, OTHER):
            reached.append("the block")
        assert reached == []
        assert world.lab.record.spans == [
            FaultSpan("stop kubelet", "worker-1", "", 0, 3, ("lab-worker-1",))
        ]
        assert world.journal.is_empty()
        assert world.stopped == {"lab-worker-2"}

    def test_one_whose_heal_is_left_out_is_not_called_healed(self, world: World) -> None:
        with world.lab.fault(NotUndone(WORKER)):
            pass
        assert world.lab.record.spans == [
            FaultSpan("stop kubelet", "worker-1", "", 0, None, ("lab-worker-1",))
        ]
        assert not [text for _, kind, text in world.kinds() if kind == "heal"]

    def test_a_host(self, world: World) -> None:
        with world.lab.fault(KillNode("worker-2")):
            assert world.provider.node("lab-worker-2").state() == "stopped"
        assert world.provider.node("lab-worker-2").state() == "running"
        assert world.monitor.recorder.read().list_node_downtimes("worker-2") == [], (
            "a fault proves no downtime"
        )


class TestFaultPeriod:
    def test_it_lasts_until_now_in_the_block_and_then_until_the_undo(self, world: World) -> None:
        world.clock.time = 3
        with world.lab.fault(WORKER) as period:
            assert (period.start, period.end) == (3, 4)
            world.clock.sleep(10)
            assert period.end == 14
        world.clock.sleep(50)
        assert (period.start, period.end) == (3, 16) == world.lab.record.span()

    def test_it_covers_all_faults_of_its_block_and_no_later_one(self, world: World) -> None:
        with world.lab.fault(WORKER, OTHER) as period:
            world.clock.sleep(10)
        with world.lab.fault(WORKER):
            pass
        assert (period.start, period.end) == (0, 16)

    @pytest.mark.parametrize(("outage", "is_met"), [((2, 8), False), ((20, 26), True)])
    def test_a_limit_counts_only_the_outages_in_it(
        self, world: World, outage: tuple[float, float], is_met: bool
    ) -> None:
        world.monitor.gaps = (outage,)
        with world.lab.fault(WORKER) as period:
            world.clock.sleep(10)
        world.clock.time = 40
        world.lab.require_downtime("service", 1, between=period)
        world.lab.require_failures("service", 1, between=period)
        assert [requirement.ok for requirement in world.lab.requirements] == [is_met, is_met]


class TestPhases:
    def test_baseline(self, world: World) -> None:
        world.clock.time = 2
        world.lab.baseline(5)
        assert world.monitor.inside == ["lab-worker-2"]
        assert world.narrator.phase == "baseline"
        assert world.clock.time == pytest.approx(7, abs=0.11)

    def test_nobody_asks_from_inside(self, world: World) -> None:
        world.lab.baseline(0, inside=None)
        assert world.monitor.inside == [""]

    @pytest.mark.parametrize(
        ("workers", "inside", "chosen"),
        [
            (2, "lab-worker-1", "lab-worker-1"),
            (1, "", "lab-worker-1"),
            (0, "", "lab-control-plane-3"),
        ],
    )
    def test_where_the_pod_asks_from(
        self, make: Make, workers: int, inside: str, chosen: str
    ) -> None:
        world = make(workers=workers, control_planes=3)
        world.lab.baseline(0, inside=inside)
        assert world.monitor.inside == [chosen]

    def test_a_lane_that_never_works_says_nothing_of_the_cluster(self, world: World) -> None:
        world.monitor.silent = {"service"}
        with pytest.raises(
            Inconclusive, match=r"^before any fault, all requests failed on: service$"
        ):
            world.lab.baseline(1)

    @pytest.mark.parametrize(("failure", "overload"), [("timeout", "limit"), ("refused", None)])
    def test_a_cpu_limit_may_keep_a_probe_from_its_first_response(
        self, world: World, failure: str, overload: str | None
    ) -> None:
        world.monitor.silent = world.monitor.dead = {"service"}
        world.monitor.gaps, world.monitor.failure = ((0, 99),), failure
        world.monitor.waits.throttled = [(0, 0), (99, 99)]
        with pytest.raises(Inconclusive, match="failed on: service") as stop:
            world.lab.baseline(1)
        excuse = excuse_waits([stop.value.wait], world.lab.record.read_measurements())
        assert (excuse and excuse.overload) == overload

    def test_nothing_is_sampled_before_each_api_server_is_ready(self, make: Make) -> None:
        world = make(control_planes=3)
        third = "https://172.28.0.13:6443"
        world.api.lacking[third] = ["connection refused"] * 2
        world.lab.baseline(0)
        assert world.monitor.inside == ["lab-worker-2"]
        assert (
            world.api.questions == [f"https://172.28.0.1{number}:6443" for number in (1, 2, 3)] * 3
        )
        world.monitor.inside.clear()
        world.api.lacking[third] = ["connection refused"] * 1000
        with pytest.raises(
            Inconclusive, match=r"lab-control-plane-3: it does not respond; connection refused$"
        ):
            world.lab.baseline(0)
        assert world.monitor.inside == []

    def test_the_only_api_server_is_asked_as_everybody_asks(self, world: World) -> None:
        world.lab.baseline(0)
        assert world.api.questions == ["https://127.0.0.1:6443"]

    def test_nothing_is_sampled_before_names_lead_where_they_should(self, world: World) -> None:
        addresses = ["10.96.0.9", "10.96.0.9", "10.96.0.7"]

        def resolve(call: Call) -> Result | None:
            if "dig" in call.argv:
                assert world.monitor.inside == []
                return Result(0, addresses.pop(0) if len(addresses) > 1 else addresses[0], "")
            return Result(0, "10.96.0.7", "") if "clusterIP" in call.line else None

        world.broken = resolve
        hello = PodSnapshot(
            "drill", "hello-1", "worker-1", "10.244.1.2", "Running", True, 0, False, {}
        )
        world.api.pods += [hello, replace(hello, namespace="kube-system", name="coredns-1")]
        world.lab.baseline(0)
        assert world.monitor.inside == ["lab-worker-2"]
        world.monitor.inside.clear()
        addresses[:] = ["10.96.0.9"]
        with pytest.raises(
            Inconclusive, match=r"last seen: hello is 10\.96\.0\.7; coredns-1 says 10\.96\.0\.9"
        ):
            world.lab.baseline(0)

    def test_a_drill_without_a_service_gets_no_message_about_names(self, world: World) -> None:
        world.lab.baseline(0)
        assert not [line for line in world.messages if "CoreDNS" in line]

    def test_verify_ends_the_sampling(self, world: World) -> None:
        world.lab.verify()
        assert (world.monitor.stops, world.narrator.phase) == (1, "verify")

    def test_quietly(self, world: World) -> None:
        assert world.lab.poll(lambda: 5, at_least(5), within=1) == 5
        with pytest.raises(TimedOut, match="a settled cluster"):
            world.lab.poll(lambda: 4, at_least(5), within=3)
        assert world.clock.time == pytest.approx(3)
        assert world.messages == []
