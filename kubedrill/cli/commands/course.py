"""The task `course`: lessons to read, and labs in which a learner repairs a cluster."""

from __future__ import annotations

import difflib
import itertools
import random
import time
from dataclasses import replace

from kubedrill import course as lessons
from kubedrill import live_line
from kubedrill.cli.commands.operations import alone, require_healed
from kubedrill.clusters import cluster, up
from kubedrill.clusters.cluster import Cluster, Platform
from kubedrill.console import Console
from kubedrill.errors import InvalidSpec, KubedrillError
from kubedrill.program_name import DEFAULT_CLUSTER
from kubedrill.repairs import by_hand, catalogue, pages, practice
from kubedrill.repairs.catalogue import Question, Repair
from kubedrill.repairs.practice import Practice
from kubedrill.wait import CheckResult


def course(console: Console, name: str | None, language: str, cluster_name: str = DEFAULT_CLUSTER) -> None:
    """Print the lists of lessons and labs, or one of them, with its commands for a cluster.

    Raises:
        InvalidSpec: there is no such lesson or lab, or the course is not available in that language.
    """
    spoken = lessons.language(language)
    labs = {one.name: one for one in catalogue.repairs()}
    if name in labs:
        lines = pages.report(labs[name], "", spoken)
    elif name:
        if name not in (known := [*(one.name for one in lessons.lessons()), *labs]):
            raise InvalidSpec(
                f"there is no lesson or lab '{name}'{_nearest(name, known)}", todo=["see all: invoke course"]
            )
        lines = lessons.lesson_page(lessons.for_cluster(lessons.lesson(name), cluster_name), spoken)
    else:
        solved = pages.contents(list(labs.values()), practice.solved(), spoken)
        lines = itertools.chain(lessons.contents(lessons.lessons(), spoken), solved)
    for line in lines:
        console.line(line)


def _nearest(name: str, known: list[str]) -> str:
    return "".join(f"; did you mean '{one}'?" for one in difflib.get_close_matches(name, known, n=1, cutoff=0.5))


def require_one(*flags: bool) -> None:
    """Raise if a command line asks for several steps of a lab at once."""
    if sum(flags) > 1:
        raise InvalidSpec("give only one of --break, --hint, --check, --solution and --undo")


def begin(console: Console, name: str, lab: str | None, language: str) -> None:
    """Break a cluster for a lab. Without a name, choose one that fits the cluster and is not solved yet."""
    spoken = lessons.language(language)
    wanted = catalogue.find(lab) if lab else None
    place = cluster.lab(console)
    place.provider.check()
    if name not in place.provider.clusters():
        first = wanted or catalogue.repairs()[0]
        up.up(place, practice.spec_of(first, name), console)
    with alone(console, name) as (_, there):
        require_healed(name)
        repair = wanted or _choose(there)
        if against := practice.misfits(repair, there):
            raise KubedrillError(
                f"{name} cannot be used for the lab {repair.name}: {against[0]}",
                evidence=against[1:],
                todo=[f"use a cluster of its own: invoke course --break {repair.name} --name repair"],
            )
        with live_line.running(f"the symptom of {repair.name} in {name}"):
            practice.begin(there, repair)
        console.say(f"{name} is broken")
    for line in pages.report(repair, name, spoken):
        console.line(pages.for_cluster(line, name))


def hint(console: Console, name: str, language: str) -> None:
    """Print the next hint of a cluster's lab."""
    spoken = lessons.language(language)
    repair, now = _current(name)
    asked = min(now.hints + 1, len(repair.hints) + 1)
    console.line(pages.for_cluster(pages.hint(repair, asked, name, spoken), name))
    practice.note(name, replace(now, hints=min(asked, len(repair.hints))))


def check(console: Console, name: str, language: str) -> int:
    """Say whether the cluster works, after a lab or `up --bare`; return 0 if it does, else 1."""
    spoken = lessons.language(language)
    with alone(console, name) as (place, there):
        if there.installing:
            return _check_installation(console, place, there, spoken)
        repair, now = _current(name)
        with live_line.running("the checks of the lab"):
            found = practice.check(there, repair)
        console.table(("", "", ""), list(pages.answers(found, name, spoken)))
        if not all(good for _, (good, _) in found):
            console.line(pages.unsolved(spoken))
            return 1
        done = now if now.solved else replace(now, solved=time.time())
        gaps = practice.outages(there, repair, done)
        practice.note(name, done)
        practice.record(done)
    for line in pages.end(repair, done.solved - done.since, done.hints, gaps, spoken):
        console.line(pages.for_cluster(line, name))
    return 0


def _check_installation(console: Console, place: Platform, there: Cluster, spoken: str) -> int:
    require_healed(there.spec.name)

    def tell(question: Question, found: CheckResult) -> None:
        for verdict, asked, seen in pages.answers([(question, found)], there.spec.name, spoken):
            console.line(f"{verdict:<4}  {asked}  ({seen})")

    works = by_hand.check(there, tell)
    if works:
        by_hand.take_in(place, there, console)
    console.line(pages.installed(there.spec.name, spoken) if works else pages.unfinished(spoken))
    return 0 if works else 1


def solution(console: Console, name: str, lab: str | None, language: str) -> None:
    """Print the solution of a lab: the given one, or that of the cluster."""
    repair = catalogue.find(lab) if lab else _current(name)[0]
    for line in pages.solution(repair, name, lessons.language(language)):
        console.line(line)


def undo(console: Console, name: str) -> None:
    """Put a cluster back as it was before its lab."""
    _current(name)
    with alone(console, name) as (_, there), console.step(f"the lab in {name} is undone"):
        practice.undo(there, lambda _: None)


def _current(name: str) -> tuple[Repair, Practice]:
    now = practice.current(name)
    if now is None:
        raise KubedrillError(f"no lab is open in {name}", todo=[f"begin one: invoke course --break --name {name}"])
    return catalogue.find(now.lab), now


def _choose(there: Cluster) -> Repair:
    fitting = [one for one in catalogue.repairs() if not practice.misfits(one, there)]
    done = practice.solved()
    new = [one for one in fitting if one.name not in done]
    if not fitting:
        raise KubedrillError(f"no lab fits {there.spec.name}", todo=["see all of them: invoke course"])
    easiest = [one for one in new if one.level == new[0].level] if new else fitting
    return random.choice(easiest)
