"""The summary explains a verdict, and never seems to contradict it."""

from dataclasses import replace
from pathlib import Path

import pytest
import report_demo
from drill_limits import require
from report_demo import WEB

from kubedrill.drill.judge import dns_outages, recoveries, requirements
from kubedrill.drill.judge.limits import DOWNTIME, FAILURES, LATENCY, RECOVERY_TIME, RequestLimit
from kubedrill.drill.judge.writes import WritesCheck
from kubedrill.drill.report.summary import compose, limit_table, on_purpose, stored
from kubedrill.drill.report.summary.model import RunSummary
from kubedrill.drill.report.summary.stored import RunContext
from kubedrill.drill.results import run_files
from kubedrill.drill.results.observed import ClusterHistory, ObservedPod, StateSpan
from kubedrill.drill.results.run import (
    DrillRecord,
    Expectation,
    FaultSpan,
    ProbeInfo,
    Requirement,
    Run,
    RunInvocation,
    Window,
)

READS = report_demo.LANES[0]
KILLED = FaultSpan("kill node", "lab-control-plane-1", "etcd leader", 9.9, 40)
DRAINED = FaultSpan("drain", "lab-worker-1", "", 9.9, 40)
Outages = dict[ProbeInfo, list[Window]]


def judged(
    outages: Outages, fault: FaultSpan, *limits: tuple[ProbeInfo, RequestLimit]
) -> tuple[Run, RunContext]:
    """Return a run on the cluster lab whose limits the real judge has judged."""
    run, samples = report_demo.measured(outages, faults=(fault,), cluster={"name": "lab"})
    results = tuple(require(probe, limit, samples[probe.name]) for probe, limit in limits)
    verdict = "passed" if all(result.ok for result in results) else "failed"
    run = replace(run, requirements=results, verdict=verdict, by_requirements=True)
    return recoveries.add_to_run(run, samples), RunContext(samples)


def web_down_for(seconds: float) -> tuple[Run, RunContext]:
    return judged({WEB: [(12, 12 + seconds)]}, DRAINED, (WEB, RequestLimit(DOWNTIME, 0)))


def table(summary: RunSummary) -> list[str]:
    lines = []
    for group in summary.groups:
        lines.append(group.title)
        for row in group.rows:
            lines.append(
                " | ".join(
                    filter(None, [row.mark, row.name, row.measured, row.allowed, row.before])
                )
            )
    return lines


def table_of(run: Run) -> list[str]:
    return table(compose.summarize(run, RunContext()))


def pod(node: str, ready: Window, stopping: Window | None = None) -> ObservedPod:
    return ObservedPod(f"default/web-{ready[0]}-{node}", node, (WEB.name,), (ready,), stopping)


def down(node: str, start: float, end: float) -> dict[str, tuple[StateSpan, ...]]:
    return {
        node: (StateSpan(0, start, "up"), StateSpan(start, end, "down"), StateSpan(end, 60, "up"))
    }


