"""From samples to the cells of a rehearsal: figures, limits, excuses and explanations."""

from __future__ import annotations

from dataclasses import replace

import pytest
from kubedrill.host.cpu import CpuTime
from kubedrill.rehearsal.evidence import (
    Conditions,
    Dependency,
    EventPart,
    Eviction,
    PlayedEvent,
    RowKind,
)
from kubedrill.rehearsal.judge import causes, verdict
from kubedrill.report import cells
from kubedrill.results.run import Cell
from kubedrill.scenario.run_verdict import Excuse
from rehearsed import (
    CART,
    DB,
    DRILL,
    HIT,
    by_lane,
    cell,
    event,
    evidence_of,
    judge,
    kind_of,
    manifests,
    measured,
    requests,
)
from shop_objects import BUDGET, SERVICE, deployment

TWO_SECONDS = range(200, 220)
CRASH = replace(HIT, wiped=(CART,), eviction=Eviction(25, 40, {CART: 332}))
NO_FINDINGS = manifests()
DB_DOWN = EventPart(
    "shop/db is down", 10, (CART,), end=20, held=(10, 15), dependency=Dependency(DB, 0)
)
DB_SLOW = EventPart(
    "shop/db is slow", 20, (CART,), end=30, held=(20, 25), dependency=Dependency(DB, 0.25)
)
CART_DOWN = EventPart(
    "shop/cart is down", 30, (DB,), end=40, held=(30, 35), dependency=Dependency(CART, 0)
)
DEPENDENCY = event("dependency", DB_DOWN, DB_SLOW, CART_DOWN)
# The cores were busy all the time, and the hypervisor took half of them.
BUSY = Conditions(cpu=((0, CpuTime(0, 0, 0)), (60, CpuTime(12000, 0, 0))))
STOLEN = Conditions(cpu=((0, CpuTime(0, 0, 0)), (60, CpuTime(12000, 3000, 6000))))
IDLE = Conditions(cpu=((0, CpuTime(0, 0, 0)), (60, CpuTime(12000, 9000, 0))))


class TestFigures:
    def test_a_cell_shows_the_longest_outage_with_its_bounds(self) -> None:
        samples = requests([*range(150, 155), *range(200, 233), 300], slow=range(400, 410))
        shown = cell(samples, "drain")
        assert (shown.service, shown.event, shown.requests, shown.failed) == (
            CART,
            "drain",
            400,
            39,
        )
        assert (shown.at_least, shown.downtime, shown.at_most) == (3.2, 3.31, 3.41)
        assert shown.p99 == 0.5

    def test_a_cell_without_failures_has_only_a_latency(self) -> None:
        assert cell(requests(), "drain") == Cell(
            CART, "drain", "ok", 400, p99=0.01, allowed="no failed request"
        )

    def test_without_any_response_there_is_no_latency(self) -> None:
        assert cell(requests(range(100, 500)), "drain").p99 is None

    def test_an_event_reaches_from_its_first_part_to_its_last(self) -> None:
        drain = event("drain", *(replace(HIT, start=at, end=at + 10) for at in (10, 20, 30)))
        assert cell(requests(), drain).requests == 300
        for failed, state in ((99, "ok"), (100, "failed"), (399, "failed"), (400, "ok")):
            assert cell(requests([failed]), drain).state == state
        assert cell(requests(range(120, 150)), drain).downtime == 3.01


