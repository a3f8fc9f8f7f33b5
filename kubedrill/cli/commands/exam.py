"""`invoke course --exam`: begin an exam, show its tasks, and hand it in."""

from __future__ import annotations

import json
import random
import re
import time

from kubedrill.cli.commands.course import cleared, show, task_number
from kubedrill.cli.commands.operations import alone
from kubedrill.clusters.cluster import Cluster
from kubedrill.course import catalogue, exam, exam_pages, practice, recovery, syllabus
from kubedrill.course.exam import Exam
from kubedrill.errors import InvalidSpec, KubedrillError
from kubedrill.system import dry_run, live_line
from kubedrill.terminal.console import Console, raw


def require_valid(
    *, is_exam: bool, check: bool, seed: str, as_json: bool, lab: str | None, form: str = ""
) -> None:
    """Raise if a command line has words that do not go with --exam, or that need it."""
    if seed and (check or lab or not is_exam):
        raise InvalidSpec(
            "--seed chooses the tasks of a new exam", todo=["invoke course --exam --seed WORD"]
        )
    if form and (check or lab or not is_exam):
        raise InvalidSpec(
            "--form chooses the form of a new exam", todo=["invoke course --exam --form repairs"]
        )
    if form and form not in exam.MINUTES:
        todo = [
            "for twelve tasks at once: --form tasks",
            "for four repairs in turn: --form repairs",
        ]
        raise InvalidSpec(f"an exam has no form {form[:50]!r}", todo=todo)
    if as_json and not (is_exam and check):
        raise InvalidSpec(
            "--json is for the result of an exam", todo=["invoke course --exam --check --json"]
        )
    if is_exam and lab and not lab.isdecimal():
        todo = ["for a certain set: invoke course --exam --seed WORD"]
        if lab in exam.MINUTES:
            todo = [f"for that form: invoke course --exam --form {lab}"]
        raise InvalidSpec("an exam chooses its labs itself", todo=todo)
    if is_exam and lab and check:
        todo = ["to hand in all open tasks, leave the number out"]
        raise InvalidSpec("an exam has no check of a single task; nothing was handed in", todo=todo)
    if seed and not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9._-]{0,39}", seed):
        raise InvalidSpec(
            f"{seed[:50]!r} is no seed", todo=["use up to 40 letters, digits, '.', '_' and '-'"]
        )


def begin(console: Console, name: str, seed: str, language: str, form: str = "") -> None:
    """Begin an exam, or show the one that is running."""
    spoken, given = syllabus.language(language), exam.current(name)
    if (
        given is None
        or given.result
        or seed not in ("", given.seed)
        or form not in ("", given.form)
    ):
        seed = seed or str(random.randrange(1000, 10000))
        flags = f"--exam --seed {seed}" + (f" --form {form}" if form else "")
        form = form or exam.AT_ONCE
        labs = exam.choose(seed, form)
        with (
            dry_run.preparing(lambda: (f"break {name} for an exam", ())),
            cleared(console, name, labs[0], lambda _: labs[0], flags) as (there, _),
        ):
            dry_run.stop_before_change()
            given = exam.begin(there, seed, labs, console, form)
        console.line()
    elif _is_between_tasks(name):
        with alone(console, name) as (_, there):
            given = _open(name)
            if _is_between_tasks(name):  # else another process has just prepared the task
                _go_on(console, there, given)
    show(console, exam_pages.tasks(given, name, _elapsed(name), spoken))


def show_task(console: Console, name: str, word: str, language: str) -> None:
    """Print one task of the open exam."""
    spoken, given = syllabus.language(language), _open(name)
    number = task_number(given, word)
    if not given.result and (number not in given.open_numbers or _is_between_tasks(name)):
        todo = [f"see the open task: invoke course --exam --name {name}"]
        raise InvalidSpec(
            f"task {number} is not open: this exam has one task after another", todo=todo
        )
    show(console, exam_pages.task(given, number, name, spoken))
    if not given.result:
        console.line()
        console.line(exam_pages.clock(given, _elapsed(name), spoken))


def hand_in(console: Console, name: str, language: str, *, as_json: bool) -> int:
    """Hand in the open tasks, and show the next task or the result.

    Return 1 for a failed exam, else 0.
    """
    spoken = syllabus.language(language)
    with alone(console, name) as (_, there):
        given, now = _open(name), practice.current(name)
        is_last = len(given.labs) in given.open_numbers and not _is_between_tasks(name)
        if as_json and not (given.result or is_last):
            todo = [f"hand in this task without --json: invoke course --exam --check --name {name}"]
            raise InvalidSpec(
                "the exam has no result before its last task; nothing was handed in", todo=todo
            )
        if not given.result and now is not None and now.since:
            dry_run.stop_before_change(f"hand in the open tasks of the exam in {name}")
            if given.form == exam.IN_TURN and not as_json:
                console.line(exam_pages.handing_in(given, spoken))
            with live_line.running("the checks"):
                given = exam.hand_in(there, given, now)
        if not given.result:
            _go_on(console, there, given)
            show(console, exam_pages.tasks(given, name, _elapsed(name), spoken))
            return 0
    if as_json:
        raw(json.dumps(given.result, indent=1) + "\n")
    else:
        show(console, exam_pages.verdicts(given.result, name, spoken))
        console.line()
        console.table(("", "", ""), list(exam_pages.domains(given.result, spoken)))
        console.line()
        show(console, exam_pages.end(given, spoken))
    return 0 if given.result["passed"] else 1


def _go_on(console: Console, there: Cluster, given: Exam) -> None:
    """Undo the task that was handed in last, and prepare the next one. This may be repeated."""
    last = catalogue.find(given.labs[len(given.done) - 1])
    dry_run.stop_before_change(f"prepare the next task of the exam in {there.spec.name}")
    with console.step(f"undo of task {len(given.done)}"):
        practice.remove_faults(there, lambda _: None, console)
        there = recovery.await_health(there, console)
        if last.settles:
            recovery.await_control_plane(there, console)
    exam.prepare_next(there, given, console)
    console.line()


def _elapsed(name: str) -> float:
    """Return the seconds since the open tasks were shown first."""
    now = practice.current(name)
    return time.time() - now.since if now and now.since else 0


def _is_between_tasks(name: str) -> bool:
    now = practice.current(name)
    return now is not None and not now.since


def _open(name: str) -> Exam:
    given = exam.current(name)
    if given is None:
        raise KubedrillError(
            f"no exam is open in {name}", todo=[f"begin one: invoke course --exam --name {name}"]
        )
    return given
