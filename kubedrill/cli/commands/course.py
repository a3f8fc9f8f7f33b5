"""The command `course`: lessons to read, and labs in which a learner repairs a cluster."""

import contextlib
import random
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from kubedrill.cli import json_output
from kubedrill.cli.commands.course_pages import print_lines
from kubedrill.cli.commands.operations import lock_cluster, require_healed
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.host import kubectl
from kubedrill.cluster.operate import cluster, up
from kubedrill.cluster.operate.cluster import Cluster, Platform
from kubedrill.drill.results.outcomes import EXIT_STATUS, FAILED, PASSED
from kubedrill.learn.course import (
    by_hand,
    catalogue,
    curriculum,
    exam,
    pages,
    practice,
    recovery,
    study,
    syllabus,
)
from kubedrill.learn.course.catalogue import CourseLab, LabCheck
from kubedrill.learn.course.study import LabProgress
from kubedrill.system import dry_run, live_line
from kubedrill.system.errors import InvalidSpec, KubedrillError
from kubedrill.system.terminal.console import Console
from kubedrill.system.terminal.hints import name_flag
from kubedrill.system.wait import CheckResult

type _Results = list[tuple[LabCheck, CheckResult]]


def require_at_most_one_mode(*flags: bool) -> None:
    """Raise if more than one of the mutually exclusive flags of `course` is set."""
    if sum(flags) > 1:
        raise InvalidSpec(
            "give only one of --break, --hint, --check, --solution, --undo, --exam and --list"
        )


def begin(console: Console, name: str, lab: str | None, language: str) -> None:
    """Undo the open lab, if any, and break the cluster for a new lab: `--break`.

    Args:
        lab: the name of a lab, or of a lesson, which stands for its first lab. None for the next
            lab in the order of study.
    """
    language = syllabus.choose_language(language)
    lab_by_lesson = {
        lesson.name: lesson.labs[0] for lesson in syllabus.load_lessons() if lesson.labs
    }
    if lab in curriculum.domains():
        raise InvalidSpec(
            f"{lab} is a domain, not a lab", todo=[f"see its labs: kubedrill course {lab}"]
        )
    named_lab = catalogue.find_lab(lab_by_lesson.get(lab, lab)) if lab else None

    def choose_lab(spec: ClusterSpec) -> CourseLab:
        return named_lab or _choose_next_lab(spec)

    purpose = f"the lab {named_lab.name}" if named_lab else "your next lab"
    with dry_run.preparing(lambda: (f"break {name} for {purpose}", ())):
        first_lab = named_lab or catalogue.load_labs()[0]
        with prepare_cluster(console, name, first_lab, choose_lab) as (lab_cluster, chosen_lab):
            dry_run.stop_before_change()
            practice.begin(lab_cluster, chosen_lab, console)
    console.line()
    print_lines(console, pages.format_report(chosen_lab, name, language))


@contextlib.contextmanager
def prepare_cluster(
    console: Console,
    name: str,
    first_lab: CourseLab,
    choose_lab: Callable[[ClusterSpec], CourseLab],
    exam_flags: str = "",
) -> Iterator[tuple[Cluster, CourseLab]]:
    """Lock a cluster, undo its open lab, and yield the cluster and the lab to begin.

    If the chosen lab needs another kind of cluster, the open lab is not undone.

    Args:
        first_lab: if the cluster is missing, it is created to fit this lab.
        choose_lab: returns the lab to begin, given the cluster's settings.
        exam_flags: the flags that begin the exam, to repeat in advice; '' for a single lab.

    Raises:
        KubedrillError: the cluster cannot be used for the chosen lab.
    """
    platform = cluster.local_platform(console)
    platform.provider.check()
    if name not in platform.provider.clusters():
        from kubedrill.drill.results import history

        result = up.up(platform, practice.build_cluster_spec(first_lab, name), console)
        history.append_timings(result.timings)
        kubectl.link_into_virtualenv()
    with lock_cluster(console, name) as (_, lab_cluster):
        _require_no_exam(name)
        lab = choose_lab(lab_cluster.spec)
        progress = study.load_progress(name)
        if progress is None:
            require_healed(name)
            obstacles = practice.list_obstacles(lab, lab_cluster)
        else:
            # The open lab makes the cluster unhealthy, so check only its settings before the undo,
            # and look for the user's own pods afterwards.
            obstacles = practice.list_spec_mismatches(lab, lab_cluster.spec)
            if not obstacles:
                lab_cluster = _undo_lab(console, lab_cluster, progress, has_next_lab=True)
                obstacles = practice.describe_user_pods(lab_cluster, after_lab=True)
        if obstacles:
            raise _build_unfit_error(name, lab, obstacles, exam_flags)
        yield lab_cluster, lab