class TestLimits:
    @pytest.mark.parametrize(
        ("name", "failed", "within", "state"),
        [
            ("rollout", [200], [], "failed"),
            ("drain", [200], [], "failed"),
            ("drain", range(550, 560), [], "ok"),
            ("node-failure", range(100, 300, 2), [], "ok"),
            ("node-failure", range(100, 145), [], "ok"),
            ("node-failure", range(100, 155), [], "failed"),
            ("zone-failure", range(100, 145), [], "ok"),
            ("zone-failure", range(100, 155), [], "failed"),
            ("drain", TWO_SECONDS, ["shop/cart 5s"], "ok"),
            ("drain", TWO_SECONDS, ["shop/cart:80/ 5s"], "ok"),
            ("drain", TWO_SECONDS, ["shop/db 5s"], "failed"),
            ("drain", TWO_SECONDS, ["rollout shop/cart 5s"], "failed"),
            ("drain", TWO_SECONDS, ["drain all 1s", "all 5s"], "failed"),
            ("drain", TWO_SECONDS, ["all 10%"], "ok"),
            ("drain", TWO_SECONDS, ["all 1%"], "failed"),
            ("drain", TWO_SECONDS, ["all p99 1s"], "failed"),
            ("drain", [], ["all p99 5ms"], "failed"),
            ("drain", [], ["all p99 50ms"], "ok"),
            ("drain", TWO_SECONDS, ["all 2.05s"], "undecided"),
            (DRILL, [], [], "ok"),
            (DRILL, TWO_SECONDS, ["all 5s"], "ok"),
            (DRILL, TWO_SECONDS, [f"{DRILL} all 1s"], "failed"),
        ],
    )
    def test_states(self, name: str, failed: range, within: list[str], state: str) -> None:
        assert cell(requests(failed), name, within=within).state == state

    def test_a_failed_limit_outweighs_an_undecided_one_and_alone_is_missed(self) -> None:
        judged = cell(requests(TWO_SECONDS), "drain", within=["all 2.05s", "all 1%"])
        assert (judged.state, judged.missed) == ("failed", ("failures",))

    @pytest.mark.parametrize("within", [[], ["all p99 1s"]])
    def test_an_outage_that_no_limit_judges_is_not_called_a_pass(self, within: list[str]) -> None:
        judged = cell(requests(range(100, 480)), DRILL, within=within)
        assert judged.state == "no limit"
        assert cells.lines(judged)[0] == "no limit: down 38.0 s"

    def test_a_few_failures_in_a_row_prove_no_outage_while_a_pod_is_left(self) -> None:
        samples, within = requests(range(200, 240)), ["all 2s"]
        judged = cell(samples, "node-failure", within=within)
        assert judged.state == "undecided"
        assert judged.notes[0].startswith("longest outage 4.01 s, but 40 requests in a row may")
        assert cell(samples, event("node-failure", CRASH), within=within).state == "failed"
        assert cell(samples, "drain", within=within).state == "failed"

    def test_a_cell_that_no_fault_reached_does_not_pass(self) -> None:
        elsewhere = event("drain", replace(HIT, hit=()))
        run = judge(requests(), elsewhere)
        assert [judged.state for judged in run.cells] == ["not hit"]
        assert (run.verdict, run.requirements) == ("inconclusive", ())
        assert cell(requests(TWO_SECONDS), elsewhere).state == "failed"

    def test_an_event_that_was_not_played_has_no_figures(self) -> None:
        unplayed = PlayedEvent(kind_of("drain"), None)
        assert cell(requests(TWO_SECONDS), unplayed) == Cell(CART, "drain", "not played")

    def test_each_limit_is_a_requirement_that_names_its_event(self) -> None:
        run = judge(requests(), event("drain"), event("node-failure"), within=["drain all 1%"])
        assert [requirement.text for requirement in run.requirements] == [
            "shop/cart: at most 1 % of requests fail (drain)",
            "drain: the event ends",
            "shop/cart: no outage longer than 5 s (node-failure)",
            "node-failure: the event ends",
        ]
        first = run.requirements[0].rule
        assert (first["lane"], first["event"]) == ("own-shop-cart-80", "drain")


