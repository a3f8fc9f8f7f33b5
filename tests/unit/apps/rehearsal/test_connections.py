"""Clients that keep their connections, and requests that take seconds."""

import json
from dataclasses import replace

import pytest
from rehearsed import (
    CART,
    DB,
    PROBES,
    by_lane,
    cell,
    event,
    evidence_of,
    manifests,
    measured,
    requests,
)
from scripted_cluster import ScriptedCluster, application

from kubedrill.drill.judge.services import causes
from kubedrill.drill.judge.services.events import EventPart, Eviction
from kubedrill.drill.judge.services.record import PodLife, RowKind, TableRow
from kubedrill.drill.probes.in_pod import ProbePodTuning
from kubedrill.drill.results.run import Cell, Run, Sample
from kubedrill.drill.run.sampling import service_probes
from kubedrill.system.errors import InvalidSpec

EXPORT = "shop/web:80/export"
WITH_KEPT = (TableRow(CART, CART, PROBES[CART].probe_name, kept_lane=PROBES[DB].probe_name),)


def judge_both(new: list[Sample], kept: list[Sample], name: str = "rollout", **more: object) -> Run:
    """Judge the cart, whose kept connections borrow the lane of the database."""
    samples = {CART: new, DB: kept}
    record = evidence_of([CART], event(name), **more)
    return record.with_services(rows=WITH_KEPT).judge(measured(samples), by_lane(samples))


def test_a_reset_of_a_kept_connection_fails_a_rollout() -> None:
    run = judge_both(requests(), requests({200, 300}))
    (found,) = run.table.cells
    assert (run.verdict, found.state, found.failed, found.kept_failed) == ("failed", "failed", 2, 2)


def test_errors_that_go_on_only_over_kept_connections_are_of_the_stopping_pod() -> None:
    old = PodLife("shop/old", "a", (CART,), ((0, 15),), (15, 21), sleeps={"nginx": 5, "api": 0})
    pods = [old, PodLife("shop/new", "b", (CART,), ((15, 60),))]
    new, kept = (requests(range(151, end), failure="502") for end in (155, 200))
    (cause,) = judge_both(new, kept, pods=pods, application=manifests()).table.cells[0].causes
    assert "let the container api serve for as long as nginx may call it" in cause


def test_a_cell_counts_the_requests_of_both_kinds_of_connection() -> None:
    (found,) = judge_both(requests({200, 201, 202}), requests({200}, failure="cut-off")).table.cells
    assert (found.failed, found.requests, found.kept_failed, found.kept_requests) == (
        4,
        800,
        1,
        400,
    )
    assert found.notes[0] == "3 refused, 1 cut off"


def test_a_share_holds_for_each_kind_of_connection_alone() -> None:
    assert judge_both(requests(), requests(range(200, 206)), within=["all 1%"]).verdict == "failed"


@pytest.mark.parametrize(("name", "state"), [("node-failure", "ok"), ("drain", "failed")])
def test_after_a_crash_any_success_shows_a_living_pod(name: str, state: str) -> None:
    unlucky = requests(range(110, 180))
    assert judge_both(requests(), unlucky, name, within=["all 5s"]).table.cells[0].state == state


def judge_crash(new: set[int], kept: set[int]) -> Cell:
    """The node is NotReady at 15 s, and back at 22 s. Kept connections send half as often."""
    crash = EventPart("it dies", 10, (CART,), end=50, eviction=Eviction(17, 22, {CART: 0}, (), 15))
    samples = {CART: requests(new)[::2], DB: requests(kept)[::4]}
    record = evidence_of([CART], event("node-failure", crash))
    record = record.with_services(rows=WITH_KEPT, advice=())
    return record.judge(measured(samples), by_lane(samples)).table.cells[0]


def test_a_stall_after_the_recovery_fails_neither_kind_of_connection() -> None:
    """Kept connections alone are too few for a series before the stall."""
    failed = {*range(120, 160), *range(206, 216)}
    assert judge_crash(failed, failed).state == "ok"


def test_new_connections_do_not_recover_for_kept_ones() -> None:
    found = judge_crash({120}, set(range(120, 220, 8)))
    assert (found.state, found.missed) == ("failed", ("recovery",))
    assert causes.UNKNOWN_CAUSE in found.notes


def test_kept_connections_do_not_recover_for_new_ones() -> None:
    assert judge_crash({120, 150, 182, 214}, set()).state == "failed"


def slow_cell(failed: int, name: str = "rollout", **more: object) -> Cell:
    """Requests of 4 s begin each second, and the event lasts from 10 s to 50 s."""
    samples = [Sample(start, start + 4, "ok") for start in range(56)]
    samples[failed] = Sample(failed, failed + 3, "unknown")
    return cell(samples, event(name), kind=RowKind.SLOW, **more)


