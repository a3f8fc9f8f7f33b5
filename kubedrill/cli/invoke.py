"""Fit Invoke to kubedrill's commands: words without a flag, help, and mistakes.

Imports nothing slow.
"""

from __future__ import annotations

import itertools
import re
import shlex
import signal
import sys
from collections import deque
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, TypeGuard

from invoke.collection import Collection
from invoke.exceptions import Exit, ParseError
from invoke.parser.argument import Argument
from invoke.parser.context import ParserContext, to_flag
from invoke.program import Program
from invoke.tasks import Task

from kubedrill._renamed import moved_names
from kubedrill.cli import habits, invoke_flags, short_flags
from kubedrill.cli import help as help_texts
from kubedrill.cli.exit_status import ERROR
from kubedrill.cli.exit_status import friendly as friendly
from kubedrill.cli.invoke_flags import refusal
from kubedrill.cli.task import (
    CommandTask,
    DrillNames,
    Gating,
    MayName,
    MayNameCluster,
    TakesCommand,
)
from kubedrill.system import endings


def flagged(typed: Sequence[str], tasks: Collection, core: ParserContext) -> list[str]:
    """Return a command line with each word behind its flag:
    `shell worker-1` gives `shell --node worker-1`.

    If the line asks for the help of a task, only that request is returned.

    Args:
        typed: the command line from its first task on.
    """
    left, before = deque(typed), ""
    done: list[str] = []
    while left:
        name = left.popleft()
        if not name or name not in tasks:
            if _all_ours(tasks) or (before and isinstance(tasks[before], CommandTask)):
                raise habits.unknown_command(name, list(tasks.task_names), before)
            return [*done, name, *left]  # invoke says what is wrong
        before = name
        own = _context(tasks[name])
        words, of_invoke = _flagged(tasks[name], own, left, tasks, core)
        if "--help" in of_invoke:
            # invoke would take `--help` for a missing word.
            return [
                name,
                *(
                    part
                    for argument in own.positional_args
                    for part in (to_flag(str(argument.name)), "")
                ),
                "--help",
            ]
        if _is_ours(tasks[name]) and tasks[name].optional and not own.positional_args:
            # After `test --host`, invoke would take `--dry` for the optional value.
            done += [name, *of_invoke, *words]
            continue
        # Invoke's own flags come last: while a word is missing, invoke would take even `--dry` for
        # that word.
        done += [name, *words, *of_invoke]
    return done


def _all_ours(tasks: Collection) -> bool:
    """Return false for the tasks of a user who has imported kubedrill's among them."""
    return not tasks.collections and all(
        isinstance(task, CommandTask) for task in tasks.tasks.values()
    )


def _is_ours(task: Task[Any]) -> TypeGuard[CommandTask]:
    """Return false for a user's task, even if it has one of kubedrill's classes."""
    return isinstance(task, CommandTask) and task.declaration.group is not None


def _context(task: Task[Any]) -> ParserContext:
    told = dict(task.help)
    own = ParserContext(args=task.get_arguments(ignore_unknown_help=True))
    task.help = told  # get_arguments empties it
    return own