class TestExcuses:
    def test_a_busy_host_leaves_a_missed_limit_undecided(self) -> None:
        run = judge(requests(TWO_SECONDS), event("drain"), conditions=BUSY)
        assert (run.verdict, run.cause, run.cells[0].state) == ("inconclusive", "busy", "undecided")
        assert run.cells[0].notes[0].startswith("longest outage 2.01 s")
        assert "; the host's CPU was 100% busy" in run.cells[0].notes[0]
        assert cell(requests(TWO_SECONDS), "drain", conditions=IDLE).state == "failed"
        assert cell(requests(), "drain", conditions=BUSY).state == "ok"

    @pytest.mark.parametrize(
        ("limit", "when_busy"),
        [
            ("1s", "undecided"),
            ("0.1s", "failed"),
            ("0.001%", "undecided"),
            ("p99 200ms", "undecided"),
            ("p99 20ms", "failed"),
        ],
    )
    def test_only_stolen_cores_explain_a_long_delay(self, limit: str, when_busy: str) -> None:
        samples = requests(TWO_SECONDS, slow=range(300, 320))
        within = ["all 1m", f"all {limit}"]
        assert cell(samples, "drain", within=within, conditions=BUSY).state == when_busy
        assert cell(samples, "drain", within=within, conditions=STOLEN).state == "undecided"

    def test_a_busy_host_refuses_no_connection(self) -> None:
        samples = requests(TWO_SECONDS, detail="connection refused")
        assert cell(samples, "drain", conditions=BUSY).state == "failed"

    @pytest.mark.parametrize(("down", "state"), [((19, 30), "failed"), ((30, 40), "undecided")])
    def test_a_busy_host_does_not_excuse_dead_nodes(self, down: tuple, state: str) -> None:
        conditions = replace(BUSY, nodes_down={CART: (down,)})
        assert cell(requests(TWO_SECONDS), "drain", conditions=conditions).state == state

    @pytest.mark.parametrize(("service", "state"), [(DB, "failed"), (CART, "undecided")])
    def test_busy_cores_do_not_excuse_a_route_whose_service_refuses(
        self, service: str, state: str
    ) -> None:
        samples = {
            CART: requests(TWO_SECONDS, detail="HTTP 503"),
            DB: requests(TWO_SECONDS, detail="connection refused"),
        }
        record = evidence_of(samples, event("drain"), conditions=BUSY)
        route = replace(record.rows[0], kind=RowKind.ROUTE, service=service)
        record = replace(record, rows=(route, record.rows[1]))
        run = verdict.judge(measured(samples), by_lane(samples), record)
        assert run.cells[0].state == state

    @pytest.mark.parametrize(
        ("outcome", "slow", "idle", "state"),
        [
            pytest.param("unknown", [205], 0, "undecided", id="a starved pod"),
            pytest.param("unknown", [205], 500, "failed", id="there was CPU to spare"),
            pytest.param("unknown", [230], 0, "failed", id="the other requests were fast"),
            pytest.param("failed", [205], 0, "failed", id="an error is no timeout"),
        ],
    )
    def test_a_timeout_beside_slow_responses_on_full_cores(
        self, outcome: str, slow: list[int], idle: int, state: str
    ) -> None:
        samples = requests(slow=slow)
        samples[200] = replace(samples[200], end=21, outcome=outcome)
        full = ((15, CpuTime(3000, 3000, 0)), (25, CpuTime(5000, 3000 + idle, 0)))
        cpu = ((0, CpuTime(0, 0, 0)), *full, (60, CpuTime(12000, 9000, 0)))
        assert cell(samples, "drain", conditions=Conditions(cpu=cpu)).state == state

    def test_slow_nodes_excuse_every_missed_limit_and_later_requests(self) -> None:
        slow = Conditions(slowdown=4)
        refused = requests(TWO_SECONDS, detail="connection refused")
        run = judge(refused, event("drain"), conditions=slow)
        assert (run.cause, run.cells[0].state) == ("other", "undecided")
        late = requests(unsent=range(200, 250))
        assert cell(late, "drain").state == "undecided"
        assert cell(late, "drain", conditions=slow).state == "ok"

    def test_heavy_samplers_excuse_a_missed_limit(self) -> None:
        conditions = Conditions(heavy_samplers=Excuse("the sampler was heavy", "other"))
        judged = cell(requests(TWO_SECONDS), "drain", conditions=conditions)
        assert judged.notes[0].endswith("; the sampler was heavy")

    def test_a_dead_probe_node_explains_missing_samples_but_no_failure(self) -> None:
        conditions = Conditions(unsampled={CART: "its node was down"})
        run = judge(requests(unsent=range(200, 250)), event("drain"), conditions=conditions)
        assert (run.cause, run.requirements[0].excuse) == ("other", "its node was down")
        assert cell(requests(TWO_SECONDS), "drain", conditions=conditions).state == "failed"


class TestExplanations:
    def test_a_failed_cell_cites_the_findings_that_fit_its_event(self) -> None:
        judged = cell(requests(range(100, 300)), event("node-failure", CRASH))
        assert judged.rules == ("one-replica",)
        assert judged.notes == (
            "shop/cart: it has one pod (one-replica, a.yaml:1); "
            "fix: two replicas on different nodes",
            "with Kubernetes' defaults it would be down for about 6 minutes",
        )
        assert cell(requests(TWO_SECONDS), "rollout").rules == ("no-readiness", "abrupt-end")
        assert "no-budget" in cell(requests(TWO_SECONDS), "drain").rules

    def test_findings_are_cited_only_for_failed_requests_of_their_own_service(self) -> None:
        assert cell(requests(TWO_SECONDS), "drain", within=["all 5s"]).notes == ()
        assert cell(requests(), "drain", within=["all p99 5ms"]).notes == ()
        assert cell(requests(TWO_SECONDS), "drain", conditions=BUSY).rules
        database = judge({DB: requests(TWO_SECONDS)}, event("drain")).cells[0]
        assert (database.rules, database.notes) == ((), (causes.UNKNOWN,))

    @pytest.mark.parametrize(
        ("failed", "eviction", "words"),
        [
            (range(100, 300), Eviction(25, 40, {CART: 580}), "about 10 minutes"),
            (range(100, 450), Eviction(25, 40, {CART: 3570}), "at least 60 minutes"),
            (range(100, 590), Eviction(12, 13, {CART: 57}), "at least 1 minutes"),
            (range(100, 300), Eviction(25, 40, {}, (CART,)), "removes the node and its pods"),
        ],
    )
    def test_the_outage_with_defaults(self, failed: range, eviction: Eviction, words: str) -> None:
        earlier = replace(HIT, start=1, end=10)
        played = event("node-failure", earlier, replace(CRASH, eviction=eviction))
        assert cell(requests(failed), played).notes[-1].endswith(words)

    @pytest.mark.parametrize("failed", [range(100, 240), range(241, 340)])
    def test_an_outage_that_did_not_wait_for_the_eviction_is_no_longer(self, failed: range) -> None:
        assert len(cell(requests(failed), event("node-failure", CRASH)).notes) == 1

    def test_the_outage_that_waited_counts_among_others(self) -> None:
        samples = requests([*range(100, 110), *range(235, 340)])
        assert "about 6 minutes" in cell(samples, event("node-failure", CRASH)).notes[-1]


