"""`invoke course --exam`: begin an exam, show its tasks, and hand it in."""

from __future__ import annotations

import json
import random
import re
import time

from kubedrill.cli.commands.course import cleared
from kubedrill.cli.commands.operations import alone
from kubedrill.course import exam, exam_pages, pages, practice, syllabus
from kubedrill.errors import InvalidSpec, KubedrillError
from kubedrill.system import live_line
from kubedrill.terminal.console import Console, raw


def require_valid(*, is_exam: bool, check: bool, seed: str, as_json: bool, lab: str | None) -> None:
    """Raise if a command line has words that do not go with --exam, or that need it."""
    if seed and (check or not is_exam):
        raise InvalidSpec("--seed chooses the tasks of a new exam", todo=["invoke course --exam --seed WORD"])
    if as_json and not (is_exam and check):
        raise InvalidSpec("--json is for the result of an exam", todo=["invoke course --exam --check --json"])
    if is_exam and lab:
        raise InvalidSpec(
            "an exam chooses its labs itself", todo=["for a certain set: invoke course --exam --seed WORD"]
        )
    if seed and not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9._-]{0,39}", seed):
        raise InvalidSpec(f"{seed[:50]!r} is no seed", todo=["use up to 40 letters, digits, '.', '_' and '-'"])


def begin(console: Console, name: str, seed: str, language: str) -> None:
    """Begin an exam, or show the one that is running."""
    spoken, given = syllabus.language(language), exam.current(name)
    if given is None or given.result or seed not in ("", given.seed):
        seed = seed or str(random.randrange(1000, 10000))
        labs = exam.choose(seed)
        with cleared(console, name, labs[0], lambda _: labs[0], f"--exam --seed {seed}") as (there, _):
            given = exam.begin(there, seed, labs, console)
        console.line()
    now = practice.current(name)
    for line in exam_pages.tasks(given, name, time.time() - now.since if now else 0, spoken):
        console.line(pages.for_cluster(line, name))


def hand_in(console: Console, name: str, language: str, *, as_json: bool) -> int:
    """End an exam, or show its result again. Return 0 if it is passed, else 1."""
    spoken = syllabus.language(language)
    with alone(console, name) as (_, there):
        given, now = exam.current(name), practice.current(name)
        if given is None or now is None:
            raise KubedrillError(f"no exam is open in {name}", todo=[f"begin one: invoke course --exam --name {name}"])
        if not given.result:
            with live_line.running("the checks of all tasks"):
                given = exam.hand_in(there, given, now)
    if as_json:
        raw(json.dumps(given.result, indent=1) + "\n")
    else:
        console.table(("", "", ""), list(exam_pages.verdicts(given.result, name, spoken)))
        console.line()
        console.table(("", "", ""), list(exam_pages.domains(given.result, spoken)))
        console.line()
        for line in exam_pages.end(given, spoken):
            console.line(pages.for_cluster(line, name))
    return 0 if given.result["passed"] else 1
