"""The command `course --exam`: begin a mock CKA exam, show its tasks, and hand it in.

The exam's clock starts when the open tasks are first shown, and is stopped between two tasks.
"""

import json
import random
import re
import shlex
import time

from kubedrill.cli.commands.course import parse_task_number, prepare_cluster
from kubedrill.cli.commands.course_pages import print_lines
from kubedrill.cli.commands.operations import lock_cluster
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.results.outcomes import EXIT_STATUS, FAILED, PASSED
from kubedrill.learn.course import exam, exam_pages, practice, recovery, study, syllabus
from kubedrill.learn.course.exam import Exam
from kubedrill.system import dry_run, live_line
from kubedrill.system.errors import InvalidSpec, KubedrillError
from kubedrill.system.terminal.console import Console, raw
from kubedrill.system.terminal.hints import name_flag

# Up to 40 letters, digits, '.', '_' and '-', beginning with a letter or a digit.
_SEED_PATTERN = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,39}")


def require_valid_flags(
    name: str,
    *,
    is_exam: bool,
    check: bool,
    seed: str,
    lab: str | None,
    form: str = "",
) -> None:
    """Raise if the flags of `course` conflict with --exam, or need --exam and lack it.

    Args:
        lab: the positional argument. With --exam, it must be the number of a task.
    """
    begins_exam = is_exam and not check and not lab
    if seed and not begins_exam:
        raise InvalidSpec(
            "--seed chooses the tasks of a new exam",
            todo=[f"kubedrill course --exam --seed WORD{name_flag(name)}"],
        )
    if form and not begins_exam:
        raise InvalidSpec(
            "--form chooses the form of a new exam",
            todo=[f"kubedrill course --exam --form repairs{name_flag(name)}"],
        )
    if form and form not in exam.MINUTES_BY_FORM:
        todo = [
            "for twelve tasks at once: --form tasks",
            "for four repairs in turn: --form repairs",
        ]
        raise InvalidSpec(f"an exam has no form {form[:50]!r}", todo=todo)
    if is_exam and lab:
        _require_task_number(name, lab, check=check)
    if seed and not _SEED_PATTERN.fullmatch(seed):
        raise InvalidSpec(
            f"{seed[:50]!r} is no seed", todo=["use up to 40 letters, digits, '.', '_' and '-'"]
        )


def _require_task_number(name: str, argument: str, *, check: bool) -> None:
    """Raise unless the positional argument of `--exam` asks to show one task by its number."""
    if not argument.isdecimal():
        todo = [f"for a certain set: kubedrill course --exam --seed WORD{name_flag(name)}"]
        if argument in exam.MINUTES_BY_FORM:
            todo = [f"for that form: kubedrill course --exam --form {argument}{name_flag(name)}"]
        raise InvalidSpec("an exam chooses its labs itself", todo=todo)
    if check:
        todo = ["to hand in all open tasks, leave the number out"]
        raise InvalidSpec("an exam has no check of a single task; nothing was handed in", todo=todo)


def begin(console: Console, name: str, seed: str, language: str, form: str = "") -> None:
    """Begin an exam, or show the one that is running."""
    language = syllabus.choose_language(language)
    open_exam = exam.load_open_exam(name)
    if open_exam is None or not _can_continue(open_exam, seed, form):
        open_exam = _begin_new_exam(console, name, seed, form)
        console.line()
    elif _is_between_tasks(name):
        # The preparation of the next task was interrupted, or is under way in another process.
        with lock_cluster(console, name) as (_, exam_cluster):
            open_exam = _read_exam(name)
            if _is_between_tasks(name):  # another process may have prepared the task meanwhile
                _prepare_next_task(console, exam_cluster, open_exam)
    _print_open_tasks(console, open_exam, name, language)


def _print_open_tasks(console: Console, open_exam: Exam, name: str, language: str) -> None:
    elapsed_seconds = _count_elapsed_seconds(name)
    print_lines(console, exam_pages.format_open_tasks(open_exam, name, elapsed_seconds, language))


def _can_continue(open_exam: Exam, seed: str, form: str) -> bool:
    """Return whether an exam is still running, and the flags ask for no other seed or form."""
    is_same_seed = not seed or seed == open_exam.seed
    is_same_form = not form or form == open_exam.form
    return not open_exam.has_ended and is_same_seed and is_same_form