def _build_unfit_error(
    name: str, lab: CourseLab, obstacles: Sequence[str], exam_flags: str
) -> KubedrillError:
    if exam_flags:
        purpose = "an exam"
        command = f"kubedrill course {exam_flags}{name_flag(exam.OPEN_LAB_NAME)}"
    else:
        purpose = f"the lab {lab.name}"
        command = f"kubedrill course --break {lab.name}{name_flag(lab.name)}"
    return KubedrillError(
        f"{name} cannot be used for {purpose}: {obstacles[0]}",
        evidence=obstacles[1:],
        todo=[f"use a cluster of its own: {command}"],
    )


def _undo_lab(
    console: Console, lab_cluster: Cluster, progress: LabProgress, *, has_next_lab: bool
) -> Cluster:
    """Undo the open lab or exam, and return an up-to-date object for the cluster.

    Args:
        has_next_lab: another lab follows, so wait until the cluster is healthy in any case.
    """
    open_exam = exam.load_open_exam(lab_cluster.spec.name)
    lab_names = open_exam.labs if open_exam else [progress.lab]
    labs = [lab for lab in catalogue.load_labs() if lab.name in lab_names]
    # A lab whose fix takes time to show, and that cannot share a cluster with others in an exam,
    # has usually stopped a part of the control plane.
    has_broken_control_plane = any(lab.settles and not lab.can_share_cluster for lab in labs)
    dry_run.stop_before_change(f"undo {progress.lab} in {lab_cluster.spec.name}")
    with console.step(f"undo of {progress.lab}"):
        practice.undo(lab_cluster, tell=lambda _: None, console=console)
        if has_next_lab or has_broken_control_plane:
            lab_cluster = recovery.await_health(lab_cluster, console)
        if has_broken_control_plane:
            recovery.await_control_plane(lab_cluster, console)
    if any(lab.checkpoint for lab in labs):
        console.say(
            "the checkpoint is removed, but the nodes run from its images, "
            "which stay until `kubedrill down`"
        )
    return lab_cluster


def _require_no_exam(name: str) -> None:
    """Raise if an exam is running in the cluster."""
    open_exam = exam.load_open_exam(name)
    if not open_exam or open_exam.has_ended:
        return
    is_at_once = open_exam.form == exam.FORM_AT_ONCE
    hand_in = "hand it in, which ends it" if is_at_once else "hand in the open task"
    raise KubedrillError(
        f"an exam is running in {name}: "
        "until it ends there are no hints, solutions, single checks or other labs",
        todo=[
            f"see its tasks: kubedrill course --exam{name_flag(name)}",
            f"{hand_in}: kubedrill course --exam --check{name_flag(name)}",
            f"or give it up: kubedrill course --undo{name_flag(name)}",
        ],
    )


def hint(console: Console, name: str, language: str) -> None:
    """Print the next hint of a cluster's lab."""
    language = syllabus.choose_language(language)
    lab, progress = _read_open_lab(name)
    # A number beyond the last hint prints that there are no more hints.
    hint_number = min(progress.hints + 1, len(lab.hints) + 1)
    dry_run.stop_before_change()
    console.line(pages.format_hint(lab, hint_number, name, language))
    hints_used = min(hint_number, len(lab.hints))
    study.save_progress(name, replace(progress, hints=hints_used))


