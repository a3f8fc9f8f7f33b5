"""Declare the command `course`: lessons, labs and mock exams for the CKA."""

from invoke.context import Context

from kubedrill.cli.declaration import READS_ONLY, ByFlag, DefaultCluster, HelpGroup
from kubedrill.cli.task import JSON_HELP, STRICT_NAME_HELP, UNNAMED, console, task
from kubedrill.system.terminal.hints import name_flag


@task(
    group=HelpGroup.DAILY,
    rank=7,
    # Lessons must not guess: their commands end with `kubedrill down`. Nor must the flags that undo
    # a lab, which may restore a checkpoint.
    cluster=ByFlag(
        DefaultCluster.OPTIONAL,
        break_=DefaultCluster.NAMED,
        undo=DefaultCluster.NAMED,
        exam=DefaultCluster.NAMED,
        hint=DefaultCluster.ONLY_ONE,
        check=DefaultCluster.ONLY_ONE,
        solution=DefaultCluster.ONLY_ONE,
    ),
    effect=ByFlag(
        READS_ONLY,
        break_=(
            "undo the last lab of {cluster} and break it for another, "
            "and create it first if it is missing"
        ),
        hint="spend a hint of the lab in {cluster}",
        check="check {cluster} with test pods, and record the result",
        exam=(
            "break {cluster} for an exam unless one is running, "
            "and create it first if it is missing"
        ),
        solution="show the solution of a lab, which then does not count as solved",
        undo="undo the lab in {cluster}",
    ),
    word="lesson",
    gives_verdict=True,
    help={
        "lesson": (
            "a lab, a domain, a lesson, 'lessons', or the number of a task of an exam (default: "
            "what comes next)"
        ),
        "language": "en or zh (default: your locale's, else en)",
        "break_": (
            "undo the last lab, and begin another (default: the next one in the order of study)"
        ),
        "hint": "show the next hint",
        "check": "check whether the lab is solved, or with --exam, hand in",
        "solution": (
            "show how to find and fix the cause; an unsolved lab then does not count as solved"
        ),
        "undo": "undo the lab or the exam, solved or not",
        "exam": (
            "begin a timed exam, or show the one that is running; with a number, only that task"
        ),
        "seed": (
            "with --exam: a word that chooses the labs, the same for everybody (default: "
            "a random one)"
        ),
        "json": f"with --check or --list: {JSON_HELP}",
        "name": f"{STRICT_NAME_HELP}; --hint, --check and --solution also take the only one",
        "list": "list all labs by domain, with title, level and minutes",
        "wait": "with --check: repeat the checks for as long as a correct fix can take to show",
        "form": (
            "with --exam: twelve tasks at once (default), "
            "or four repairs of nodes and control planes in turn"
        ),
    },
    values={"language": "en|zh", "form": "tasks|repairs"},
)
def course(
    _: Context,
    lesson: str | None = None,
    language: str = "",
    break_: bool = False,
    hint: bool = False,
    check: bool = False,
    solution: bool = False,
    undo: bool = False,
    name: str = UNNAMED,
    exam: bool = False,
    seed: str = "",
    json: bool = False,
    list: bool = False,
    wait: bool = False,
    form: str = "",
) -> int:
    """Take lessons, repair broken clusters in labs, and sit an exam.

    Examples:
        kubedrill course  # where to begin, and your progress
        kubedrill course --list
        kubedrill course --break no-room
        kubedrill course --check
        kubedrill course --exam --seed class-a
        kubedrill course --exam --form repairs
    """
    from kubedrill.cli import json_output

    json_output.require_result("--check or --list", as_json=json, has_result=check or list)
    only_shows_page = not any([break_, hint, check, solution, undo, exam, seed, wait, form])
    if only_shows_page:
        from kubedrill.cli.commands import course_pages

        if list:
            with json_output.reporting(as_json=json) as document:
                document["labs"] = course_pages.list_labs(console(), name, lesson, language)
        else:
            course_pages.course(console(), lesson, language, name)
        return 0
    from kubedrill.cli.commands import course as course_commands
    from kubedrill.cli.commands import exam as exam_commands
    from kubedrill.system.errors import InvalidSpec

    # These flags exclude each other, except that `--exam --check` hands in an exam.
    course_commands.require_at_most_one_mode(break_, hint, check or exam, solution, undo, list)
    exam_commands.require_valid_flags(
        name, is_exam=exam, check=check, seed=seed, lab=lesson, form=form
    )
    if wait and (exam or not check):
        raise InvalidSpec(
            "--wait is for the checks of a lab",
            todo=[f"kubedrill course --check --wait{name_flag(name)}"],
        )
    if exam and check:
        return exam_commands.hand_in(console(), name, language, as_json=json)
    if exam and lesson:
        exam_commands.show_task(console(), name, lesson, language)
    elif exam:
        exam_commands.begin(console(), name, seed, language, form)
    elif break_:
        course_commands.begin(console(), name, lesson, language)
    elif hint:
        course_commands.hint(console(), name, language)
    elif check:
        return course_commands.check(console(), name, language, wait=wait, as_json=json)
    elif solution:
        course_commands.solution(console(), name, lesson, language)
    else:
        course_commands.undo(console(), name)
    return 0