def _begin_new_exam(console: Console, name: str, seed: str, form: str) -> Exam:
    seed = seed or str(random.randrange(1000, 10000))
    flags = f"--exam --seed {shlex.quote(seed)}"
    if form:
        flags += f" --form {form}"
    form = form or exam.FORM_AT_ONCE
    labs = exam.choose_labs(seed, form)
    # A missing cluster is created to fit the first lab, and an existing one is checked against it.
    with (
        dry_run.preparing(lambda: (f"break {name} for an exam", ())),
        prepare_cluster(console, name, labs[0], lambda _: labs[0], flags) as (exam_cluster, _),
    ):
        dry_run.stop_before_change()
        return exam.begin(exam_cluster, seed, labs, console, form)


def show_task(console: Console, name: str, word: str, language: str) -> None:
    """Print one task of the open exam. `word` is the task's number as the user typed it."""
    language = syllabus.choose_language(language)
    open_exam = _read_exam(name)
    number = parse_task_number(open_exam, word)
    if not open_exam.has_ended and not _is_task_open(name, open_exam, number):
        todo = [f"see the open task: kubedrill course --exam{name_flag(name)}"]
        raise InvalidSpec(
            f"task {number} is not open: this exam has one task after another", todo=todo
        )
    print_lines(console, exam_pages.format_task(open_exam, number, name, language))
    if not open_exam.has_ended:
        console.line()
        console.line(exam_pages.format_time_left(open_exam, _count_elapsed_seconds(name), language))


def hand_in(console: Console, name: str, language: str, *, as_json: bool) -> int:
    """Hand in the open tasks, and show the next task or the result. Return the exit status."""
    language = syllabus.choose_language(language)
    with lock_cluster(console, name) as (_, exam_cluster):
        open_exam = _read_exam(name)
        progress = study.load_progress(name)
        is_last_task_open = _is_task_open(name, open_exam, len(open_exam.labs))
        if as_json and not (open_exam.has_ended or is_last_task_open):
            todo = [
                "hand in this task without --json: "
                f"kubedrill course --exam --check{name_flag(name)}"
            ]
            raise InvalidSpec(
                "the exam has no result before its last task; nothing was handed in", todo=todo
            )
        if not open_exam.has_ended and progress is not None and progress.is_clock_running:
            dry_run.stop_before_change(f"hand in the open tasks of the exam in {name}")
            if open_exam.form == exam.FORM_IN_TURN and not as_json:
                console.line(exam_pages.format_handing_in(open_exam, language))
            with live_line.waiting_for("the checks"):
                open_exam = exam.hand_in(exam_cluster, open_exam, progress)
        if not open_exam.has_ended:
            _prepare_next_task(console, exam_cluster, open_exam)
            _print_open_tasks(console, open_exam, name, language)
            return 0
    if as_json:
        raw(json.dumps(open_exam.result, indent=1) + "\n")
    else:
        _print_result(console, open_exam, name, language)
    return EXIT_STATUS[PASSED if open_exam.result["passed"] else FAILED]


def _print_result(console: Console, ended_exam: Exam, name: str, language: str) -> None:
    print_lines(console, exam_pages.format_verdicts(ended_exam.result, name, language))
    console.line()
    no_headings = ("", "", "")
    console.table(no_headings, list(exam_pages.list_domain_rows(ended_exam.result, language)))
    console.line()
    print_lines(console, exam_pages.format_result(ended_exam, name, language))


def _prepare_next_task(console: Console, exam_cluster: Cluster, open_exam: Exam) -> None:
    """Undo the task that was handed in last, and prepare the next one. Safe to call again."""
    last_lab = open_exam.find_lab(len(open_exam.done))
    dry_run.stop_before_change(f"prepare the next task of the exam in {exam_cluster.spec.name}")
    with console.step(f"undo of task {len(open_exam.done)}"):
        practice.remove_faults(exam_cluster, tell=lambda _: None, console=console)
        exam_cluster = recovery.await_health(exam_cluster, console)
        if last_lab.settles:  # such a lab has usually stopped a part of the control plane
            recovery.await_control_plane(exam_cluster, console)
    exam.prepare_next(exam_cluster, open_exam, console)
    console.line()


def _count_elapsed_seconds(name: str) -> float:
    """Return the seconds since the open tasks were shown first."""
    progress = study.load_progress(name)
    if progress is None or not progress.is_clock_running:
        return 0
    return time.time() - progress.since


def _is_task_open(name: str, open_exam: Exam, number: int) -> bool:
    return number in open_exam.open_numbers and not _is_between_tasks(name)


def _is_between_tasks(name: str) -> bool:
    progress = study.load_progress(name)
    return progress is not None and not progress.is_clock_running


def _read_exam(name: str) -> Exam:
    open_exam = exam.load_open_exam(name)
    if open_exam is None:
        raise KubedrillError(
            f"no exam is open in {name}",
            todo=[f"begin one: kubedrill course --exam{name_flag(name)}"],
        )
    return open_exam