def check(
    console: Console, name: str, language: str, *, wait: bool = False, as_json: bool = False
) -> int:
    """Check the learner's repair, or installation after `up --bare`; return the exit status.

    Args:
        wait: repeat the checks of a lab for as long as a correct fix may need to take effect.
    """
    language = syllabus.choose_language(language)
    results: _Results = []
    with json_output.reporting(as_json=as_json) as document:
        status = _check(console, name, language, results, wait=wait)
        document["passed"] = status == EXIT_STATUS[PASSED]
        document["checks"] = [
            {"passed": verdict == "PASS", "expected": expected, "seen": seen}
            for verdict, expected, seen in pages.list_check_rows(results, name, language)
        ]
    return status


def _check(console: Console, name: str, language: str, results: _Results, *, wait: bool) -> int:
    """Run and print the checks, add them to `results`, and return the exit status."""
    _require_cluster_or_lab(console, name)
    with lock_cluster(console, name) as (platform, lab_cluster):
        if lab_cluster.installing:
            return _check_installation(console, platform, lab_cluster, language, results)
        lab, progress = _read_open_lab(name)
        dry_run.stop_before_change()
        results += _run_checks(lab_cluster, lab, wait=wait)
        print_lines(console, pages.format_checks(results, name, language))
        console.line()
        if not all(has_passed for _, (has_passed, _) in results):
            console.line(pages.format_unsolved(language, results))
            print_lines(console, pages.format_advice(lab, results, name, language, waited=wait))
            return EXIT_STATUS[FAILED]
        # Read the progress again: hints and the solution change it without the lock.
        _, progress = _read_open_lab(name)
        if not progress.is_solved:
            progress = replace(progress, solved=time.time())
        outages = practice.read_outages(lab_cluster, lab, progress)
        study.save_progress(name, progress)
        study.record_solved(progress)
    seconds = progress.solved - progress.since
    lines = pages.format_solved(
        lab, seconds, progress.hints, outages, name, language, peeked=progress.peeked
    )
    print_lines(console, lines)
    return EXIT_STATUS[PASSED]


def _run_checks(
    lab_cluster: Cluster, lab: CourseLab, *, wait: bool
) -> Sequence[tuple[LabCheck, CheckResult]]:
    """Run a lab's checks while the terminal shows a progress line."""
    if not wait:
        with live_line.waiting_for("the checks of the lab"):
            return practice.check(lab_cluster, lab)
    time_limit = pages.format_duration(practice.compute_settle_seconds(lab))
    with live_line.waiting_for(f"the checks to pass, up to {time_limit}"):
        return practice.check_until_settled(lab_cluster, lab)


def _require_cluster_or_lab(console: Console, name: str) -> None:
    """Raise with the advice to use --break if there is neither a cluster nor an open lab.

    The usual error for a missing cluster advises `up`, which would not begin a lab.
    """
    provider = cluster.local_platform(console).provider
    provider.check()
    if not provider.clusters():
        _read_progress(name)  # raises if no lab is open


def _check_installation(
    console: Console, platform: Platform, lab_cluster: Cluster, language: str, results: _Results
) -> int:
    """Check a cluster that a learner installs by hand. If it works, adopt it as an ordinary one."""
    require_healed(lab_cluster.spec.name)
    dry_run.stop_before_change()

    def print_result(lab_check: LabCheck, result: CheckResult) -> None:
        results.append((lab_check, result))
        print_lines(
            console, pages.format_checks([(lab_check, result)], lab_cluster.spec.name, language)
        )

    is_installed = by_hand.check(lab_cluster, print_result)
    if not is_installed:
        console.line(pages.format_unfinished(language))
        return EXIT_STATUS[FAILED]
    by_hand.adopt_cluster(platform, lab_cluster, console)
    console.line(pages.format_installed(lab_cluster.spec.name, language))
    return EXIT_STATUS[PASSED]