@pytest.mark.parametrize(("start", "state"), [(2, "ok"), (8, "failed"), (49, "failed"), (52, "ok")])
def test_a_slow_request_counts_if_it_is_open_during_the_event(start: int, state: str) -> None:
    assert slow_cell(start).state == state


def test_a_percentage_excuses_slow_requests() -> None:
    assert slow_cell(20, within=[f"{CART} 5%"]).state == "ok"
    assert slow_cell(20, within=[f"{CART} 1%"]).state == "failed"


def test_a_crash_may_cut_off_slow_requests() -> None:
    assert slow_cell(20, "node-failure").state == "not measured"


def test_a_slow_row_that_no_fault_reached_does_not_pass() -> None:
    samples = [Sample(start, start + 4, "ok") for start in range(56)]
    elsewhere = event("drain", EventPart("it happens", 10, (DB,), end=50))
    assert cell(samples, elsewhere, kind=RowKind.SLOW).state == "not hit"


def test_a_slow_request_has_a_row_beside_that_of_its_service(cluster: ScriptedCluster) -> None:
    result = cluster.rehearse(*application("web", 2), slow=(EXPORT,), event=("rollout", "drain"))
    rows = [(row.name, row.request, bool(row.kept_lane)) for row in result.record.services.rows]
    assert rows == [("shop/web", "GET /", True), ("shop/web:slow", "slow GET /...", False)]
    assert result.run.verdict == "passed"


@pytest.mark.parametrize(
    ("settings", "reason"),
    [
        ({"slow": ("shop/web:80",)}, "--slow takes an HTTP request"),
        ({"slow": ("shop/wbe:80/export",)}, "no Service shop/wbe"),
        ({"slow": (EXPORT,) * 6}, "up to 5 slow requests"),
        ({"slow": (EXPORT,), "within": ("shop/web:slow 5s",)}, "no limit in time"),
    ],
)
def test_mistakes(cluster: ScriptedCluster, settings: dict[str, object], reason: str) -> None:
    with pytest.raises(InvalidSpec, match=reason):
        cluster.rehearse(*application("web", 2), **settings)


@pytest.mark.parametrize(("evicted", "state"), [(20, "undecided"), (16, "failed")])
def test_a_few_failures_before_the_eviction_prove_no_outage(evicted: int, state: str) -> None:
    """Five requests a second, of which those from 11 s to 18 s fail."""
    samples = requests(range(110, 180))[::2]
    crash = EventPart("it dies", 10, (CART,), end=50, eviction=Eviction(evicted, 40, {CART: 0}))
    record = evidence_of([CART], event("node-failure", crash))
    run = measured({CART: samples})
    run = replace(run, lanes=(replace(run.lanes[0], interval=0.2),))
    assert record.judge(run, by_lane({CART: samples})).table.cells[0].state == state


def test_the_probe_pod_gets_the_addresses_of_services(cluster: ScriptedCluster) -> None:
    items = [*application("web", 2), *application("peers", 2)]
    items[1]["spec"]["clusterIP"] = "10.0.0.7"
    items[3]["spec"]["clusterIP"] = "None"
    cluster.rehearse(*items, event=("rollout",))
    assert cluster.monitor.pod_tuning == ProbePodTuning(500, {"web.shop": "10.0.0.7"})


def test_no_service_fails_for_rows_that_only_connect(cluster: ScriptedCluster) -> None:
    services = ("shop/db:80", "shop/cache:80")
    items = [*application("db", 1), *application("cache", 1)]
    run = cluster.rehearse(*items, service=services, event=("dependency",)).run
    assert [found.state for found in run.table.cells] == ["not measured"] * 2
    assert cluster.did == []


@pytest.mark.parametrize("port", [{"port": 80}, {"port": 80, "name": "http"}])
def test_one_probe_holds_a_request_on_stopping_pods(
    cluster: ScriptedCluster, port: dict[str, object]
) -> None:
    workload, service = application("web", 2)
    service["spec"]["ports"] = [port]
    cluster.rehearse(workload, service, service=("shop/web:80/cart",), event=("rollout",))
    new, kept = service_probes.pod_probes("", cluster.monitor.own_services, 0.1)[-2:]
    assert (new.reads_endpoints, kept.reads_endpoints) == (False, True)
    assert json.loads(cluster.monitor.own_services[-1].question())["endpoints"] == {
        "path": "/apis/discovery.k8s.io/v1/namespaces/shop/endpointslices"
        "?labelSelector=kubernetes.io/service-name%3Dweb",
        "port": port.get("name", ""),
    }
