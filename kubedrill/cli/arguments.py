"""Turn positional arguments into flags, and refuse the flags that Invoke would misread.

Invoke has no optional positional argument, and none that takes several words or the rest of the
line. To tell these words from the values of flags, this module has to walk the whole line. Invoke
then parses the result.
"""

import re
import shlex
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import pairwise

from invoke.collection import Collection
from invoke.exceptions import ParseError
from invoke.parser.argument import Argument
from invoke.parser.context import ParserContext, to_flag

from kubedrill.cli import habits
from kubedrill.cli.help import find_example, find_placeholder
from kubedrill.cli.invoke_flags import build_refusal
from kubedrill.cli.task import CommandTask

_HELP_FLAGS = ("-h", "--help")
_DRY_FLAGS = ("--dry", "--dry-run", "-R")
# The only flags of Invoke that may follow a command, each with its name. Users would take the
# others for the command's: `prune -d` would delete, and `down -c shop` would remove `lab`.
_INVOKE_SWITCHES = {
    **dict.fromkeys(_HELP_FLAGS, "help"),
    **dict.fromkeys(_DRY_FLAGS, "dry"),
    "--debug": "debug",
    "--echo": "echo",
    "--version": "version",
}


@dataclass
class RewrittenLine:
    """A command line for Invoke's parser.

    Args:
        words: the commands with their flags: `shell worker-1` gives `shell --node worker-1`.
        switches: the names of Invoke's own flags that stood among these words.
        help_topic: the command whose help the line asks for. There are no `words` then.
        help_drills: the drills whose help it asks for instead.
    """

    words: list[str] = field(default_factory=list)
    switches: set[str] = field(default_factory=set)
    help_topic: str = ""
    help_drills: Sequence[str] = ()


def rewrite(typed: Sequence[str], tasks: Collection) -> RewrittenLine:
    """Rewrite a command line that begins with a command, or raise ParseError."""
    unread = deque(typed)
    line = RewrittenLine()
    previous_name = ""
    while unread:
        name = unread.popleft()
        if not name or name not in tasks:
            raise habits.build_unknown_command_error(name, list(tasks.task_names), previous_name)
        previous_name = name
        line.words.append(name)
        try:
            _CommandReader(tasks[name], tasks, unread, line).read()
        except ParseError:
            # Who asks for help gets it despite a mistake. In `exec`, -h may be for the node.
            if tasks[name].takes_shell_command or set(_HELP_FLAGS).isdisjoint(unread):
                raise
            line.switches.add("help")
        if "help" in line.switches:
            drills = [value for flag, value in pairwise(line.words) if flag == "--drill"]
            is_about_drills = tasks[name].word == "drill"
            return RewrittenLine(help_topic=name, help_drills=drills if is_about_drills else ())
    return line


