"""From samples to the cells of a rehearsal: figures, limits, excuses and explanations."""

from dataclasses import replace

import pytest
from rehearsed import (
    CART,
    DB,
    DRILL,
    HIT,
    Conditions,
    by_lane,
    cell,
    event,
    evidence_of,
    judge,
    kind_of,
    manifests,
    measured,
    requests,
    waiting,
)
from shop_objects import BUDGET, SERVICE, deployment

from kubedrill.cluster.host.cpu import CpuTime
from kubedrill.drill.judge.services import causes
from kubedrill.drill.judge.services.events import (
    Dependency,
    EventFailure,
    EventPart,
    Eviction,
    PlayedEvent,
)
from kubedrill.drill.judge.words import sentences
from kubedrill.drill.report import cells
from kubedrill.drill.results.run import Cell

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
TIMEOUTS = requests(TWO_SECONDS, failure="timeout")
BUSY = waiting(0.6)


@pytest.mark.parametrize(
    ("share", "seconds", "is_explained"),
    [(0.5, 4, True), (0.4, 4, False), (0.6, 0.25, True), (1, 0, False)],
)
def test_a_wait_explains_a_timeout_if_it_took_half_of_the_time(
    share: float, seconds: float, *, is_explained: bool
) -> None:
    assert waiting(share).load.explains((0, seconds)) == is_explained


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

    @pytest.mark.parametrize(("slow", "state"), [(3, "ok"), (5, "failed")])
    def test_a_limit_on_p99_spares_one_request_in_a_hundred(self, slow: int, state: str) -> None:
        samples = requests(slow=range(200, 200 + slow))
        assert cell(samples, "drain", within=["all p99 100ms"]).state == state

    def test_a_cell_without_failures_has_only_a_latency(self) -> None:
        limit = {"allowed": "no failed request", "limits": {"downtime": 0}}
        assert cell(requests(), "drain") == Cell(
            CART, "drain", "ok", 400, p99=0.01, recovery=0, **limit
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
            ("drain", TWO_SECONDS, ["all 1m", "all p99 1s"], "failed"),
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

    def test_an_outage_that_no_limit_judges_is_not_called_a_pass(self) -> None:
        samples = {CART: requests(range(100, 480))}
        evidence = evidence_of(samples, event(DRILL)).with_services(has_default_limits=False)
        (judged,) = evidence.judge(measured(samples), by_lane(samples)).table.cells
        assert judged.state == "no limit"
        assert cells.format_long(judged)[0] == "no limit: down 38.0 s"

    def test_a_few_failures_in_a_row_prove_no_outage_while_a_pod_is_left(self) -> None:
        samples, within = requests(range(200, 240)), ["all 2s"]
        judged = cell(samples, "node-failure", within=within)
        assert judged.state == "undecided"
        assert judged.doubt.endswith("may all have gone to dead pods by chance")
        assert cell(samples, event("node-failure", CRASH), within=within).state == "failed"
        assert cell(samples, "drain", within=within).state == "failed"

    def test_a_cell_that_no_fault_reached_does_not_pass(self) -> None:
        elsewhere = event("drain", replace(HIT, hit=()))
        run = judge(requests(), elsewhere)
        assert [judged.state for judged in run.table.cells] == ["not hit"]
        assert (run.verdict, run.requirements) == ("inconclusive", ())
        assert cell(requests(TWO_SECONDS), elsewhere).state == "failed"

    def test_a_row_that_was_spared_must_have_been_watched(self) -> None:
        elsewhere = event("drain", replace(HIT, hit=()))
        assert cell(requests(unsent=range(200, 250)), elsewhere).state == "undecided"

    def test_a_limit_on_a_row_that_is_missing_is_undecided(self) -> None:
        run = judge(requests(), event("drain"), within=["shop/db 1m"])
        assert [judged.state for judged in run.table.cells] == ["ok", "undecided"]
        why = "--within sets a limit for it, and it was not measured"
        assert sentences.headline(run) == f"INCONCLUSIVE: shop/db has no verdict for drain: {why}"
        assert judge(requests(), event("drain"), within=["rollout shop/db 1m"]).verdict == "passed"

    def test_an_event_that_was_not_played_has_no_figures(self) -> None:
        unplayed = PlayedEvent(kind_of("drain"), None)
        assert cell(requests(TWO_SECONDS), unplayed) == Cell(CART, "drain", "not played")

    def test_each_limit_is_a_requirement_that_names_its_event(self) -> None:
        run = judge(requests(), event("drain"), event("node-failure"), within=["drain all 1%"])
        assert [requirement.text for requirement in run.requirements] == [
            "shop/cart: at most 1 % of requests fail (drain)",
            "shop/cart: no outage longer than 5 s (node-failure)",
        ]
        first = run.requirements[0].rule
        assert (first["lane"], first["event"]) == ("own-shop-cart-80", "drain")


class TestExcuses:
    def test_waits_for_a_core_leave_timeouts_undecided(self) -> None:
        run = judge(TIMEOUTS, event("drain"), conditions=BUSY)
        assert (run.verdict, run.cause, run.table.cells[0].state) == (
            "inconclusive",
            "busy",
            "undecided",
        )
        assert sentences.describe_verdict(run).endswith("all cores: too busy for a verdict on this")
        assert run.overload == "nodes"
        assert cell(requests(), "drain", conditions=BUSY).state == "ok"

    @pytest.mark.parametrize(
        "conditions",
        [waiting(0.4), waiting(1, until=21), waiting(1, since=21), Conditions()],
        ids=["short waits", "only at first", "only later", "none"],
    )
    def test_each_timeout_needs_its_own_wait(self, conditions: Conditions) -> None:
        assert cell(TIMEOUTS, "drain", conditions=conditions).state == "failed"

    @pytest.mark.parametrize(
        ("idle", "stolen", "waits", "state"),
        [
            pytest.param(0, 0, (), "undecided", id="full cores, if the kernel tells no more"),
            pytest.param(3000, 0, (), "failed", id="there was CPU to spare"),
            pytest.param(0, 0, ((0, 0), (60, 6)), "failed", id="full cores that gave way"),
            pytest.param(3000, 6000, ((0, 0), (60, 6)), "undecided", id="the hypervisor"),
        ],
    )
    def test_who_took_the_cores(self, idle: int, stolen: int, waits: tuple, state: str) -> None:
        cpu = ((0, CpuTime(0, 0, 0)), (60, CpuTime(12000, idle, stolen)))
        assert cell(TIMEOUTS, "drain", conditions=Conditions(cpu=cpu, waits=waits)).state == state

    @pytest.mark.parametrize(("limit", "state"), [("250ms", "undecided"), ("150ms", "failed")])
    def test_a_wait_excuses_only_its_own_part_of_a_latency(self, limit: str, state: str) -> None:
        samples = requests(slow=range(300, 320))
        assert cell(samples, "drain", within=[f"all p99 {limit}"], conditions=BUSY).state == state

    @pytest.mark.parametrize(("down", "state"), [((19, 30), "failed"), ((30, 40), "undecided")])
    def test_a_busy_host_does_not_excuse_dead_nodes(self, down: tuple, state: str) -> None:
        conditions = replace(BUSY, nodes_down={CART: (down,)})
        assert cell(TIMEOUTS, "drain", conditions=conditions).state == state

    def test_a_busy_host_does_not_excuse_the_loss_of_all_pods(self) -> None:
        samples = requests(range(100, 300), failure="timeout")
        assert cell(samples, event("node-failure", CRASH), conditions=BUSY).state == "failed"

    def test_slow_nodes_excuse_every_missed_limit_and_later_requests(self) -> None:
        slow = Conditions(slowdown=4)
        run = judge(requests(TWO_SECONDS), event("drain"), conditions=slow)
        assert (run.cause, run.table.cells[0].state) == ("other", "undecided")
        late = requests(unsent=range(200, 250))
        assert cell(late, "drain").state == "undecided"
        assert cell(late, "drain", conditions=slow).state == "ok"

    def test_a_dead_probe_node_explains_missing_samples_but_no_failure(self) -> None:
        conditions = Conditions(unsampled={CART: "its node was down"})
        run = judge(requests(unsent=range(200, 250)), event("drain"), conditions=conditions)
        assert (run.cause, run.requirements[0].excuse) == ("other", "its node was down")
        assert cell(requests(TWO_SECONDS), "drain", conditions=conditions).state == "failed"

    def test_a_probe_that_has_ended_is_no_busy_host(self) -> None:
        assert judge(requests(unsent=range(200, 600)), event("drain")).cause == "other"

    @pytest.mark.parametrize(
        ("setback", "failure", "state"),
        [
            (EventFailure.STILL_FAILING, "timeout", "undecided"),
            (EventFailure.STILL_FAILING, "500", "failed"),
            (EventFailure.NOT_READY, "timeout", "undecided"),
            (EventFailure.NOT_STARTED, "timeout", "failed"),
            (EventFailure.BLOCKED, "timeout", "failed"),
        ],
    )
    def test_an_event_whose_time_ran_out(
        self, setback: EventFailure, failure: str, state: str
    ) -> None:
        stuck = event(DRILL, problem="stuck", failure_kind=setback, failing_rows=(CART,))
        samples = requests(range(400, 500), failure=failure)
        assert judge(samples, stuck, conditions=BUSY).table.cells[-1].state == state
        assert judge(samples, stuck).table.cells[-1].state == "failed"

    def test_a_pod_without_a_node_blames_nobody(self) -> None:
        run = judge(
            requests(), event("rollout", problem="stuck", failure_kind=EventFailure.NO_ROOM)
        )
        assert (run.verdict, run.cause) == ("inconclusive", "other")


class TestExplanations:
    def test_a_failed_cell_cites_the_findings_that_fit_its_event(self) -> None:
        judged = cell(requests(range(100, 300)), event("node-failure", CRASH))
        assert judged.rules == ("one-replica",)
        assert judged.notes == (
            "200 refused",
            "shop/cart: it has one pod (one-replica, a.yaml:1); "
            "fix: two replicas on different nodes",
            "with production's timers it would be down for about 6 minutes",
        )
        assert cell(requests(TWO_SECONDS), "rollout").rules == ("no-readiness", "abrupt-end")
        assert "no-budget" in cell(requests(TWO_SECONDS), "drain").rules

    def test_findings_are_cited_only_for_failed_requests_of_their_own_service(self) -> None:
        assert cell(requests(TWO_SECONDS), "drain", within=["all 5s"]).notes == ()
        assert cell(requests(), "drain", within=["all p99 5ms"]).notes == ()
        assert cell(TIMEOUTS, "drain", conditions=BUSY).rules
        database = judge({DB: requests(TWO_SECONDS)}, event("drain")).table.cells[0]
        assert (database.rules, database.causes) == ((), (causes.UNKNOWN_CAUSE,))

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
        assert len(cell(requests(failed), event("node-failure", CRASH)).notes) == 2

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
        assert run.table.cells[0].state == "failed"
        assert run.table.cells[0].causes == ("while shop/db is down, 50 of 50 requests fail",)
        first = run.requirements[0]
        assert first.text == "shop/cart: no outage longer than 1 s (while shop/db is down)"
        assert [requirement.ok for requirement in run.requirements] == [False, True]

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
        assert run.table.cells[0].causes == (needs if is_named else causes.UNKNOWN_CAUSE,)


class TestChecks:
    def test_a_blocked_drain_fails_and_cites_the_budget(self) -> None:
        budget = {**BUDGET, "spec": {**BUDGET["spec"], "maxUnavailable": 0}}
        application = manifests(deployment(1), SERVICE, budget)
        run = judge(
            requests(),
            event("drain", problem="blocked", failure_kind=EventFailure.BLOCKED),
            application=application,
        )
        served, ended = run.table.cells
        assert (run.verdict, served.state) == ("failed", "ok")
        assert (ended.service, ended.event, ended.state) == ("the event ends", "drain", "failed")
        problem, finding = ended.notes
        assert (problem, "(never-evicted, a.yaml:" in finding) == ("blocked", True)
        last = run.requirements[-1]
        assert (last.text, last.measured) == ("the event ends: it passes (drain)", "blocked")
        stuck = judge(requests(), event("rollout", problem="stuck"), application=application)
        assert stuck.table.cells[-1].notes == ("stuck",)

    def test_verify_has_a_cell_in_each_event_that_ran_it(self) -> None:
        events = [
            event("rollout", verify_problem=""),
            event("drain", verify_problem="data is lost"),
            event("node-failure"),
        ]
        run = judge(requests(), *events)
        found = [judged for judged in run.table.cells if judged.service == "--verify"]
        assert [(judged.event, judged.state, judged.missed, judged.notes) for judged in found] == [
            ("rollout", "ok", (), ()),
            ("drain", "failed", ("check",), ("data is lost",)),
        ]
        checks = [item for item in run.requirements if item.text.startswith("--verify")]
        assert [(item.ok, item.measured) for item in checks] == [
            (True, "yes"),
            (False, "data is lost"),
        ]
        assert run.verdict == "failed"