class TestDependencies:
    def test_a_service_suffers_from_one_that_is_down_or_slow(self) -> None:
        judged = cell(requests(range(100, 150), slow=range(200, 250)), DEPENDENCY)
        assert (judged.state, judged.requests) == ("suffers", 200)
        assert judged.notes == (
            "while shop/db is down, 50 of 50 requests fail",
            "while shop/db is slow, most requests take 500 ms or more",
        )

    @pytest.mark.parametrize(
        ("samples", "state"),
        [
            pytest.param(requests(range(300, 350)), "ok", id="its own fault"),
            pytest.param(requests(range(120, 136)), "ok", id="a third of the requests"),
            pytest.param(requests(range(120, 137)), "suffers", id="more than a third"),
            pytest.param(requests(slow=range(200, 250, 2)), "ok", id="only some are slow"),
            pytest.param(requests(slow=range(100, 150)), "ok", id="slow while it is down"),
            pytest.param(requests(slow=range(600)), "ok", id="always slow"),
            pytest.param(requests(unsent=range(200, 250)), "ok", id="no request"),
        ],
    )
    def test_a_busy_host_is_no_dependency(self, samples: list, state: str) -> None:
        assert cell(samples, DEPENDENCY).state == state

    def test_a_dependency_fails_only_by_a_limit_that_names_the_event(self) -> None:
        samples = requests(range(100, 150))
        assert cell(samples, DEPENDENCY, within=["all 1s"]).state == "suffers"
        run = judge(samples, DEPENDENCY, within=["dependency all 1s"], application=NO_FINDINGS)
        assert run.cells[0].state == "failed"
        assert run.cells[0].notes == ("while shop/db is down, 50 of 50 requests fail",)
        first = run.requirements[0]
        assert first.text == "shop/cart: no outage longer than 1 s (while shop/db is down)"
        assert [requirement.ok for requirement in run.requirements] == [False, True, True]

    @pytest.mark.parametrize(
        ("cart_fails", "database_fails", "is_named"),
        [
            (range(100, 150), [450], True),
            (range(100, 150), [550], False),
            (range(200, 250), [450], False),
            ([], [450], False),
        ],
    )
    def test_a_failed_cell_names_a_failed_service_that_it_needs(
        self, cart_fails: range, database_fails: list[int], is_named: bool
    ) -> None:
        samples = {CART: requests([*cart_fails, 450]), DB: requests(database_fails)}
        drain = event("drain", replace(HIT, start=40))
        run = judge(samples, drain, DEPENDENCY, application=NO_FINDINGS)
        needs = "it needs shop/db, whose requests failed, too"
        assert run.cells[0].notes == (needs if is_named else causes.UNKNOWN,)


class TestChecks:
    def test_a_blocked_drain_fails_and_cites_the_budget(self) -> None:
        budget = {**BUDGET, "spec": {**BUDGET["spec"], "maxUnavailable": 0}}
        application = manifests(deployment(1), SERVICE, budget)
        run = judge(requests(), event("drain", problem="blocked"), application=application)
        served, ended = run.cells
        assert (run.verdict, served.state) == ("failed", "ok")
        assert (ended.service, ended.event, ended.state) == ("the event ends", "drain", "failed")
        problem, finding = ended.notes
        assert (problem, "(never-evicted, a.yaml:" in finding) == ("blocked", True)
        last = run.requirements[-1]
        assert (last.text, last.measured) == ("drain: the event ends", "blocked")
        stuck = judge(requests(), event("rollout", problem="stuck"), application=application)
        assert stuck.cells[-1].notes == ("stuck",)

    def test_verify_has_a_cell_in_each_event_that_ran_it(self) -> None:
        events = [
            event("rollout", verify_problem=""),
            event("drain", verify_problem="data is lost"),
            event("node-failure"),
        ]
        run = judge(requests(), *events)
        assert [judged for judged in run.cells if judged.service != CART] == [
            Cell("--verify", "rollout", "ok"),
            Cell("--verify", "drain", "failed", missed=("check",), notes=("data is lost",)),
        ]
        checks = [item for item in run.requirements if "--verify passes" in item.text]
        assert [(item.ok, item.measured) for item in checks] == [
            (True, "yes"),
            (False, "data is lost"),
        ]
        assert run.verdict == "failed"
