"""A crash is judged by what the application controls, and each kind of row by what it can show."""

from dataclasses import replace
from types import SimpleNamespace

import pytest
from rehearsed import CART, DB, HIT, Conditions, cell, event, judge, requests
from scripted_cluster import ScriptedCluster, application

from kubedrill.apps.rehearsal.play import probe_log
from kubedrill.drill.judge.services import crashes, table
from kubedrill.drill.judge.services.events import Dependency, Eviction
from kubedrill.drill.judge.services.record import RowKind
from kubedrill.drill.judge.words import sentences
from kubedrill.drill.report import cells
from kubedrill.drill.results.run import Cell

# The node dies after 10 s, is NotReady after 18 s, and returns after 30 s.
PART = replace(HIT, eviction=Eviction(20, 30, {CART: 340}, not_ready=18))
CRASH = event("node-failure", PART)
UNTIL_NOT_READY = range(100, 180, 4)
NEVER_RECOVERS = requests(range(100, 300, 4))
DB_IS_DOWN = event("dependency", replace(HIT, held=(10, 15), dependency=Dependency(DB, 0)))


def test_the_share_that_no_application_can_avoid_is_shown_and_passes() -> None:
    run = judge(requests(range(120, 180, 4)), CRASH)
    (judged,) = run.table.cells
    assert (judged.crash_share, judged.crash_seconds) == (25, 6)
    assert (cells.format_short(judged), judged.notes) == (
        "PASS 25% for 6 s",
        (crashes.CRASH_EXPLANATION,),
    )
    assert (
        judged.allowed == "no outage longer than 5 s, "
        "and requests succeed again within 5 s after the node is NotReady"
    )
    harm = "shop/cart lost 15 of 400 requests during node-failure"
    lasting = "requests kept failing until 7.7 s after the fault"
    assert (
        sentences.describe_verdict(run)
        == f"at worst, {harm} (allowed: an outage of 5 s); {lasting}"
    )


@pytest.mark.parametrize(
    ("failed", "line", "harm"),
    [
        (range(120, 150, 4), "PASS back in 4.9 s", "recovered in 4.9 s during node-failure ("),
        (range(120, 180, 4), "FAIL back in 7.7 s", "kept failing for 7.7 s during node-failure ("),
        (range(120, 300, 4), "FAIL no recovery", "and did not recover (allowed: 6 s)"),
    ],
)
def test_a_limit_on_the_recovery_counts_from_the_fault(failed: range, line: str, harm: str) -> None:
    run = judge(requests(failed), CRASH, within=["shop/cart recovery 6s"])
    assert cells.format_short(run.table.cells[0]) == line
    assert harm in sentences.describe_verdict(run)


def test_an_outage_without_a_limit_that_the_undo_ended_is_reported_as_such() -> None:
    run = judge(requests(range(120, 300, 4)), CRASH, within=["shop/cart recovery 6s"])
    unlimited = replace(run.table.cells[0], state="no limit", limits={}, missed=(), downtime=8.3)
    sentence = sentences.describe_verdict(
        replace(run, verdict="passed", table=replace(run.table, cells=(unlimited,)))
    )
    assert "was down for 8.3 s during node-failure, and did not recover before the undo" in sentence


def test_the_log_of_the_probe_is_read_on_the_node_where_a_drill_has_put_it() -> None:
    sample = '{"lane":"a","start":1,"end":2,"outcome":"ok","detail":"","version":2}'
    line = f"2027-01-01T00:00:00Z stdout F {sample}\n"
    nodes = {"worker-2": SimpleNamespace(run=lambda *_, **__: SimpleNamespace(stdout=line))}
    lab = SimpleNamespace(
        node=nodes.get, monitor=SimpleNamespace(pod_node="worker-2", own_services=["a"])
    )
    assert list(probe_log.read_newest(lab)) == ["a"]


def test_a_baseline_widens_a_limit_on_the_recovery() -> None:
    within = ["all recovery 1s"]
    baseline = judge(requests(range(100, 120, 4)), CRASH, within=within).table.cells
    for last, state in ((200, "known"), (260, "failed")):
        samples = requests(range(100, last, 4))
        assert cell(samples, CRASH, within=within, baseline=baseline).state == state


