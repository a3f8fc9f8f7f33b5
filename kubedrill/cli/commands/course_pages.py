"""The pages of `course` that need no cluster. To start fast, they import no code for clusters."""

import difflib
import shlex
from collections.abc import Iterable

from kubedrill.cli import habits
from kubedrill.learn.course import (
    catalogue,
    curriculum,
    overview,
    pages,
    study,
    syllabus,
)
from kubedrill.learn.course.catalogue import CourseLab
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.terminal.console import Console
from kubedrill.system.terminal.hints import DEFAULT_CLUSTER, name_flag


def course(
    console: Console, name: str | None, language: str, cluster_name: str = DEFAULT_CLUSTER
) -> None:
    """Print a page of the course.

    Args:
        name: a lab, a domain, a lesson, or 'lessons' for the list of lessons; None for the
            overview.
        language: 'en' or 'zh'; '' for the language of the locale.
    """
    language = syllabus.choose_language(language)
    lessons = syllabus.load_lessons()
    labs = {lab.name: lab for lab in catalogue.load_labs()}
    lesson_names = [lesson.name for lesson in lessons]
    page_names = [*lesson_names, *labs, *curriculum.domains(), overview.LESSONS_ARGUMENT]
    progress = study.load_progress(cluster_name)
    open_lab_name = ""
    if progress and progress.is_clock_running and progress.lab in labs:
        open_lab_name = progress.lab
    if not name:
        is_unfinished = progress is not None and not progress.is_clock_running
        lines = overview.format_start_page(
            list(labs.values()),
            study.load_best_times(),
            cluster_name,
            language,
            open_lab_name,
            is_unfinished=is_unfinished,
        )
    elif name not in page_names:
        raise _build_no_page_error(name, page_names, labs.values(), cluster_name)
    elif name in labs:
        lines = pages.format_report(
            labs[name], cluster_name, language, has_begun=name == open_lab_name
        )
    elif name in curriculum.domains():
        lines = overview.format_labs_page(
            list(labs.values()), study.load_best_times(), cluster_name, language, name
        )
    elif name == overview.LESSONS_ARGUMENT:
        lines = syllabus.format_contents(lessons, language)
    else:
        lines = syllabus.format_lesson(syllabus.find_lesson(name), cluster_name, language)
    print_lines(console, lines)


def list_labs(
    console: Console, name: str, domain: str | None, language: str
) -> list[dict[str, object]]:
    """Print the labs by domain, or those of one domain. Return them for JSON."""
    if domain and domain not in curriculum.domains():
        domains = f"domains: {', '.join(curriculum.domains())}"
        todo = ["see all labs: kubedrill course --list"]
        raise InvalidSpec(f"there is no domain '{domain}'", evidence=[domains], todo=todo)
    language = syllabus.choose_language(language)
    labs = study.sort_for_study(catalogue.load_labs())
    best_times = study.load_best_times()
    print_lines(console, overview.format_labs_page(labs, best_times, name, language, domain or ""))
    return [
        {
            "name": lab.name,
            "domain": lab.domain.name,
            "level": lab.level,
            "minutes": lab.minutes,
            "solved": lab.name in best_times,
        }
        for lab in labs
        if domain in (None, lab.domain.name)
    ]


def print_lines(console: Console, lines: Iterable[str]) -> None:
    for line in lines:
        console.line(line)


def _build_no_page_error(
    name: str, page_names: list[str], labs: Iterable[CourseLab], cluster_name: str
) -> InvalidSpec:
    """Return the error for an unknown page, with the labs of that topic or a similar name."""
    problem = f"there is no lesson or lab '{name}'"
    labs_of_topic = [lab.name for lab in labs if name in lab.covers]
    guesses = difflib.get_close_matches(name, page_names, n=1, cutoff=0.5)
    if labs_of_topic:
        problem += f"; this topic has the labs: {', '.join(labs_of_topic)}"
    elif guesses and name not in habits.ADVICE_BY_COURSE_WORD:
        problem += f"; did you mean '{guesses[0]}'?"
    advice = habits.advise_course_flag(name, shlex.split(name_flag(cluster_name)))
    todo = advice or ["see all labs: kubedrill course --list"]
    return InvalidSpec(problem, todo=todo)
