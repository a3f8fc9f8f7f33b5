"""Code that all tasks share: errors as exit statuses, and words without a flag. Imports nothing slow."""

from __future__ import annotations

import atexit
import functools
import gc
import inspect
import re
import shlex
import sys
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from invoke import tasks as invoke_tasks
from invoke.collection import Collection
from invoke.exceptions import ParseError
from invoke.parser.argument import Argument
from invoke.parser.context import ParserContext, to_flag
from invoke.program import Program
from invoke.tasks import Task

from kubedrill import endings
from kubedrill.cli import dry, invoke_flags

if TYPE_CHECKING:
    from kubedrill.console import Console

NAME = "which cluster (default: lab)"
# Help for tasks that work on clusters of kubedrill's own and on any other.
ANY_CLUSTER = {
    "context": "context of your kubeconfig, for a cluster that kubedrill did not create",
    "kubeconfig": "another file than kubectl's (default: $KUBECONFIG or ~/.kube/config)",
    "name": "cluster of kubedrill's own (default: lab)",
    "image": "name of the image with the probes, as the cluster's nodes pull it",
    "pull_secret": "name of the Secret in the namespace kubedrill with which nodes pull the image",
}
# A task creates mostly modules, which are never garbage. Looking for garbage every 700 objects took a twelfth of the
# time that a task's imports take.
gc.set_threshold(20_000)
# At the end of the process there is no garbage either. Looking for it would take 0.05 to 0.15 s.
atexit.register(gc.freeze)


def friendly(body: Callable[..., int | None]) -> Callable[..., None]:
    """Make a task print errors for people, and exit with a status.

    The status is 0 (done), 1 (failed), 130 (interrupted by Ctrl-C), 143 (ended by SIGTERM), 129 (the terminal was
    closed) or 141 (nobody reads the output), or the one that the task returns. An interrupted task cleans up before it
    exits.
    """

    @functools.wraps(body)
    def wrapped(*args: Any, **kwargs: Any) -> None:
        from kubedrill.console import fail
        from kubedrill.errors import KubedrillError

        with endings.heeded():
            try:
                status = body(*args, **kwargs)
            except KubedrillError as error:
                fail(error)
                sys.exit(1)
            except (OSError, RuntimeError) as error:
                from kubedrill.system_errors import explained

                if (known := explained(error)) is None:
                    raise
                fail(known)
                sys.exit(1)
            except KeyboardInterrupt:
                sys.exit(endings.status())
        if status:
            sys.exit(status)

    return wrapped


class Command(Task):  # type: ignore[type-arg]
    """Task of kubedrill's: it obeys Invoke's `--dry` and `--echo`, and leaves `-h` to `--help`."""

    def get_arguments(self, ignore_unknown_help: bool | None = None) -> list[Argument]:
        """Return the flags. `-h` is dropped after Invoke has assigned all short flags, so that no other one moves."""
        told = dict(self.help)
        found = super().get_arguments(ignore_unknown_help)
        self.help = told  # get_arguments empties it
        for one in found:
            one.names = tuple(name for name in one.names if name != "h")
        return found

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        """Run the task. With `--dry`, run it only if it changes nothing; else say what it would do."""
        settings = args[0].config.run
        if not (settings.dry or settings.echo):
            return super().__call__(*args, **kwargs)
        call = inspect.signature(self.body).bind(*args, **kwargs)
        call.apply_defaults()
        for flag, wanted in (("show_commands", settings.echo), ("dry_run", settings.dry)):
            if wanted and flag in call.arguments:
                call.arguments[flag] = True
        if settings.dry and (effect := dry.effect(self.name.replace("_", "-"), call.arguments)):
            return friendly(console().line)(f"dry run, nothing was changed: this would {effect}")
        return super().__call__(*call.args, **call.kwargs)


def task(*, klass: type[Command] = Command, **options: Any) -> Callable[[Callable[..., None]], Command]:
    """Declare a task of kubedrill's. The options are those of Invoke's decorator."""
    return invoke_tasks.task(klass=klass, **options)


class MustName(Command):
    """Task with required words, such as the name of a node."""


class MayName(Command):
    """Task with an optional word for the argument `word`. invoke itself supports only required ones."""

    word = ""


class MayNameNode(MayName):
    """Task for one node, or for all nodes."""

    word = "node"


class MayNameLesson(MayName):
    """Task for one lesson, or for the list of all lessons."""

    word = "lesson"


class MayNameCheckpoint(MayName):
    """Task for one checkpoint, or for the list of checkpoints."""

    word = "checkpoint"


class DrillNames(MayName):
    """Task that takes any number of drill names."""

    word = "drill"