def solution(console: Console, name: str, lab: str | None, language: str) -> None:
    """Print the solution of a lab. Reading it early keeps the open lab from counting as solved.

    Args:
        lab: the name of a lab, or the number of a task of the exam; None for the open lab.
    """
    language = syllabus.choose_language(language)
    _require_no_exam(name)
    shown_lab = _find_requested_lab(name, lab)
    progress = study.load_progress(name)
    if progress and progress.lab == shown_lab.name and not progress.is_solved:
        dry_run.stop_before_change()
        study.save_progress(name, replace(progress, peeked=True))
    print_lines(console, pages.format_solution(shown_lab, name, language))


def _find_requested_lab(name: str, argument: str | None) -> CourseLab:
    """Return the lab with this name or task number, or the open lab if there is no argument."""
    if not argument:
        open_lab, _ = _read_open_lab(name)
        return open_lab
    if argument.isdecimal():
        return catalogue.find_lab(_find_lab_of_task(name, argument))
    return catalogue.find_lab(argument)


def _find_lab_of_task(name: str, number: str) -> str:
    open_exam = exam.load_open_exam(name)
    if open_exam is None:
        problem = f"{number} would be a task of an exam, but no exam is open in {name}"
        raise InvalidSpec(
            problem, todo=["name the lab instead; see all labs: kubedrill course --list"]
        )
    return open_exam.labs[parse_task_number(open_exam, number) - 1]


def parse_task_number(open_exam: exam.Exam, word: str) -> int:
    """Parse the number of an exam's task. Raise InvalidSpec if the exam has no such task."""
    valid_words = [str(number) for number in range(1, len(open_exam.labs) + 1)]
    if word not in valid_words:
        todo = [f"give a number from 1 to {len(open_exam.labs)}"]
        raise InvalidSpec(f"the exam has no task {word[:20]}", todo=todo)
    return int(word)


def undo(console: Console, name: str) -> None:
    """Undo the lab or the exam of a cluster."""
    progress = _read_progress(name)
    with lock_cluster(console, name) as (_, lab_cluster):
        _undo_lab(console, lab_cluster, progress, has_next_lab=False)


def _read_progress(name: str) -> LabProgress:
    progress = study.load_progress(name)
    if progress is None:
        raise KubedrillError(
            f"no lab is open in the cluster '{name}'",
            todo=[f"begin one: kubedrill course --break{name_flag(name)}"],
        )
    return progress


def _read_open_lab(name: str) -> tuple[CourseLab, LabProgress]:
    """Return the open lab, and the learner's progress in it. Raise unless a single lab is open."""
    progress = _read_progress(name)
    _require_no_exam(name)
    if not progress.is_clock_running:
        todo = [
            "if it was interrupted, run it again",
            f"or clean up: kubedrill course --undo{name_flag(name)}",
        ]
        raise KubedrillError(
            f"the last --break, --exam or --undo in {name} has not finished", todo=todo
        )
    if progress.lab == exam.OPEN_LAB_NAME:
        todo = [
            f"see the result: kubedrill course --exam --check{name_flag(name)}",
            f"or: kubedrill course --solution NUMBER{name_flag(name)}",
        ]
        raise KubedrillError(f"the exam in {name} is handed in", todo=todo)
    return catalogue.find_lab(progress.lab), progress


def _choose_next_lab(spec: ClusterSpec) -> CourseLab:
    """Return the next unsolved lab that fits the cluster; a random one if all are solved."""
    progress = study.load_progress(spec.name)
    solved_labs = study.load_best_times()
    fitting_labs = [
        lab for lab in catalogue.load_labs() if not practice.list_spec_mismatches(lab, spec)
    ]
    if not fitting_labs:
        raise KubedrillError(
            f"no lab fits {spec.name}",
            todo=["use a new cluster: kubedrill course --break --name repair"],
        )
    upcoming = study.list_upcoming(fitting_labs, solved_labs, progress.lab if progress else "")
    return upcoming[0] if upcoming else random.choice(fitting_labs)