@pytest.mark.parametrize(
    ("failed", "state"),
    [
        pytest.param(range(100, 230, 3), "ok", id="just in time"),
        pytest.param(range(100, 233, 3), "failed", id="too late"),
        pytest.param(range(100, 300, 20), "failed", id="one in twenty goes on failing"),
        pytest.param([*range(100, 180, 3), *range(200, 270, 3)], "ok", id="a short relapse"),
        pytest.param([*range(100, 180, 3), *range(200, 300, 3)], "failed", id="a long one"),
        pytest.param(range(160, 300, 3), "failed", id="good requests before NotReady"),
        pytest.param(range(300, 340), "ok", id="after the node is back"),
    ],
)
def test_an_application_must_recover_while_the_node_is_dead(failed: range, state: str) -> None:
    assert cell(requests(failed), CRASH).state == state


@pytest.mark.parametrize(
    ("failed", "unsent", "state"),
    [
        pytest.param([], [], "ok", id="all succeed"),
        pytest.param([230], [], "failed", id="the first fails"),
        pytest.param([239], [], "failed", id="the last fails"),
        pytest.param([], range(230, 240), "undecided", id="none is sent"),
    ],
)
def test_if_the_node_returns_early_the_last_second_decides(
    failed: list[int], unsent: range, state: str
) -> None:
    """That second has too few requests for a series of good ones."""
    early = replace(HIT, eviction=Eviction(20, 24, {CART: 340}, not_ready=18))
    samples = requests([*range(100, 230, 3), *failed], unsent=unsent)
    assert cell(samples, event("node-failure", early)).state == state


def test_no_recovery_is_named_as_the_reason() -> None:
    run = judge(NEVER_RECOVERS, CRASH)
    assert (run.verdict, cells.format_short(run.table.cells[0])) == (
        "failed",
        "FAIL no recovery",
    )
    assert crashes.CRASH_EXPLANATION not in run.table.cells[0].notes
    harm = "shop/cart went on losing requests during node-failure"
    assert sentences.describe_verdict(run).startswith(
        f"{harm} (allowed: until 5 s after the node is NotReady)"
    )
    missed = run.requirements[1]
    assert missed.text.endswith("within 5 s after the node is NotReady (while it happens)")
    assert (missed.kind, missed.rule["between"]) == ("recovery", [18, 30])


def test_slow_nodes_get_more_time_to_recover() -> None:
    late = requests(range(100, 270, 3))
    assert cell(late, CRASH, conditions=Conditions(slowdown=2)).state == "ok"


def test_without_requests_nothing_shows_a_recovery() -> None:
    assert (
        cell(requests(UNTIL_NOT_READY, unsent=range(229, 300)), CRASH, kind=RowKind.CLIENT).state
        == "undecided"
    )


def test_a_users_limit_replaces_both_defaults_of_a_crash() -> None:
    assert cell(NEVER_RECOVERS, CRASH, within=["all 5s"]).state == "ok"
    assert cell(NEVER_RECOVERS, CRASH, within=["all p99 1s"]).state == "failed"


@pytest.mark.parametrize(
    ("missed", "limits", "state"),
    [
        pytest.param("recovery", {"recovery": 5}, "known", id="the same"),
        pytest.param("downtime", {"recovery": 5}, "failed", id="an outage that ended"),
        pytest.param("downtime", {}, "known", id="e010544 did not tell these apart"),
        pytest.param("latency", {}, "failed", id="another limit"),
    ],
)
def test_a_baseline_that_did_not_recover_excuses_it(missed: str, limits: dict, state: str) -> None:
    baseline = [Cell(CART, "node-failure", "failed", 400, 50, 9, missed=(missed,), limits=limits)]
    assert cell(NEVER_RECOVERS, CRASH, baseline=baseline).state == state
    assert cell(requests(UNTIL_NOT_READY), CRASH, baseline=baseline).state == "ok"


def test_a_known_outage_may_end_a_little_after_the_time_to_recover() -> None:
    before = cell(requests(range(100, 220)), CRASH)
    assert before.missed == ("downtime",)
    assert cell(requests(range(100, 250)), CRASH, baseline=[before]).state == "known"


def test_a_client_that_is_down_again_after_its_recovery_fails() -> None:
    samples = requests([*range(100, 180), *range(210, 490)])
    assert cell(samples, CRASH, kind=RowKind.CLIENT).missed == ("downtime", "recovery")


def test_a_client_may_wait_for_a_dead_pod_while_another_one_is_left() -> None:
    waits = requests(range(100, 180))
    assert cell(waits, CRASH).state == "failed"
    assert cell(waits, CRASH, kind=RowKind.CLIENT).state == "ok"
    assert cell(waits, CRASH, kind=RowKind.CLIENT, within=["all 5s"]).state == "failed"
    assert (
        cell(waits, event("node-failure", replace(PART, wiped=(CART,))), kind=RowKind.CLIENT).state
        == "failed"
    )
    assert cell(NEVER_RECOVERS, CRASH, kind=RowKind.CLIENT).state == "failed"


