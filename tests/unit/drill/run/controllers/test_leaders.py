"""Who has taken over from a frozen leader, and whether the old one has stood down."""

from dataclasses import replace

import pytest
from controller_lab import FIRST, SECOND, ControllerLab, watch

from kubedrill.api import Leader, Leaders, Reaction
from kubedrill.drill.judge.findings import controllers
from kubedrill.drill.results.run import Requirement
from kubedrill.drill.run.controllers.api_requests import ApiRequest
from kubedrill.drill.run.controllers.controller_check import ControllerCheck
from kubedrill.drill.run.controllers.old_leader import LEASES, OldLeader
from kubedrill.drill.run.controllers.reactions import ReactionTimer
from kubedrill.drill.run.controllers.workloads import ContainerRun

LEADER = Leader("shop/mirror", FIRST, "mirror-1", 15, (SECOND,))
WARM = [watch(FIRST, 1), watch(SECOND, 1)]


def write(
    pod: str, start: float, resource: str = "secrets", name: str = "mirror", status: int = 200
) -> ApiRequest:
    return watch(
        pod,
        start,
        start,
        verb="update",
        resource=resource,
        namespace="shop",
        name=name,
        status=status,
    )


def finish(fake: ControllerLab, reaction: Reaction) -> Requirement:
    timer = ReactionTimer(fake, reaction)
    fake.poll(timer.poll, lambda _: (timer.is_over, ""), within=999, every=1)
    return controllers.as_requirement(timer.read())


def take_over(fake: ControllerLab) -> Leaders:
    leaders = Leaders(fake, ControllerCheck(fake))
    fake.holder = "mirror-2"
    assert finish(fake, leaders.expect_takeover(LEADER)).ok
    return leaders


@pytest.mark.parametrize("holder", ["mirror-1", ""])
def test_neither_the_frozen_holder_nor_nobody_is_a_successor(
    fake: ControllerLab, holder: str
) -> None:
    fake.holder = holder
    fake.requests += [
        write(FIRST, 99, LEASES),
        write(FIRST, 110, LEASES, status=409),
        write(FIRST, 110, LEASES, "b"),
    ]
    leaders = Leaders(fake, ControllerCheck(fake))
    assert finish(fake, leaders.expect_takeover(LEADER)).state == "not met"
    assert finish(fake, leaders.expect_standing_down(LEADER)).measured.endswith(
        "nobody took its Lease"
    )


def test_a_single_pod_may_take_its_own_lease_again(fake: ControllerLab) -> None:
    fake.requests.append(write(FIRST, 140, LEASES))
    leaders, single = Leaders(fake, ControllerCheck(fake)), replace(LEADER, standbys=())
    assert finish(fake, leaders.expect_takeover(single)).measured.endswith(
        "took 40 s (allowed: 185 s)"
    )
    assert finish(fake, leaders.expect_standing_down(single)).ok


@pytest.mark.parametrize(
    ("exited", "state"), [(1, "not met"), (2, "met")], ids=["a sidecar", "all containers"]
)
def test_an_exit_counts_only_if_nothing_is_left(
    fake: ControllerLab, exited: int, state: str
) -> None:
    fake.containers = [ContainerRun(FIRST, name, 0, 0, True) for name in ("sidecar", "main")]
    fake.requests.append(write(FIRST, 130))
    leaders = take_over(fake)
    fake.containers[:exited] = [run._replace(attempt=1) for run in fake.containers[:exited]]
    assert finish(fake, leaders.expect_standing_down(LEADER)).state == state


@pytest.mark.parametrize(
    ("writers", "state"), [([], "undecided"), ([SECOND], "met"), ([FIRST, SECOND], "not met")]
)
def test_a_reaction_gives_both_leaders_work(
    fake: ControllerLab, writers: list[str], state: str
) -> None:
    def change(_: str) -> None:
        fake.requests += [write(pod, fake.time + 1) for pod in writers]

    fake.requests += WARM
    leaders = take_over(fake)
    fake.controllers.reactions = [Reaction("mine", change, lambda _: (True, ""))]
    assert finish(fake, leaders.expect_standing_down(LEADER)).state == state


def test_an_old_leader_must_not_take_the_lease_back(fake: ControllerLab) -> None:
    leaders = take_over(fake)
    fake.holder = "mirror-1"
    assert (
        "it has taken the Lease back" in finish(fake, leaders.expect_standing_down(LEADER)).measured
    )


@pytest.mark.parametrize(
    ("requests", "after", "goes_on"),
    [
        pytest.param(WARM, None, False, id="no work"),
        pytest.param([write(FIRST, 128), write(SECOND, 140)], 8, False, id="it ends its work"),
        pytest.param([write(SECOND, 130)], None, False, id="work only before the deadline"),
        pytest.param([write(FIRST, 140, status=409)], None, True, id="a conflict"),
        pytest.param([write(FIRST, 140, "events"), write(SECOND, 140)], 0, False, id="an event"),
        pytest.param([write(SECOND, 140, LEASES)], None, False, id="a renewal is no work"),
        pytest.param(
            [write(SECOND, 9), write(SECOND, 140), write(FIRST, 140, name="own")],
            None,
            False,
            id="heartbeats",
        ),
        pytest.param(
            [write(SECOND, 9), write(SECOND, 140), write(FIRST, 140)],
            None,
            True,
            id="all pods work",
        ),
        pytest.param(
            [watch(FIRST, 1, 125), watch(SECOND, 118)], 0, False, id="it closes its watches"
        ),
        pytest.param([watch(FIRST, 1, 125), watch(FIRST, 126)], None, False, id="it renews them"),
        pytest.param(
            [watch(FIRST, 1, 125), watch(SECOND, 1)], None, False, id="no watch of a leader"
        ),
    ],
)
def test_what_the_log_proves(
    requests: list[ApiRequest], after: float | None, goes_on: bool
) -> None:
    old = OldLeader(FIRST, [SECOND], frozen=100, woke=120, deadline=135)
    assert old.judge(requests) == (after, "update secrets shop/mirror" if goes_on else "")
