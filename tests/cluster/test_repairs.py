"""Every lab of the course: broken, wrongly repaired, repaired, and put back."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator

import pytest

from kubedrill.clusters import down, status, up
from kubedrill.clusters.cluster import Cluster, Platform
from kubedrill.console import Console
from kubedrill.faults.journal import Journal
from kubedrill.repairs import catalogue, practice
from kubedrill.repairs.catalogue import Repair
from kubedrill.wait import until

pytestmark = [pytest.mark.engine, pytest.mark.cluster, pytest.mark.slow]
SPEC = {"controlPlanes": 1, "workers": 2}
REPAIRS = catalogue.repairs()
# Seconds until a right repair shows. After an outage of the API, each kubelet and the scheduler back off twice for up
# to 60 s: once until their watch connects, and once more until they list again. Containers may back off, too.
REPAIRED = 240


@pytest.fixture(autouse=True)
def nothing_left(lab: Cluster) -> Iterator[None]:
    """A test that fails leaves the cluster to the next one as it was."""
    yield
    if not Journal.of(lab.spec.name).is_empty():
        practice.undo(lab, lambda _: None)


def wrong(lab: Cluster, repair: Repair) -> list[str]:
    """What is not as the lab wants it."""
    return [f"{question.says['en']}: {seen}" for question, (good, seen) in practice.check(lab, repair) if not good]


def repaired(lab: Cluster, repair: Repair, commands: tuple[str, ...]) -> None:
    for line in commands:
        practice.typed(lab, line)
    until(lambda: wrong(lab, repair), lambda left: (not left, "; ".join(left)), within=REPAIRED, what="the repair")


def as_before(lab: Cluster, repair: Repair) -> None:
    practice.undo(lab, lambda _: None)
    assert Journal.of(lab.spec.name).is_empty()
    assert practice.current(lab.spec.name) is None
    until(
        lambda: (status.cluster_status(lab), practice.misfits(repair, lab)),
        lambda found: (found[0].healthy and not found[1], f"{found[0].summary}; {found[1]}"),
        within=90,
        what="a healthy cluster",
    )


@contextlib.contextmanager
def in_its_own(place: Platform, repair: Repair, console: Console) -> Iterator[Cluster]:
    """A cluster as the lab needs it."""
    name = f"lab-{os.getpid()}"
    try:
        yield up.up(place, practice.spec_of(repair, name), console)
    finally:
        down.down(place.provider, name, console)


@pytest.mark.parametrize("repair", REPAIRS, ids=[one.name for one in REPAIRS])
def test_a_lab(lab: Cluster, place: Platform, console: Console, repair: Repair) -> None:
    if practice.needs_another(repair, lab.spec):
        with in_its_own(place, repair, console) as own:
            all_of_it(own, repair)
    else:
        all_of_it(lab, repair)


def all_of_it(lab: Cluster, repair: Repair) -> None:
    begun = practice.begin(lab, repair)
    assert practice.current(lab.spec.name) == begun
    assert wrong(lab, repair)
    for line in repair.wrong:
        practice.typed(lab, line)
    assert wrong(lab, repair), "the wrong repair was accepted"
    repaired(lab, repair, tuple(repair.solution))
    gaps = practice.outages(lab, repair, begun)
    assert gaps is not None
    # On busy cores single requests are late.
    assert repair.hurts or sum(gap.shortest for gap in gaps) < 3, "the shop's customers felt the repair"
    as_before(lab, repair)


@pytest.mark.parametrize("repair", [one for one in REPAIRS if one.other], ids=lambda one: one.name)
def test_another_right_repair(lab: Cluster, repair: Repair) -> None:
    practice.begin(lab, repair)
    repaired(lab, repair, tuple(repair.other))
    as_before(lab, repair)
