"""A cause must explain how requests failed, and when."""

from dataclasses import replace

import pytest
from rehearsed import CART, HIT, cell, event, manifests, requests
from shop_objects import BARE, deployment

from kubedrill.apps.checkup.rules import RULES
from kubedrill.drill.judge import failures
from kubedrill.drill.judge.services import causes
from kubedrill.drill.judge.services.record import ContainerEnd, PodLife, RowKind
from kubedrill.drill.results.disruption import Disruption

# The new pod is ready after 15 s. The old one is deleted then, and gets SIGTERM 10 s later.
OLD = PodLife("shop/old", "worker-1", (CART,), ((0, 15),), (15, 28), sleeps={"": 10})
NEW = PodLife("shop/new", "worker-2", (CART,), ((15, 60),))
LATE = replace(NEW, ready=((40, 60),))


def test_each_rule_that_explains_lost_requests_says_which() -> None:
    rules = {name for name, rule in RULES.items() if rule.explains - {Disruption.BLOCKED_DRAIN}}
    assert rules == set(causes.EXPLAINS)


@pytest.mark.parametrize(
    ("failed", "failure", "new", "rules"),
    [
        (range(150, 180), "refused", NEW, ("no-readiness",)),
        (range(150, 180), "503", NEW, ("no-readiness",)),
        (range(250, 255), "refused", NEW, ("abrupt-end",)),
        (range(320, 400), "refused", LATE, ("one-replica", "no-budget")),
        (range(401, 405), "refused", LATE, ("one-replica", "no-budget", "no-readiness")),
        (range(150, 180), "404", NEW, ()),
        (range(250, 255), "cut-off", NEW, ()),
        (range(400, 410), "refused", NEW, ()),
    ],
)
def test_only_findings_that_fit_are_cited(
    failed: range, failure: str, new: PodLife, rules: tuple[str, ...]
) -> None:
    assert cell(requests(failed, failure=failure), "drain", pods=[OLD, new]).rules == rules


@pytest.mark.parametrize(
    ("failed", "failure", "new", "words"),
    [
        (range(150, 180), "refused", NEW, "a new pod was ready before it could serve"),
        (range(250, 255), "503", NEW, "a stopping pod still got requests"),
        (range(250, 255), "cut-off", NEW, "a stopping pod did not finish the work"),
        (range(320, 400), "timeout", LATE, "none of its pods was ready"),
        (range(150, 180), "404", NEW, "no cause is known"),
        (range(400, 410), "cut-off", NEW, "no cause is known"),
    ],
)
def test_without_a_finding_the_timing_may_tell(
    failed: range, failure: str, new: PodLife, words: str
) -> None:
    samples = requests(failed, failure=failure)
    (cause,) = cell(samples, "drain", pods=[OLD, new], application=manifests()).causes
    assert cause.startswith(words)


def test_timing_that_leaves_two_explanations_gives_none() -> None:
    pods = [replace(OLD, sleeps={}), NEW]
    found = cell(requests(range(150, 155)), "drain", pods=pods, application=manifests())
    assert found.causes == (causes.UNKNOWN_CAUSE,)


@pytest.mark.parametrize(
    ("failed", "failure", "is_cause"),
    [(270, "cut-off", True), (270, "404", False), (400, "cut-off", False)],
)
def test_a_killed_container_explains_requests_that_ended_with_it(
    failed: int, failure: str, is_cause: bool
) -> None:
    killed = replace(OLD, ends=(ContainerEnd(28, "main", "killed", 137),))
    found = cell(requests([failed], failure=failure), "drain", pods=[killed, NEW])
    assert ("was killed" in found.causes[0], bool(found.warnings)) == (is_cause, not is_cause)


@pytest.mark.parametrize(
    ("failure", "words"), [("404", "the new pods reject"), ("500", "it logged")]
)
def test_a_log_explains_only_errors_of_the_server(failure: str, words: str) -> None:
    release = event("release", replace(HIT, evidence={CART: "it logged an error"}))
    (cause,) = cell(requests(range(400, 600), failure=failure), release, pods=[OLD, NEW]).causes
    assert cause.startswith(words)


def test_each_container_has_its_own_sigterm() -> None:
    pods = [replace(OLD, sleeps={"nginx": 5, "api": 10}), NEW]
    samples = requests([200, 260], failure="cut-off")
    (cause,) = cell(samples, "drain", pods=pods, application=manifests()).causes
    assert "let the container nginx complete" in cause


def test_a_slow_start_is_not_blamed_on_a_pod_that_stops_meanwhile() -> None:
    samples = requests([190, 220, 255], failure="502")
    (cause,) = cell(samples, "drain", pods=[OLD, NEW], application=manifests()).causes
    assert cause.startswith("a new pod was ready before")


@pytest.mark.parametrize(
    ("failure", "new", "rules"),
    [
        (failures.OPERATION, NEW, ("no-readiness",)),
        (failures.TIMEOUT, NEW, ("no-readiness",)),
        (failures.OPERATION, LATE, ("all-at-once",)),
    ],
)
def test_a_worker_gets_the_findings_that_its_client_supports(
    failure: str, new: PodLife, rules: tuple[str, ...]
) -> None:
    worker = deployment(2, containers=[BARE])
    worker["spec"]["strategy"] = {"type": "Recreate"}
    samples = [
        replace(sample, end=sample.start + 0.1)
        for sample in requests(range(160, 200), failure=failure)
    ]
    pods = [replace(OLD, sleeps={}), new]
    found = cell(samples, "rollout", pods=pods, application=manifests(worker), kind=RowKind.CLIENT)
    assert found.rules == rules
    assert ("did not finish" in str(found.causes)) == (failure == failures.TIMEOUT)


@pytest.mark.parametrize("has_probe", [False, True])
def test_of_two_causes_of_lost_work_that_of_the_manifest_comes_first(has_probe: bool) -> None:
    probe = {"readinessProbe": {"exec": {"command": ["true"]}}} if has_probe else {}
    worker = manifests(deployment(2, containers=[{**BARE, **probe}]))
    samples = requests([155], failure=failures.OPERATION)
    pods = [replace(OLD, sleeps={}), NEW]
    first, *others = cell(
        samples, "rollout", pods=pods, application=worker, kind=RowKind.CLIENT
    ).causes
    if has_probe:
        assert (first.endswith("do not tell which"), others) == (True, [])
    else:
        assert "it has no readiness probe" in first
        assert "fix: a readiness probe" in first
        assert [cause[:37] for cause in others] == ["or else a stopping pod did not finish"]