def _flagged(
    task: Task[Any], own: ParserContext, left: deque[str], tasks: Collection, core: ParserContext
) -> tuple[list[str], list[str]]:
    """Take one task's part off the line.

    Return its words and flags, and the flags of Invoke among them.
    """
    flags = {
        flag: context.flags[flag]
        for context in (core, own)
        for flag in context.flag_names()
        if flag in context.flags
    }
    missing: list[Any] = own.missing_positional_args
    if isinstance(task, MayName) and task.word:
        missing = [own.args[task.word]]
    done: list[str] = []
    of_invoke: list[str] = []
    given: list[Any] = []
    taken: list[str] = []
    node = node_flag = ""
    while left:
        command = isinstance(task, TakesCommand) and missing[:1] == own.positional_args[-1:]
        if left[0] == "--" and not command:
            if isinstance(task, CommandTask) and len(left) > 1 and "--help" not in of_invoke:
                raise ParseError(
                    f"kubedrill: nothing may follow '--' here, but '{left[1]}' does; "
                    "nothing was changed"
                )
            done += left
            left.clear()
        elif left[0].startswith("-") and left[0] not in ("-", "--"):
            flag, words = _known_flag(task, own, left, flags)
            if flags.get(flag) is core.flags["--help"]:
                words = ["--help"]
            (of_invoke if flag in core.flags and flag not in own.flags else done).extend(words)
            if (
                isinstance(task, MayNameCluster)
                and flags.get(flag) is own.args["name"]
                and to_flag("name") in taken
            ):
                raise refusal(f"{task.typed_name} was given two clusters", "name one of them")
            _require_once(task, flags[flag] if flag in own.flags else None, given)
            given.append(flags.get(flag))
            if flag in own.flags and flags[flag].name == "node":
                node = _read_value(flag, words)
                node_flag = flag
            missing = [
                argument for argument in missing if argument.kind is list or argument not in given
            ]
        elif (
            not missing
            or (
                missing[0].kind is list
                and left[0] in tasks.task_names
                and _has_chosen(task, given, taken)
            )
            or (isinstance(task, MayNameCluster) and _is_no_name(left[0], tasks))
        ):
            break
        else:
            word = _command(left) if command else left.popleft()
            done += [to_flag(missing[0].name), word]
            taken.append(to_flag(missing[0].name))
            if missing[0].name == "node":
                node = word
            missing = missing if missing[0].kind is list else missing[1:]
    if node and _is_ours(task) and "--help" not in of_invoke:
        habits.require_node_not_cluster(task.typed_name, node, node_flag)
    if "--help" not in of_invoke and (
        lacking := [
            argument for argument in missing if argument.positional and argument.kind is not list
        ]
    ):
        if not isinstance(task, CommandTask):
            return done, []  # invoke reports the missing word
        name = task.typed_name
        needed = " and ".join(help_texts.value(task, argument) for argument in lacking)
        raise refusal(f"{name} needs {needed}", f"for example: {help_texts.example(task)}")
    return done, of_invoke


def _has_chosen(task: Task[Any], given: Sequence[Argument | None], taken: Sequence[str]) -> bool:
    """Return whether a command's name may end a list of words.

    `scenario --fresh upgrade` names a drill.
    """
    if isinstance(task, DrillNames) and not taken:
        return any(flag and flag.name in ("drill", "all", "list") for flag in given)
    return bool(given)


def _require_once(task: Task[Any], argument: Argument | None, given: Sequence[Argument]) -> None:
    """Raise for a second value of a flag that takes one. Invoke would read it as a command."""
    if not isinstance(task, CommandTask) or argument is None or argument not in given:
        return
    if argument.takes_value and argument.kind is not list:
        flag, value = to_flag(argument.names[0]), help_texts.value(task, argument)
        raise refusal(f"{flag} was given twice", f"give it once: {flag} {value}")


def _is_no_name(word: str, tasks: Collection) -> bool:
    return not word or word in tasks or habits.is_mistyped(word, tasks.task_names)


def _known_flag(
    task: Task[Any], own: ParserContext, left: deque[str], flags: Mapping[str, Argument]
) -> tuple[str, list[str]]:
    """Take a flag off the line, as `_flag` does. `-o json` is `--json`."""
    if not isinstance(task, CommandTask):
        return _flag(left, flags)
    if _is_ours(task) and left[0] == "--dry-run":
        left[0] = "--dry"
    if _take_request_for_json(task, own, left):
        return "--json", ["--json"]
    name, (flag, words) = task.typed_name, _flag(left, flags)
    if flag in own.inverse_flags or {"-h", "--help"} & set(left):
        return flag, words
    if flag not in flags:
        raise habits.unknown_flag(flag, name, own.flag_names())
    if flag in own.flags and flags[flag].takes_value and not flags[flag].optional:
        given = _read_value(flag, words)
        # The value of --arguments is for the user's runbook, which may have a dry run of its own.
        if _is_ours(task) and words[1:] == ["--dry-run"] and flag != "--arguments":
            raise refusal(f"{flag} needs a value before --dry-run")
        if (
            words == [flag]
            or given in own.flags
            or (flags[flag].kind is int and not given.isdecimal())
        ):
            shown = f"{to_flag(flags[flag].names[0])} {help_texts.value(task, flags[flag])}"
            raise refusal(f"{flag} needs a value: {shown}", f"see: invoke {name} --help")
    return flag, words


