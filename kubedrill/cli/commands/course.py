"""The task `course`: lessons to read, and labs in which a learner repairs a cluster."""

from __future__ import annotations

import contextlib
import difflib
import random
import time
from collections.abc import Callable, Iterator
from dataclasses import replace

from kubedrill.cli.commands.operations import alone, require_healed
from kubedrill.clusters import cluster, up
from kubedrill.clusters.cluster import Cluster, Platform
from kubedrill.config.spec import ClusterSpec
from kubedrill.course import by_hand, catalogue, curriculum, exam, overview, pages, practice, syllabus
from kubedrill.course.catalogue import Question, Repair
from kubedrill.course.practice import Practice
from kubedrill.errors import InvalidSpec, KubedrillError
from kubedrill.system import live_line
from kubedrill.system.wait import CheckResult, until
from kubedrill.terminal.console import Console
from kubedrill.terminal.program_name import DEFAULT_CLUSTER

# Seconds. After an outage of the API, kubelets and the scheduler back off for two minutes.
_RECOVERS = 180


def course(console: Console, name: str | None, language: str, cluster_name: str = DEFAULT_CLUSTER) -> None:
    """Print the course's first page, a domain, the list of lessons, a lab, or a lesson with its commands for a cluster.

    Raises:
        InvalidSpec: nothing has that name, or the course is not available in that language.
    """
    spoken, all_lessons = syllabus.language(language), syllabus.lessons()
    labs = {one.name: one for one in catalogue.repairs()}
    known = [*(one.name for one in all_lessons), *labs, *curriculum.domains(), overview.LESSONS]
    if not name:
        lines = overview.first_page([*labs.values()], all_lessons, practice.solved(), spoken)
    elif name not in known:
        raise InvalidSpec(f"there is no lesson or lab '{name}'{_nearest(name, known)}", todo=["see all: invoke course"])
    elif name in labs:
        now = practice.current(cluster_name)
        is_open = now is not None and now.lab == name and now.since
        told = pages.report(labs[name], cluster_name if is_open else "", spoken)
        lines = (pages.for_cluster(line, cluster_name) for line in told)
    elif name in curriculum.domains():
        lines = overview.domain_page(name, [*labs.values()], practice.solved(), spoken)
    elif name == overview.LESSONS:
        lines = syllabus.contents(all_lessons, spoken)
    else:
        page = syllabus.lesson_page(syllabus.for_cluster(syllabus.lesson(name), cluster_name), spoken)
        lines = (line if "--name" in line else pages.for_cluster(line, cluster_name) for line in page)
    for line in lines:
        console.line(line)


def _nearest(name: str, known: list[str]) -> str:
    return "".join(f"; did you mean '{one}'?" for one in difflib.get_close_matches(name, known, n=1, cutoff=0.5))


def require_one(*flags: bool) -> None:
    """Raise if a command line asks for several steps of a lab at once."""
    if sum(flags) > 1:
        raise InvalidSpec("give only one of --break, --hint, --check, --solution, --undo and --exam")


def begin(console: Console, name: str, lab: str | None, language: str) -> None:
    """Undo the last lab, and break the cluster for another. Without a name, choose one that is not solved yet."""
    spoken = syllabus.language(language)
    tasks = {one.name: one.labs[0] for one in syllabus.lessons() if one.labs}
    if lab in curriculum.domains():
        raise InvalidSpec(f"{lab} is a domain, not a lab", todo=[f"see its labs: invoke course {lab}"])
    wanted = catalogue.find(tasks.get(lab, lab)) if lab else None

    def choose(spec: ClusterSpec) -> Repair:
        return wanted or _choose(spec)

    with cleared(console, name, wanted or catalogue.repairs()[0], choose) as (there, repair):
        practice.begin(there, repair, console)
    console.line()
    for line in pages.report(repair, name, spoken):
        console.line(pages.for_cluster(line, name))


@contextlib.contextmanager
def cleared(
    console: Console, name: str, first: Repair, choose: Callable[[ClusterSpec], Repair], flags: str = ""
) -> Iterator[tuple[Cluster, Repair]]:
    """Lock a cluster, and undo its lab if the chosen one fits. If the cluster is missing, create it for `first`.

    Args:
        flags: of the command that asks for this, if that is not --break.
    """
    place = cluster.lab(console)
    place.provider.check()
    if name not in place.provider.clusters():
        up.up(place, practice.spec_of(first, name), console)
    with alone(console, name) as (_, there):
        _require_no_exam(name)
        repair, last = choose(there.spec), practice.current(name)
        if last is None:
            require_healed(name)
            against = practice.misfits(repair, there)
        elif not (against := practice.needs_another(repair, there.spec)):
            with console.step(f"undo of {last.lab}"):
                practice.undo(there, lambda _: None, console)
                there = cluster.attach(place.provider, name)
                until(
                    lambda: practice.unhealthy(there),
                    lambda wrong: (not wrong, "; ".join(wrong)),
                    within=there.limit(_RECOVERS),
                    what=f"the recovery of {name} from its last lab",
                )
            against = practice.in_use(there, after_lab=True)
        if against:
            command = f"invoke course {flags or f'--break {repair.name}'}"
            raise KubedrillError(
                f"{name} cannot be used for {'an exam' if flags else f'the lab {repair.name}'}: {against[0]}",
                evidence=against[1:],
                todo=[f"use a cluster of its own: {command} --name {exam.NAME if flags else repair.name}"],
            )
        yield there, repair