class _CommandReader:
    """Moves the flags and positional arguments of one command from `unread` to `line`."""

    def __init__(
        self, task: CommandTask, tasks: Collection, unread: deque[str], line: RewrittenLine
    ) -> None:
        self._task = task
        self._tasks = tasks
        self._unread = unread
        self._line = line
        self._context = ParserContext(args=task.get_arguments(ignore_unknown_help=True))
        self._flag_names = self._context.flag_names()
        # The positional arguments that can still take a value, in their order.
        self._unfilled: list[Argument] = self._context.missing_positional_args
        if task.word:
            self._unfilled = [self._context.args[task.word]]
        self._given_names: set[str] = set()
        self._has_flag = False

    def read(self) -> None:
        while self._unread and "help" not in self._line.switches:
            word = self._unread[0]
            is_shell_command = self._task.takes_shell_command and self._is_next("command")
            if word == "--" and (not is_shell_command or len(self._unread) == 1):
                self._unread.popleft()
                if self._unread:
                    raise build_refusal(
                        f"nothing may follow '--' here, but '{self._unread[0]}' does"
                    )
            elif word.startswith("-") and word not in ("-", "--"):
                self._read_flag()
            elif self._ends_command(word):
                break
            elif is_shell_command:
                self._give(self._unfilled[0], _take_shell_command(self._unread))
            else:
                self._give(self._unfilled[0], self._unread.popleft())
        if "help" not in self._line.switches:
            self._require_all_words()

    def _is_next(self, parameter: str) -> bool:
        return bool(self._unfilled) and self._unfilled[0].name == parameter

    def _ends_command(self, word: str) -> bool:
        """Return whether a word is no argument of this command, and so must be the next command."""
        if not self._unfilled:
            return True
        if self._is_next("name"):
            # The cluster's name is optional, so a misspelled command is not taken for it.
            is_command = not word or word in self._tasks
            return is_command or habits.is_mistyped(word, self._tasks.task_names)
        # A drill may be named like a command, as in `scenario --fresh upgrade`.
        if self._is_next("drill") and self._given_names.isdisjoint(("drill", "all", "list")):
            return False
        takes_list = self._unfilled[0].kind is list
        return takes_list and self._has_flag and word in self._tasks.task_names

    def _read_flag(self) -> None:
        """Read the next flag with its value: `--name x`, `--name=x`, `-n x`, `-nx`, or `-v`."""
        word = self._unread.popleft()
        flag = word.partition("=")[0] if word.startswith("--") else word[:2]
        rest = word.removeprefix(flag)
        flags = self._context.flags
        self._has_flag = True
        if flag in flags and flags[flag].takes_value:
            self._read_value(flag, rest)
            return
        # kubectl's way to ask for JSON.
        if flag in ("-o", "--output") and "--json" in flags and self._take_value(rest) == "json":
            self._line.words.append("--json")
            return

        if flag in _INVOKE_SWITCHES:
            self._line.switches.add(_INVOKE_SWITCHES[flag])
        elif flag in flags or flag in self._context.inverse_flags:
            self._line.words.append(flag)
            self._given_names.add(flag.removeprefix("--"))
        else:
            raise habits.build_unknown_flag_error(flag, self._task.typed_name, self._flag_names)
        if rest.startswith("="):  # Invoke would read `--keep=false` as `--keep false`
            raise build_refusal(f"{flag} takes no value", f"write it alone: {flag}")
        if rest:  # the further letters of `-vn`
            self._unread.appendleft(f"-{rest}")

    def _take_value(self, rest: str) -> str | None:
        """Return a flag's value: the rest of its own word, or else the next word, if any."""
        if rest:
            return rest.removeprefix("=")
        if self._unread and self._unread[0] not in _HELP_FLAGS:
            return self._unread.popleft()
        return None

    def _read_value(self, flag: str, rest: str) -> None:
        argument = self._context.flags[flag]
        if argument.optional and not rest and (not self._unread or self._unread[0][:1] == "-"):
            self._line.words.append(flag)
            return
        value = self._take_value(rest)
        # Invoke would take it for the value, and run in earnest. Only a user's own script or
        # playbook may have a dry run of its own.
        if not rest and value in _DRY_FLAGS and (flag, value) != ("--arguments", "--dry-run"):
            raise build_refusal(f"{flag} needs a value before {value}")
        self._give(argument, value, flag)

    def _give(self, argument: Argument, value: str | None, typed_flag: str = "") -> None:
        """Pass an argument's value on, if Invoke will read it as the user means it."""
        task = self._task
        name = str(argument.name)
        flag = to_flag(argument.names[0])
        placeholder = find_placeholder(task, argument)
        help_advice = f"see: kubedrill {task.typed_name} --help"
        # An unset shell variable must not count as a flag that was left out.
        if value is not None and not value.strip() and name not in task.declaration.may_be_empty:
            if task.is_word(name):
                raise build_refusal(f"{task.typed_name} got an empty {placeholder}", help_advice)
            raise build_refusal(f"{flag} is empty", "give it a value, or leave it out")
        # Invoke would drop a repeatable flag without a value, and crash on a wrong number.
        is_flag = value == "--" or value in self._flag_names
        if value is None or is_flag or (argument.kind is int and not value.isdecimal()):
            problem = f"{typed_flag or flag} needs a value: {flag} {placeholder}"
            raise build_refusal(problem, help_advice)
        # Invoke would take the second value for a command.
        if name in self._given_names and argument.kind is not list:
            raise build_refusal(f"{flag} was given twice", f"give it once: {flag} {placeholder}")
        if name == "node":
            habits.require_node_not_cluster(task.typed_name, value, typed_flag)
        self._line.words += [flag, value]
        self._given_names.add(name)
        if argument in self._unfilled and argument.kind is not list:
            self._unfilled.remove(argument)

    def _require_all_words(self) -> None:
        task = self._task
        missing = [word for word in self._unfilled if word.positional and word.kind is not list]
        if missing:
            needed = " and ".join(find_placeholder(task, word) for word in missing)
            example = find_example(task)
            raise build_refusal(f"{task.typed_name} needs {needed}", f"for example: {example}")


def _take_shell_command(unread: deque[str]) -> str:
    """Consume the shell command of `exec`, and return it as one command line for bash.

    A single token is taken as a complete command line. Several tokens are quoted, so that they
    arrive in the node unchanged.
    """
    first_word, *further_words = unread
    is_quoted_line = re.search(r"\s", first_word)
    only_name_follows = re.fullmatch(r"--name[= ]\S+", " ".join(further_words))
    if first_word == "--":
        unread.popleft()
    elif is_quoted_line or only_name_follows:
        # The command is only the first token. The rest of the line holds flags of the task.
        return unread.popleft()
    words = list(unread)
    unread.clear()
    return words[0] if len(words) == 1 else shlex.join(words)