class TestTable:
    def test_judged_outages_stand_apart_from_the_one_on_purpose(self) -> None:
        assert table_of(replace(report_demo.quorum_lost()[0], cluster={"name": "lab"})) == [
            "F1: kill node control-plane-1 (etcd leader)",
            "PASS | API reads: longest outage | 1.2 s | 3 s",
            "PASS | API writes: longest outage | 1.5 s | 3 s",
            "F2: kill node control-plane-2 (two of three)",
            "on purpose | API reads: longest outage | 17.0 s | no limit",
            "the whole run",
            "PASS | writes lost | 0 of 118 | 0",
        ]

    def test_the_users_downtime_without_a_quorum_has_a_row_of_its_own(self) -> None:
        run, _ = report_demo.quorum_lost()
        web, _ = report_demo.measured({WEB: [(10, 25), (30, 38)]}, faults=run.faults)
        run = replace(run, lanes=run.lanes + web.lanes, figures=run.figures + web.figures)
        lines = table_of(replace(run, cluster={"name": "lab"}))
        without_quorum = lines[lines.index("F2: kill node control-plane-2 (two of three)") :]
        assert "no limit | default/web: longest outage | 8.0 s" in without_quorum[:3]
        assert not any(line.startswith("F1: ") for line in without_quorum)

    def test_missed_limits_come_first_and_then_the_users_services(self) -> None:
        writes = report_demo.LANES[2]
        outages = {READS: [], WEB: [], replace(writes, interval=0.1): [(12, 20)]}
        limits = [(probe, RequestLimit(DOWNTIME, 3)) for probe in outages]
        assert [
            line.split(":")[0] for line in table_of(judged(outages, KILLED, *limits)[0])[1:]
        ] == [
            "FAIL | API writes",
            "PASS | default/web",
            "PASS | API reads",
        ]

    def test_a_service_without_a_limit_is_shown_and_so_is_each_probe_that_failed(self) -> None:
        run, _ = judged({READS: [(5, 50)], WEB: [(30, 47)]}, KILLED)
        assert table_of(run)[1:] == [
            "no limit | default/web: longest outage | 17.0 s",
            "no limit | default/web: failed requests | 170 of 600",
            "the whole run",
            "no limit | API reads: longest outage (450 of 600 failed) | 45.0 s",
        ]

    def test_a_users_drill_has_a_row_for_each_expectation_and_requirement(self) -> None:
        run, _ = judged({}, KILLED)
        recorded = DrillRecord(expectations=(Expectation("writes work", 10, 2.5),), is_users=True)
        balance = Requirement("the ledger has its balance", "100", True)
        assert table_of(replace(run, recorded=recorded, requirements=(balance,))) == [
            "the whole run",
            "PASS | writes work | 2.5 s | 10 s",
            "PASS | the ledger has its balance | 100",
        ]

    @pytest.mark.parametrize(("limits", "word"), [((), "MEASURED"), ((60,), "PASSED")])
    def test_a_measurement_passes_only_a_limit(self, limits: tuple[int, ...], word: str) -> None:
        on_web = [(WEB, RequestLimit(DOWNTIME, seconds)) for seconds in limits]
        run, context = judged({WEB: [(30, 47)]}, KILLED, *on_web)
        headline = compose.summarize(replace(run, drill="measure"), context).headline
        assert headline.startswith(f"{word}: default/web was down for 17.0 s")

    @pytest.mark.parametrize(
        ("kind", "limit", "row"),
        [
            (FAILURES, 5, "PASS | default/web: failed requests | 1.7 % | 5 %"),
            (LATENCY, 0.1, "PASS | default/web: p99 latency | 2.0 ms | 100 ms"),
        ],
    )
    def test_limits_on_single_requests(self, kind: str, limit: float, row: str) -> None:
        run, _ = judged(
            {WEB: [(30, 31)]}, KILLED, (WEB, RequestLimit(kind, limit, ignores_refusals=True))
        )
        assert table_of(run)[1] == row

    def test_an_outage_until_the_undo_has_the_same_figure_in_row_and_sentence(self) -> None:
        run, _ = judged(
            {WEB: [(10, 45)]}, KILLED, (WEB, RequestLimit(RECOVERY_TIME, 5, (9.9, 40), 9.9))
        )
        summary = compose.summarize(run, RunContext())
        assert table(summary)[1:] == ["FAIL | default/web: time to recover | over 30.0 s | 5 s"]
        assert "kept failing for 30.0 s" in summary.sentence
        assert "until the fault was undone" in summary.sentence
        assert summary.notes == ("default/web lost 50 more requests after the undo",)

    def test_lost_writes_are_counted_unless_a_restore_loses_some_on_purpose(self) -> None:
        lost = requirements.writes(WritesCheck(1200, (4, 5), (), 0, 0))
        run = replace(report_demo.measured({READS: []})[0], verdict="failed", requirements=(lost,))
        assert table_of(run)[1] == "FAIL | writes lost | 2 of 1200 | 0"
        restored = replace(lost, rule={"kind": "writes", "restored": {}})
        assert "writes lost" not in str(table_of(replace(run, requirements=(restored,))))

    def test_a_long_table_loses_only_met_limits_and_counts_them(self) -> None:
        met = [requirements.within(f"step {number} is done", number, 20) for number in range(1, 13)]
        missed = [requirements.within(f"task {number} is done", 30, 20) for number in range(3)]
        run = replace(report_demo.nothing()[0], requirements=(*met, *missed))
        summary = compose.summarize(run, RunContext())
        assert [row.mark for row in summary.rows] == ["FAIL"] * 3 + ["PASS"] * 6
        assert (summary.rows[-1].name, summary.others_met) == ("step 12 is done", 6)

    @pytest.mark.parametrize(
        ("outage", "between", "count"),
        [
            pytest.param((30, 47), (0, 20), 1, id="begun by a fault, outside the limit's part"),
            pytest.param((30, 47), (0, 35), 0, id="inside the limit's part"),
            pytest.param((35, 47), (29, 32), 0, id="a limit is about its fault"),
            pytest.param((30, 47), None, 0, id="the limit holds for the whole run"),
            pytest.param((25, 47), (0, 20), 0, id="begun before the fault"),
            pytest.param((45, 55), (0, 20), 0, id="begun after the fault"),
            pytest.param((30, 32), (0, 20), 0, id="shorter than the limit"),
        ],
    )
    def test_which_outages_are_on_purpose(
        self, outage: Window, between: Window | None, count: int
    ) -> None:
        fault = replace(KILLED, injected=29.9)
        run, _ = judged({READS: [outage]}, fault, (READS, RequestLimit(DOWNTIME, 3, between)))
        assert len(on_purpose.list_intended(run)) == count

    def test_no_outage_of_the_users_service_or_of_a_broken_run_is_on_purpose(self) -> None:
        fault = replace(KILLED, injected=29.9)
        run, _ = judged({WEB: [(30, 47)]}, fault, (WEB, RequestLimit(DOWNTIME, 3, (0, 20))))
        assert on_purpose.list_intended(run) == []
        assert on_purpose.list_intended(replace(report_demo.quorum_lost()[0], ended="no API")) == []