def _require_no_exam(name: str) -> None:
    if (open_ := exam.current(name)) and not open_.result:
        raise KubedrillError(
            f"an exam is running in {name}: until it ends there are no hints, solutions, single checks or other labs",
            todo=[
                f"see its tasks: invoke course --exam --name {name}",
                f"hand it in, which ends it: invoke course --exam --check --name {name}",
                f"or give it up: invoke course --undo --name {name}",
            ],
        )


def hint(console: Console, name: str, language: str) -> None:
    """Print the next hint of a cluster's lab."""
    spoken = syllabus.language(language)
    repair, now = _current(name)
    asked = min(now.hints + 1, len(repair.hints) + 1)
    console.line(pages.for_cluster(pages.hint(repair, asked, name, spoken), name))
    practice.note(name, replace(now, hints=min(asked, len(repair.hints))))


def check(console: Console, name: str, language: str) -> int:
    """Say whether the cluster works, after a lab or `up --bare`; return 0 if it does, else 1."""
    spoken = syllabus.language(language)
    with alone(console, name) as (place, there):
        if there.installing:
            return _check_installation(console, place, there, spoken)
        repair, now = _current(name)
        with live_line.running("the checks of the lab"):
            found = practice.check(there, repair)
        console.table(("", "", ""), list(pages.answers(found, name, spoken)))
        if not all(good for _, (good, _) in found):
            for line in (pages.unsolved(spoken), *pages.advice(repair, found, spoken)):
                console.line(pages.for_cluster(line, name))
            return 1
        now = _current(name)[1]  # hints and the solution need no lock
        done = now if now.solved else replace(now, solved=time.time())
        gaps = practice.outages(there, repair, done)
        practice.note(name, done)
        practice.record(done)
    for line in pages.end(repair, done.solved - done.since, done.hints, gaps, spoken, peeked=done.peeked):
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
    """Print the solution of a lab: the given one, or that of the cluster, which then does not count as solved."""
    spoken, repair = syllabus.language(language), catalogue.find(lab) if lab else _current(name)[0]
    _require_no_exam(name)
    if (now := practice.current(name)) and now.lab == repair.name and not now.solved:
        practice.note(name, replace(now, peeked=True))
    for line in pages.solution(repair, name, spoken):
        console.line(line)


def undo(console: Console, name: str) -> None:
    """Undo the lab or the exam of a cluster."""
    now = _open(name)
    with alone(console, name) as (_, there), console.step(f"undo of {now.lab}"):
        practice.undo(there, lambda _: None, console)


def _open(name: str) -> Practice:
    now = practice.current(name)
    if now is None:
        raise KubedrillError(f"no lab is open in {name}", todo=[f"begin one: invoke course --break --name {name}"])
    return now


def _current(name: str) -> tuple[Repair, Practice]:
    now = _open(name)
    _require_no_exam(name)
    if not now.since:
        todo = ["if it was interrupted, run it again", f"or clean up: invoke course --undo --name {name}"]
        raise KubedrillError(f"the last --break, --exam or --undo in {name} has not finished", todo=todo)
    if now.lab == exam.NAME:
        todo = [f"see the result: invoke course --exam --check --name {name}", "or: invoke course --solution NAME"]
        raise KubedrillError(f"the exam in {name} is handed in", todo=todo)
    return catalogue.find(now.lab), now


def _choose(spec: ClusterSpec) -> Repair:
    """Return one of the easiest labs that fit, are not solved, and are not the last one."""
    last, done = practice.current(spec.name), practice.solved()
    fitting = [one for one in catalogue.repairs() if not practice.needs_another(one, spec)]
    if not fitting:
        raise KubedrillError(
            f"no lab fits {spec.name}", todo=["use a new cluster: invoke course --break --name repair"]
        )
    new = [one for one in fitting if one.name not in done and not (last and last.lab == one.name)]
    return random.choice([one for one in new if one.level == new[0].level] or fitting)
