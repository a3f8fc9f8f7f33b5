"""The task `course`: lessons to read, and labs in which a learner repairs a cluster."""

from __future__ import annotations

import contextlib
import difflib
import os
import random
import time
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace

from kubedrill._renamed import old_parameters
from kubedrill.cli import habits
from kubedrill.cli.commands.operations import alone, require_healed
from kubedrill.clusters import cluster, up
from kubedrill.clusters.cluster import Cluster, Platform
from kubedrill.config.spec import ClusterSpec
from kubedrill.course import (
    by_hand,
    catalogue,
    curriculum,
    exam,
    overview,
    pages,
    practice,
    recovery,
    study,
    syllabus,
)
from kubedrill.course.catalogue import Question, Repair
from kubedrill.course.practice import Practice
from kubedrill.errors import InvalidSpec, KubedrillError
from kubedrill.host import kubectl
from kubedrill.system import dry_run, live_line
from kubedrill.system.wait import CheckResult
from kubedrill.terminal.console import Console
from kubedrill.terminal.program_name import CLUSTER_VARIABLE, DEFAULT_CLUSTER


@old_parameters(lesson="name")
def course(
    console: Console, name: str | None, language: str, cluster_name: str = DEFAULT_CLUSTER
) -> None:
    """Print the course's first page, a domain, the list of lessons, a lab,
    or a lesson with its commands.
    """
    spoken, all_lessons = syllabus.language(language), syllabus.lessons()
    labs = {repair.name: repair for repair in catalogue.repairs()}
    known = [
        *(lesson.name for lesson in all_lessons),
        *labs,
        *curriculum.domains(),
        overview.LESSONS,
    ]
    now = practice.current(cluster_name)
    open_lab = now.lab if now and now.since and now.lab in labs else ""
    if not name:
        lines = overview.first_page(
            [*labs.values()],
            practice.solved(),
            spoken,
            open_lab,
            is_unfinished=now is not None and not now.since,
        )
    elif name not in known:
        todo = habits.advice_for_course(name, []) or ["see all labs: invoke course --list"]
        meant = "" if name in habits.COURSE_WORDS else _nearest(name, known)
        covering = [lab.name for lab in labs.values() if name in lab.covers]
        if covering:
            meant = f"; this topic has the labs: {', '.join(covering)}"
        raise InvalidSpec(f"there is no lesson or lab '{name}'{meant}", todo=todo)
    elif name in labs:
        lines = pages.report(labs[name], cluster_name if name == open_lab else "", spoken)
    elif name in curriculum.domains():
        lines = overview.labs_page([*labs.values()], practice.solved(), spoken, name)
    elif name == overview.LESSONS:
        lines = syllabus.contents(all_lessons, spoken)
    else:
        lesson = syllabus.lesson(name)
        if cluster_name != os.environ.get(CLUSTER_VARIABLE):
            lesson = syllabus.for_cluster(lesson, cluster_name)
        lines = syllabus.lesson_page(lesson, spoken)
    show(console, lines)


def list_labs(console: Console, domain: str | None, language: str) -> None:
    """Print the labs by domain, or those of one domain."""
    if domain and domain not in curriculum.domains():
        domains = f"domains: {', '.join(curriculum.domains())}"
        todo = ["see all labs: invoke course --list"]
        raise InvalidSpec(f"there is no domain '{domain}'", evidence=[domains], todo=todo)
    spoken = syllabus.language(language)
    show(console, overview.labs_page(catalogue.repairs(), practice.solved(), spoken, domain or ""))


def show(console: Console, lines: Iterable[str]) -> None:
    """Print the lines of a page."""
    for line in lines:
        console.line(line)


def _nearest(name: str, known: list[str]) -> str:
    return "".join(
        f"; did you mean '{guess}'?"
        for guess in difflib.get_close_matches(name, known, n=1, cutoff=0.5)
    )


def require_one(*flags: bool) -> None:
    """Raise if a command line asks for several steps of a lab at once."""
    if sum(flags) > 1:
        raise InvalidSpec(
            "give only one of --break, --hint, --check, --solution, --undo, --exam and --list"
        )


