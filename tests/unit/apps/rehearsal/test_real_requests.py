"""What a result says about the depth and the cost of its requests."""

import pytest
from rehearsed import CART, by_lane, event, evidence_of, judge, measured, requests, waiting

from kubedrill.drill.judge.services.record import RowKind, UserLimits


@pytest.mark.parametrize(
    ("kind", "failed", "wanted"),
    [
        (RowKind.REQUEST, [], "passed"),
        (RowKind.CLIENT, [], "passed"),
        (RowKind.HEALTH, [], "inconclusive"),
        (RowKind.CONNECTION, [], "inconclusive"),
        (RowKind.PODS, [], "inconclusive"),
        (RowKind.HEALTH, [200], "failed"),
    ],
)
def test_a_team_can_demand_real_requests(kind: RowKind, failed: list[int], wanted: str) -> None:
    samples = {CART: requests(failed)}
    evidence = evidence_of(samples, event("rollout"), kind=kind)
    evidence = evidence.with_services(limits=UserLimits(real_requests=True))
    assert evidence.judge(measured(samples), by_lane(samples)).verdict == wanted


@pytest.mark.parametrize("share", [0, 0.9])
def test_a_slow_handler_alone_is_no_overload(share: float) -> None:
    run = judge(requests(slow=range(600)), event("rollout"), conditions=waiting(share))
    assert ("overload" in str(run.notes)) == bool(share)
