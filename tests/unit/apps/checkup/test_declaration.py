"""A rule is declared in one place, and a wrong declaration fails at import."""

from typing import Any

import pytest
from shop_objects import DISK, SERVICE, deployment, findings, inventory, pods

from kubedrill.apps.checkup.declaration import Problem, index_by_name, rule
from kubedrill.apps.checkup.rules import RULES
from kubedrill.drill.results.disruption import Disruption

DECLARED = {
    "name": "no-limits",
    "rank": 15,
    "severity": "warning",
    "about": "There are no limits",
    "fix": "a limit",
    "explains": {Disruption.DRAIN},
    "provable": Disruption.ROLLOUT,
}


@pytest.mark.parametrize("omitted", DECLARED)
def test_nothing_may_be_omitted(omitted: str) -> None:
    arguments = {key: value for key, value in DECLARED.items() if key != omitted}
    with pytest.raises(TypeError, match=omitted):
        rule(**arguments)


@pytest.mark.parametrize(
    ("argument", "value"),
    [
        ("name", "no:limits"),
        ("name", "No-limits"),
        ("severity", "fatal"),
        ("about", ""),
        ("explains", {"drain"}),
        ("provable", Disruption.ZONE_LOSS),
    ],
)
def test_a_wrong_value_is_refused(argument: str, value: Any) -> None:
    with pytest.raises(ValueError, match=f"{argument} must"):
        rule(**{**DECLARED, argument: value})


def test_two_rules_may_not_share_a_name() -> None:
    twin = rule(**{**DECLARED, "name": "one-node"})(lambda _: ())
    with pytest.raises(ValueError, match="two rules have the name 'one-node'"):
        index_by_name([*RULES.values(), twin])


def test_the_rank_gives_a_rule_its_place() -> None:
    added = rule(**DECLARED)(lambda _: ())
    rules = index_by_name([added, RULES["not-ready"], RULES["no-endpoints"], added])
    assert list(rules) == ["no-endpoints", "no-limits", "not-ready"]


def test_a_finding_has_all_that_its_rule_declares() -> None:
    problem = Problem(SERVICE, "it has no limits", "it may starve")
    (finding,) = rule(**DECLARED)(lambda _: [problem]).list_findings(inventory())
    assert (finding.rule, finding.workload) == ("no-limits", "shop/cart")
    assert (finding.severity, finding.fix) == ("warning", "a limit")
    assert finding.provable is Disruption.ROLLOUT
    assert [kind for kind in Disruption if finding.explains(kind)] == [Disruption.DRAIN]


@pytest.mark.parametrize(
    ("disruption", "causes"),
    [
        (Disruption.ROLLOUT, "one-replica no-readiness abrupt-end all-at-once shared-volume"),
        (Disruption.DRAIN, "one-replica no-readiness abrupt-end no-budget one-node"),
        (Disruption.BLOCKED_DRAIN, "never-evicted two-budgets"),
        (Disruption.NODE_LOSS, "one-replica one-node"),
        (Disruption.ZONE_LOSS, "one-replica one-node one-zone"),
        (Disruption.OTHER, "one-replica no-readiness abrupt-end"),
    ],
)
def test_rules_explain_the_disruptions_that_they_cause(disruption: Disruption, causes: str) -> None:
    explaining = {name for name, declared in RULES.items() if disruption in declared.explains}
    assert explaining >= set(causes.split())


def test_a_single_pod_explains_a_rollout_only_if_it_must_stay_single() -> None:
    stateless = findings(deployment(1), SERVICE, *pods("a"))["one-replica"]
    assert not stateless.explains(Disruption.ROLLOUT)
    assert stateless.explains(Disruption.DRAIN)
    stateful = findings(deployment(1, volumes=DISK), SERVICE, *pods("a"))["one-replica"]
    assert stateful.explains(Disruption.ROLLOUT)