class TestCause:
    def test_a_runbook_that_left_a_pod_serving_is_not_advised_to_drain(self) -> None:
        run, context = web_down_for(1)
        history = ClusterHistory(
            pods=(pod("worker-1", (0, 11), (11, 14)), pod("worker-2", (0, 60)))
        )
        run = replace(run, facts={"runbook": "patch.yml"})
        summary = compose.summarize(run, replace(context, history=history))
        assert not any("drain each node" in step.advice for step in summary.next_steps)

    def test_coredns_is_named_if_it_had_no_pod(self) -> None:
        dns = replace(WEB, name="pod-dns")
        run, context = judged({dns: [(15, 22)]}, DRAINED, (dns, RequestLimit(DOWNTIME, 3)))
        pods = [
            ObservedPod(name, "worker-1", (dns.name,), ((0, 10),), (10, 15)) for name in ("a", "b")
        ]
        pods.append(ObservedPod("c", "worker-2", (dns.name,), ((22, 60),)))
        history = ClusterHistory(pods=tuple(pods))
        (explanation,) = dns_outages.explain(run.figures[0].windows, history)
        (missed,) = run.requirements
        missed = replace(missed, found={**missed.found, "explanation": explanation.reason})
        run = replace(run, requirements=(missed,))
        summary = compose.summarize(run, replace(context, history=history))
        assert summary.causes == (
            "names did not resolve, since no pod of CoreDNS was ready: "
            "its 2 pods ran on the same node, worker-1",
        )
        assert "spread the pods of CoreDNS" in summary.next_steps[0].advice
        assert dns_outages.explain([(30, 35)], history) == []
        starved = ClusterHistory(pods=tuple(replace(pod, stopping=None) for pod in pods[:2]))
        assert dns_outages.explain([(15, 22)], starved) == []

    def test_a_runbook_that_reboots_the_node_of_a_ready_pod_is_advised_to_drain(self) -> None:
        run, context = web_down_for(4)
        history = ClusterHistory(down("worker-2", 11, 40), pods=(pod("worker-2", (0, 30)),))
        run = replace(run, facts={"runbook": "patch.yml"})
        steps = compose.summarize(run, replace(context, history=history)).next_steps
        assert steps[0].advice.startswith("drain each node")
        assert steps[1].command == "kubedrill checkup --namespace default"

    @pytest.mark.parametrize(
        ("of_survivor", "cause"),
        [
            ([(10, 11)], "the other API servers responded, but the load balancer was slow"),
            ([(10, 19)], "the other API servers failed meanwhile, too"),
        ],
    )
    def test_the_load_balancer_is_blamed_only_if_a_server_responded(
        self, of_survivor: list[Window], cause: str
    ) -> None:
        outages = {
            READS: [(10, 20)],
            report_demo.LANES[3]: [(10, 45)],
            report_demo.LANES[4]: of_survivor,
        }
        run, surroundings = judged(outages, KILLED, (READS, RequestLimit(DOWNTIME, 3)))
        history = ClusterHistory(down("control-plane-1", 10, 40))
        assert cause in compose.summarize(run, replace(surroundings, history=history)).causes[0]