def test_a_client_that_waits_some_seconds_for_a_good_result_passes() -> None:
    assert cell(requests(unsent=range(200, 245)), "drain", kind=RowKind.CLIENT).state == "ok"


def test_ready_pods_are_judged_only_by_a_limit_with_their_name() -> None:
    down = requests(range(200, 280))
    assert cell(down, "drain", kind=RowKind.PODS, within=["all 1s"]).state == "no limit"
    assert cell(down, "drain", kind=RowKind.PODS, within=["shop/cart 1s"]).state == "failed"


@pytest.mark.parametrize("kind", [RowKind.HEALTH, RowKind.CONNECTION])
def test_a_shallow_request_cannot_pass_a_dependency(kind: RowKind) -> None:
    run = judge(requests(), DB_IS_DOWN, kind=kind)
    assert (run.table.cells[0].state, run.table.cells[0].notes) == (
        "not measured",
        (table.SHALLOW_REQUEST_NOTE,),
    )
    assert (run.verdict, run.reason) == (
        "inconclusive",
        "no event has reached a row that could measure it",
    )
    assert (
        judge(requests(), DB_IS_DOWN, kind=kind, within=["dependency all 1s"]).verdict
        == "inconclusive"
    )
    assert judge(requests(), event("drain"), DB_IS_DOWN, kind=kind).verdict == "passed"
    assert cell(requests(range(100, 150)), DB_IS_DOWN, kind=kind).state == "suffers"
    assert judge(requests(), DB_IS_DOWN).verdict == "passed"


def test_the_node_with_most_pods_of_each_workload_dies(cluster: ScriptedCluster) -> None:
    cluster.places["web"] = ["worker-2", "worker-1"]
    cluster.rehearse(*application("web", 3), event=("node-failure",))
    assert [line for line in cluster.did if line.startswith("Kill")] == ["KillNode worker-2"]


def test_a_crash_lasts_until_a_recovery_can_be_seen(cluster: ScriptedCluster) -> None:
    result = cluster.rehearse(*application("web", 2), event=("node-failure",))
    eviction = result.record.services.events[0].parts[0].eviction
    assert eviction.nodes_returned - eviction.not_ready >= 7


class TestResult:
    CAUSE = "it has one pod"
    BAD = Cell(
        CART, "drain", "failed", 100, 20, 2.0, missed=("downtime",), notes=(CAUSE,), allowed="A"
    )

    @pytest.mark.parametrize(
        ("changes", "text"),
        [
            ({}, "FAIL down 2.0 s"),
            ({"downtime": 0.4}, "FAIL 20 lost"),
            ({"missed": ("failures",)}, "FAIL 20.0% lost"),
            ({"missed": ("latency",), "p99": 0.5}, "FAIL p99 500 ms"),
            ({"state": "ok", "failed": 0, "missed": ()}, "PASS"),
            ({"state": "suffers"}, "suffers"),
        ],
    )
    def test_a_cell_has_the_figure_that_decided_it(self, changes: dict, text: str) -> None:
        assert cells.format_short(replace(self.BAD, **changes)) == text

    def test_each_cause_and_each_limit_stands_once(self) -> None:
        table = [
            self.BAD,
            replace(self.BAD, event="rollout"),
            replace(self.BAD, service=DB, allowed="B"),
        ]
        assert cells.locate_notes(table) == {
            self.CAUSE: "shop/cart, shop/db in drain; shop/cart in rollout"
        }
        assert cells.build_legend(table) == [
            "shop/cart in drain; rollout must have: A",
            "shop/db in drain must have: B",
        ]

    def test_the_first_sentence_is_about_the_first_row_that_failed(self) -> None:
        samples = {CART: requests(range(200, 220)), DB: requests(range(200, 300))}
        sentence = (
            "shop/cart was down for 2.0 s during drain (allowed: 0 s); 20 refused; "
            "2 cells of the table failed"
        )
        assert sentences.describe_verdict(judge(samples, event("drain"))) == sentence
        sound = judge(requests(), event("drain"))
        assert sentences.describe_verdict(sound) == "no request failed during drain"
        blocked = judge(requests(), event("drain", problem="it is blocked"))
        sentence = "the drain did not complete: it is blocked; no request failed meanwhile"
        assert sentences.describe_verdict(blocked) == sentence