class TakesCommand(MustName):
    """Task whose last required argument is a command: the rest of the line, as `docker exec` takes it."""


def flagged(typed: Sequence[str], tasks: Collection, core: ParserContext) -> list[str]:
    """Return a command line with each word behind its flag: `shell worker-1` gives `shell --node worker-1`.

    If the line asks for the help of a task, only that request is returned.

    Args:
        typed: the command line from its first task on.

    Raises:
        ParseError: a task would ignore a part of the line.
    """
    left = deque(typed)
    done: list[str] = []
    while left:
        name = left.popleft()
        if not name or name not in tasks:
            return [*done, name, *left]  # invoke says what is wrong
        own = _context(tasks[name])
        words, of_invoke = _flagged(tasks[name], own, left, tasks, core)
        if "--help" in of_invoke:
            # invoke would take `--help` for a missing word.
            return [name, *(part for one in own.positional_args for part in (to_flag(str(one.name)), "")), "--help"]
        # Invoke's own flags come last: while a word is missing, invoke would take even `--dry` for that word.
        done += [name, *words, *of_invoke]
    return done


def _context(task: Task[Any]) -> ParserContext:
    told = dict(task.help)
    own = ParserContext(args=task.get_arguments(ignore_unknown_help=True))
    task.help = told  # get_arguments empties it
    return own


def _flagged(
    task: Task[Any], own: ParserContext, left: deque[str], tasks: Collection, core: ParserContext
) -> tuple[list[str], list[str]]:
    """Take one task's part off the line. Return its words and flags, and the flags of Invoke among them."""
    flags = {flag: one.flags[flag] for one in (core, own) for flag in one.flag_names() if flag in one.flags}
    missing: list[Any] = own.missing_positional_args
    if isinstance(task, MayName) and task.word:
        missing = [own.args[task.word]]
    done: list[str] = []
    of_invoke: list[str] = []
    given: list[Any] = []
    while left:
        command = isinstance(task, TakesCommand) and missing[:1] == own.positional_args[-1:]
        if left[0] == "--" and not command:
            if isinstance(task, Command) and len(left) > 1 and "--help" not in of_invoke:
                raise ParseError(f"kubedrill: nothing may follow '--' here, but '{left[1]}' does; nothing was changed")
            done += left
            left.clear()
        elif left[0].startswith("-") and left[0] not in ("-", "--"):
            flag, words = _flag(left, flags)
            if flags.get(flag) is core.flags["--help"]:
                words = ["--help"]
            (of_invoke if flag in core.flags and flag not in own.flags else done).extend(words)
            given.append(flags.get(flag))
            missing = [one for one in missing if one.kind is list or one not in given]
        elif not missing or (missing[0].kind is list and given and left[0] in tasks):
            break
        else:
            word = _command(left) if command else left.popleft()
            done += [to_flag(missing[0].name), word]
            missing = missing if missing[0].kind is list else missing[1:]
    if "--help" not in of_invoke and any(one.positional and one.kind is not list for one in missing):
        return done, []  # invoke asks for the missing word
    return done, of_invoke


def _flag(left: deque[str], flags: Mapping[str, Argument]) -> tuple[str, list[str]]:
    """Take a flag and its value off the line; of a group such as -kn, the first flag. Return its name and its words.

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
    """Take a command off the line. A single word is a line for bash, and several words reach the program unchanged."""
    after = list(left)[1:]
    if left[0] == "--":
        left.popleft()
    # Flags of the task may follow a command line in quotes, and --name also a single word.
    elif re.search(r"\s", left[0]) or re.fullmatch(r"--name[= ]\S+", " ".join(after)):
        return left.popleft()
    words = list(left)
    left.clear()
    return words[0] if len(words) == 1 else shlex.join(words)


def _parse_tasks(self: Program) -> None:
    typed = [] if self.args.help.value else self.core.unparsed
    if typed and self.core.remainder:  # what follows `--`, but no longer word by word
        typed = [*typed, *self.argv[self.argv.index("--") :]]
    self.core.unparsed = flagged(typed, self.collection, self.initial_context)
    _parse(self)
    if any(isinstance(self.collection[one.name], Command) for one in self.tasks) and not self.args.help.value:
        invoke_flags.check(self)


# invoke's parser knows a fixed number of words for each task, and takes every flag for its own. The program `invoke`
# loads these tasks between reading the command line and parsing it, and has no other place to change that.
_parse = Program.parse_tasks
Program.parse_tasks = _parse_tasks  # type: ignore[method-assign]


def console(show_commands: bool = False) -> Console:
    """Create the console that tells the user about progress."""
    from kubedrill.console import Console

    return Console(show_commands=show_commands)