def _take_request_for_json(task: CommandTask, own: ParserContext, left: deque[str]) -> bool:
    """Take kubectl's `-o json` off the line if it means the switch --json. Return if it did."""
    if "--json" not in own.flags or own.flags["--json"].takes_value:
        return False
    if left[0].startswith("-o") and task.typed_name in short_flags.JSON_IS_A_VALUE:
        return False
    for size in (1, 2):
        if re.fullmatch(r"(-o ?=?|--output[ =])json", " ".join(itertools.islice(left, size))):
            for _ in range(size):
                left.popleft()
            return True
    return False


def _read_value(flag: str, words: Sequence[str]) -> str:
    """Return the value in the words of one flag: `-n x`, `-nx` or `--name=x`."""
    if len(words) > 1:
        return words[1]
    return words[0].removeprefix(flag).removeprefix("=")


def _flag(left: deque[str], flags: Mapping[str, Argument]) -> tuple[str, list[str]]:
    """Take a flag and its value off the line; of a group such as -kn, the first flag.

    Return its name and its words.

    Raises:
        ParseError: `--dry` stands where the flag's value is missing.
    """
    word = left.popleft()
    flag = word.partition("=")[0] if word.startswith("--") else word[:2]
    valued = flag in flags and flags[flag].takes_value and not flags[flag].optional
    if not valued and flag in flags and not word.startswith("--") and word[2:3] not in ("", "="):
        left.appendleft(f"-{word[2:]}")
        return flag, [flag]
    if not (valued and word == flag and left) or left[0] in ("-h", "--help"):
        return flag, [word]
    if left[0] in ("-R", "--dry"):
        raise ParseError(f"kubedrill: {flag} needs a value before {left[0]}; nothing was changed")
    return flag, [word, left.popleft()]


def _command(left: deque[str]) -> str:
    """Take a command off the line.

    A single word is a line for bash, and several words reach the program unchanged.
    """
    after = list(left)[1:]
    if left[0] == "--":
        left.popleft()
    # Flags of the task may follow a command line in quotes, and --name also a single word.
    elif re.search(r"\s", left[0]) or re.fullmatch(r"--name[= ]\S+", " ".join(after)):
        return left.popleft()
    words = list(left)
    left.clear()
    return words[0] if len(words) == 1 else shlex.join(words)


def _read_leading_dry_run(self: Program) -> None:
    """Parse Invoke's own flags again, with `--dry` for each `--dry-run` before the command."""
    values = [argument.value for argument in self.args.values()]
    if "--dry-run" in (*self.core.unparsed[:1], *values):
        words = list(self.argv)
        words[words.index("--dry-run")] = "--dry"
        self.parse_core(words)
        _read_leading_dry_run(self)


def _parse_tasks(self: Program) -> None:
    _read_leading_dry_run(self)
    typed = [] if self.args.help.value else self.core.unparsed
    if typed and self.core.remainder:  # what follows `--`, but no longer word by word
        typed = [*typed, *self.argv[self.argv.index("--") :]]
    if _all_ours(self.collection):
        typed = habits.translated(_without_question(self, typed), lambda line: _parses(self, line))
        if isinstance(topic := self.args.help.value, str) and topic not in self.collection:
            raise habits.unknown_command(topic, list(self.collection.task_names))
    try:
        self.core.unparsed = flagged(typed, self.collection, self.initial_context)
        _parse(self)
    except ParseError as error:
        if "--json" in typed:
            from kubedrill.cli.drill_runs import document

            document.print_refusal(typed, str(error))
        if (
            typed
            and typed[0] in self.collection.task_names
            and isinstance(self.collection[typed[0]], Gating)
        ):
            raise Exit(str(error), code=ERROR) from None
        raise
    if (
        any(isinstance(self.collection[task.name], CommandTask) for task in self.tasks)
        and not self.args.help.value
    ):
        invoke_flags.check(self)