class TestBefore:
    @pytest.mark.parametrize(
        ("earlier", "now", "shown"),
        [
            (4, 0, "4.0 s, now better"),
            (1, 4, "1.0 s, now worse"),
            (4.3, 4, "4.3 s"),
            (4, 4.3, "4.0 s"),
        ],
    )
    def test_a_change_is_claimed_only_beyond_the_bounds(
        self, earlier: float, now: float, shown: str
    ) -> None:
        summary = compose.summarize(
            web_down_for(now)[0], RunContext(previous=web_down_for(earlier)[0])
        )
        assert summary.rows[0].before == shown

    def test_a_figure_that_the_host_may_have_caused_proves_no_change(self) -> None:
        earlier = web_down_for(4)[0]
        excused = requirements.mark_undecided(earlier.requirements[0], "busy cores", "busy")
        previous = replace(earlier, verdict="inconclusive", requirements=(excused,))
        assert (
            compose.summarize(web_down_for(0)[0], RunContext(previous=previous)).rows[0].before
            == "4.0 s"
        )

    def test_another_node_does_not_hide_the_earlier_figure(self) -> None:
        previous = replace(web_down_for(4)[0], faults=(replace(DRAINED, target="lab-worker-2"),))
        assert compose.summarize(
            web_down_for(0)[0], RunContext(previous=previous)
        ).has_earlier_figures

    def test_a_rehearsal_shows_the_rows_that_have_changed(self) -> None:
        previous = report_demo.rehearsed()[0]
        fixed = replace(
            previous,
            table=replace(
                previous.table,
                cells=(
                    previous.table.cells[0],
                    replace(previous.table.cells[0], event="drain"),
                ),
            ),
        )
        (grid,) = compose.summarize(fixed, RunContext(previous=previous)).grids
        assert grid.rows[:2] == (
            ("default/web", "PASS", "PASS"),
            ("  before", "PASS", "FAIL down 4.5 s"),
        )

    @pytest.mark.parametrize("broken", ["{", "null"])
    def test_the_previous_run_is_the_last_readable_one_of_the_same_command(
        self, tmp_path: Path, broken: str
    ) -> None:
        unnamed = replace(web_down_for(0)[0], drill="drain")
        run = replace(unnamed, invocation=RunInvocation("kubedrill scenario drain"))
        other = replace(unnamed, invocation=RunInvocation("other"))
        older = replace(unnamed, invocation=RunInvocation("invoke scenario drain"))
        neighbours = {"1-drain": run, "2-drain": older, "3-drain": other, "9-drain": run}
        for name, neighbour in neighbours.items():
            (tmp_path / name).mkdir()
            run_files.save(neighbour, tmp_path / name)
        (tmp_path / "4-drain").mkdir()
        (tmp_path / "4-drain" / "report.json").write_text(broken)
        assert stored.find_previous(run, tmp_path / "5-drain") == "2-drain"
        assert stored.find_previous(unnamed, tmp_path / "5-drain") == ""
        for name in ("deleted", "4-drain"):
            linked = replace(run, invocation=RunInvocation(previous=name))
            assert stored.read(linked, tmp_path / "5-drain").previous is None


def test_trends_get_only_judged_figures() -> None:
    outages = {READS: [(10, 11)], WEB: [(12, 16)], report_demo.LANES[3]: [(10, 45)]}
    run, _ = judged(outages, KILLED, (READS, RequestLimit(DOWNTIME, 3)))
    assert limit_table.list_judged_figures(run) == {
        "API reads: longest outage, fault 1 (kill node)": 1.0
    }


def test_advice_keeps_the_whole_names_of_nodes() -> None:
    reason = "lab-worker-1 stays cordoned\n  -> free lab-worker-1: kubectl uncordon lab-worker-1"
    run = replace(report_demo.nothing()[0], bare_reason=reason, cluster={"name": "lab"})
    summary = compose.summarize(run, RunContext())
    assert summary.sentence == "lab-worker-1 stays cordoned"
    assert summary.details == ("  -> free lab-worker-1: kubectl uncordon lab-worker-1",)