def begin(console: Console, name: str, lab: str | None, language: str) -> None:
    """Undo the last lab, and break the cluster for another.

    Without a name, take the next one to study.
    """
    spoken = syllabus.language(language)
    tasks = {lesson.name: lesson.labs[0] for lesson in syllabus.lessons() if lesson.labs}
    if lab in curriculum.domains():
        raise InvalidSpec(
            f"{lab} is a domain, not a lab", todo=[f"see its labs: invoke course {lab}"]
        )
    wanted = catalogue.find(tasks.get(lab, lab)) if lab else None

    def choose(spec: ClusterSpec) -> Repair:
        return wanted or _choose(spec)

    change = f"break {name} for {f'the lab {wanted.name}' if wanted else 'your next lab'}"
    with (
        dry_run.preparing(lambda: (change, ())),
        cleared(console, name, wanted or catalogue.repairs()[0], choose) as (there, repair),
    ):
        dry_run.stop_before_change()
        practice.begin(there, repair, console)
    console.line()
    show(console, pages.report(repair, name, spoken))


@contextlib.contextmanager
def cleared(
    console: Console,
    name: str,
    first: Repair,
    choose: Callable[[ClusterSpec], Repair],
    flags: str = "",
) -> Iterator[tuple[Cluster, Repair]]:
    """Lock a cluster, and undo its lab if the chosen one fits.

    If the cluster is missing, create it for `first`.

    Args:
        flags: of the command that asks for this, if that is not --break.
    """
    platform = cluster.local_platform(console)
    platform.provider.check()
    if name not in platform.provider.clusters():
        up.up(platform, practice.spec_of(first, name), console)
        kubectl.offer()
    with alone(console, name) as (_, there):
        _require_no_exam(name)
        repair, last = choose(there.spec), practice.current(name)
        if last is None:
            require_healed(name)
            against = practice.misfits(repair, there)
        elif not (against := practice.needs_another(repair, there.spec)):
            there = _undo(console, there, last, for_next=True)
            against = practice.in_use(there, after_lab=True)
        if against:
            command = f"invoke course {flags or f'--break {repair.name}'}"
            raise KubedrillError(
                f"{name} cannot be used for {'an exam' if flags else f'the lab {repair.name}'}: "
                f"{against[0]}",
                evidence=against[1:],
                todo=[
                    "use a cluster of its own: "
                    f"{command} --name {exam.NAME if flags else repair.name}"
                ],
            )
        yield there, repair


def _undo(console: Console, there: Cluster, now: Practice, *, for_next: bool) -> Cluster:
    """Undo a lab or an exam, and return the cluster's new handle.

    Args:
        for_next: wait for a healthy cluster even if the lab has left the control plane alone.
    """
    given = exam.current(there.spec.name)
    names = given.labs if given else [now.lab]
    labs = [lab for lab in catalogue.repairs() if lab.name in names]
    # A lab that takes time to settle has usually stopped a part of the control plane.
    disturbed = any(lab.settles and lab.exam is None for lab in labs)
    dry_run.stop_before_change(f"undo {now.lab} in {there.spec.name}")
    with console.step(f"undo of {now.lab}"):
        practice.undo(there, lambda _: None, console)
        if for_next or disturbed:
            there = recovery.await_health(there, console)
        if disturbed:
            recovery.await_control_plane(there, console)
    if any(lab.checkpoint for lab in labs):
        console.say(
            "the checkpoint is removed, but the nodes run from its images, "
            "which stay until `invoke down`"
        )
    return there


def _require_no_exam(name: str) -> None:
    if (open_ := exam.current(name)) and not open_.result:
        hand_in = (
            "hand it in, which ends it" if open_.form == exam.AT_ONCE else "hand in the open task"
        )
        raise KubedrillError(
            f"an exam is running in {name}: "
            "until it ends there are no hints, solutions, single checks or other labs",
            todo=[
                f"see its tasks: invoke course --exam --name {name}",
                f"{hand_in}: invoke course --exam --check --name {name}",
                f"or give it up: invoke course --undo --name {name}",
            ],
        )


def hint(console: Console, name: str, language: str) -> None:
    """Print the next hint of a cluster's lab."""
    spoken = syllabus.language(language)
    repair, now = _current(name)
    asked = min(now.hints + 1, len(repair.hints) + 1)
    dry_run.stop_before_change()
    console.line(pages.hint(repair, asked, name, spoken))
    practice.note(name, replace(now, hints=min(asked, len(repair.hints))))