def _parses(self: Program, line: list[str]) -> bool:
    """Return whether a line has only known commands and flags, and all required words."""
    try:
        flagged(line, self.collection, self.initial_context)
    except ParseError:
        return False
    return True


def _without_question(self: Program, typed: list[str]) -> list[str]:
    """Respond to `version` and `help`, and turn `help COMMAND` into `COMMAND --help`."""
    if typed[:1] == ["version"]:
        print_version()
        raise Exit
    if typed == ["help"]:
        _print(help_texts.overview(self.collection.tasks))
        raise Exit
    return [*typed[1:], "--help"] if typed[:1] == ["help"] else typed


def _parse_cleanup(self: Program) -> None:
    """Print kubedrill's help instead of Invoke's.

    End without a traceback if nobody reads a list to its end.
    """
    if self.args.complete.value:
        _complete(self)
    topic = self.args.help.value
    nothing = not (topic or self.tasks or self.args.list.value or self.args.complete.value)
    if (topic is True or nothing) and _all_ours(self.collection):
        _print(help_texts.overview(self.collection.tasks))
        raise Exit
    if (
        isinstance(topic, str)
        and topic in self.collection
        and isinstance(found := self.collection[topic], CommandTask)
    ):
        _print(help_texts.of_command(topic, found, found.get_arguments()))
        raise Exit
    try:
        try:
            _cleanup(self)
        finally:
            if sys.stdout is not None:
                sys.stdout.flush()
    except BrokenPipeError:
        endings.discard(sys.stdout)
        sys.exit(128 + signal.SIGPIPE)


def _complete(self: Program) -> None:
    """Respond to Invoke's completion scripts, and exit. Leave a user's own tasks to Invoke."""
    from kubedrill.cli.completion import candidates

    tasks: dict[str, Task[Any]] = {}
    for name, aliases in self.collection.task_names.items():
        tasks |= dict.fromkeys([name, *aliases], self.collection[name])
    typed_tasks = [tasks[word] for word in self.core.remainder.split() if word in tasks]
    if not (_all_ours(self.collection) or any(map(_is_ours, typed_tasks))):
        return
    output = candidates.respond_to_invoke(self.core.remainder, tasks)
    if output is not None:
        _print(output)
        raise Exit


def print_version() -> None:
    """Print kubedrill's version, with its commit if that is known."""
    from kubedrill.system import version

    _print(f"kubedrill {version.describe()}\n")


@friendly
def _print(text: str) -> None:
    from kubedrill.terminal.console import raw

    raw(text)


# invoke's parser knows a fixed number of words for each task, and takes every flag for its own. The
# program `invoke` loads these tasks between reading the command line and parsing it, and has no
# other place to change that.
_parse, _cleanup = Program.parse_tasks, Program.parse_cleanup
Program.parse_tasks = _parse_tasks  # type: ignore[method-assign]
Program.parse_cleanup = _parse_cleanup  # type: ignore[method-assign]

# Released names that have moved to other modules.
_MOVED = {
    "ANY_CLUSTER": "kubedrill.cli.task",
    "MayNameCheckpoint": "kubedrill.cli.task",
    "MayNameLesson": "kubedrill.cli.task",
    "MayNameNode": "kubedrill.cli.task",
    "MustName": "kubedrill.cli.task",
    "NAME": "kubedrill.cli.task",
    "console": "kubedrill.cli.task",
}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)