def check(console: Console, name: str, language: str, *, wait: bool = False) -> int:
    """Say whether the cluster works, after a lab or `up --bare`; return 0 if it does, else 1.

    Args:
        wait: repeat the checks of a lab for as long as a right fix may take to show.
    """
    spoken = syllabus.language(language)
    _require_cluster_or_lab(console, name)
    with alone(console, name) as (platform, there):
        if there.installing:
            return _check_installation(console, platform, there, spoken)
        repair, now = _current(name)
        dry_run.stop_before_change()
        if wait:
            with live_line.running(
                f"the checks to pass, up to {pages.duration(practice.patience(repair))}"
            ):
                found = practice.check_patiently(there, repair)
        else:
            with live_line.running("the checks of the lab"):
                found = practice.check(there, repair)
        show(console, pages.checks(found, name, spoken))
        console.line()
        if not all(good for _, (good, _) in found):
            console.line(pages.unsolved(spoken, found))
            show(console, pages.advice(repair, found, spoken, waited=wait))
            return 1
        now = _current(name)[1]  # hints and the solution need no lock
        done = now if now.solved else replace(now, solved=time.time())
        gaps = practice.outages(there, repair, done)
        practice.note(name, done)
        practice.record(done)
    show(
        console,
        pages.end(repair, done.solved - done.since, done.hints, gaps, spoken, peeked=done.peeked),
    )
    return 0


def _require_cluster_or_lab(console: Console, name: str) -> None:
    """Advise --break if there is no cluster at all. The usual advice, `up`, would open no lab."""
    provider = cluster.local_platform(console).provider
    provider.check()
    if not provider.clusters():
        _open(name)


def _check_installation(console: Console, platform: Platform, there: Cluster, spoken: str) -> int:
    require_healed(there.spec.name)
    dry_run.stop_before_change()

    def tell(question: Question, found: CheckResult) -> None:
        show(console, pages.checks([(question, found)], there.spec.name, spoken))

    works = by_hand.check(there, tell)
    if works:
        by_hand.take_in(platform, there, console)
    console.line(pages.installed(there.spec.name, spoken) if works else pages.unfinished(spoken))
    return 0 if works else 1


def solution(console: Console, name: str, lab: str | None, language: str) -> None:
    """Print the solution of a lab: the given one, or that of the cluster,
    which then does not count as solved.
    """
    spoken = syllabus.language(language)
    _require_no_exam(name)
    if lab and lab.isdecimal():
        lab = _lab_of_task(name, lab)
    repair = catalogue.find(lab) if lab else _current(name)[0]
    if (now := practice.current(name)) and now.lab == repair.name and not now.solved:
        dry_run.stop_before_change()
        practice.note(name, replace(now, peeked=True))
    show(console, pages.solution(repair, name, spoken))


def _lab_of_task(name: str, number: str) -> str:
    given = exam.current(name)
    if given is None:
        what = f"{number} would be a task of an exam, but no exam is open in {name}"
        raise InvalidSpec(what, todo=["name the lab instead; see all labs: invoke course --list"])
    return given.labs[task_number(given, number) - 1]


def task_number(given: exam.Exam, word: str) -> int:
    """Return the number that a word gives. Raise InvalidSpec if the exam has no such task."""
    if word not in map(str, range(1, len(given.labs) + 1)):
        todo = [f"give a number from 1 to {len(given.labs)}"]
        raise InvalidSpec(f"the exam has no task {word[:20]}", todo=todo)
    return int(word)


def undo(console: Console, name: str) -> None:
    """Undo the lab or the exam of a cluster."""
    now = _open(name)
    with alone(console, name) as (_, there):
        _undo(console, there, now, for_next=False)


def _open(name: str) -> Practice:
    now = practice.current(name)
    if now is None:
        raise KubedrillError(
            f"no lab is open in the cluster '{name}'",
            todo=[f"begin one: invoke course --break --name {name}"],
        )
    return now


def _current(name: str) -> tuple[Repair, Practice]:
    now = _open(name)
    _require_no_exam(name)
    if not now.since:
        todo = [
            "if it was interrupted, run it again",
            f"or clean up: invoke course --undo --name {name}",
        ]
        raise KubedrillError(
            f"the last --break, --exam or --undo in {name} has not finished", todo=todo
        )
    if now.lab == exam.NAME:
        todo = [
            f"see the result: invoke course --exam --check --name {name}",
            "or: invoke course --solution NUMBER",
        ]
        raise KubedrillError(f"the exam in {name} is handed in", todo=todo)
    return catalogue.find(now.lab), now


def _choose(spec: ClusterSpec) -> Repair:
    """Return the next lab to study that fits the cluster. If all are solved, return any."""
    last, done = practice.current(spec.name), practice.solved()
    fitting = [repair for repair in catalogue.repairs() if not practice.needs_another(repair, spec)]
    if not fitting:
        raise KubedrillError(
            f"no lab fits {spec.name}",
            todo=["use a new cluster: invoke course --break --name repair"],
        )
    upcoming = study.upcoming(fitting, done, last.lab if last else "")
    return upcoming[0] if upcoming else random.choice(fitting)
