"""Turn positional arguments into flags, since Invoke supports only a fixed number of them."""

from __future__ import annotations

import itertools
import re
import shlex
from collections import deque
from collections.abc import Sequence
from typing import Any

from invoke.collection import Collection
from invoke.exceptions import ParseError
from invoke.parser.argument import Argument
from invoke.parser.context import ParserContext, to_flag

from kubedrill.cli import habits
from kubedrill.cli import help as help_texts
from kubedrill.cli.invoke_flags import build_refusal
from kubedrill.cli.task import CommandTask, DrillNames, MayName, MayNameCluster, TakesCommand

_HELP_FLAGS = ("-h", "--help")
# After a command, users take these switches of Invoke for the command's own. `prune -d` would
# delete, and `up -w 3` would create the cluster `3`.
_MISLEADING_CORE_FLAGS = ("-d", "-e", "-l", "-p", "-w")
# kubectl's ways to ask for JSON, such as `-o json`, `-ojson` and `--output=json`.
_JSON_OUTPUT = re.compile(r"(-o ?=?|--output[ =])json")


def convert_positionals_to_flags(
    typed: Sequence[str], tasks: Collection, core: ParserContext
) -> list[str]:
    """Return a command line in which each positional argument is preceded by its flag.

    `shell worker-1` gives `shell --node worker-1`. If the line asks for the help of a task, only
    that request is returned.

    Args:
        typed: the command line, starting at the name of its first task.
        core: the description of Invoke's own flags.
    """
    unread = deque(typed)
    rewritten: list[str] = []
    previous_name = ""
    while unread:
        name = unread.popleft()
        if not name or name not in tasks:
            raise habits.build_unknown_command_error(name, list(tasks.task_names), previous_name)
        previous_name = name

        task = tasks[name]
        context = _build_parser_context(task)
        task_tokens, core_tokens = _TaskReader(task, context, unread, tasks, core).read()
        if "--help" in core_tokens:
            return _build_help_request(name, context)
        if task.optional and not context.positional_args:
            # Put the core flags first. After `test --host`, Invoke would take `--dry` for the
            # optional value of `--host`.
            rewritten += [name, *core_tokens, *task_tokens]
        else:
            # Put the core flags last. While a positional argument is missing, Invoke would take
            # even `--dry` for its value.
            rewritten += [name, *task_tokens, *core_tokens]
    return rewritten


def _build_parser_context(task: CommandTask) -> ParserContext:
    """Return Invoke's description of the flags and positional arguments of a task."""
    return ParserContext(args=task.get_arguments(ignore_unknown_help=True))


def _build_help_request(name: str, context: ParserContext) -> list[str]:
    """Return the line `TASK --help`, with an empty value for each positional argument.

    Without these values, Invoke would take `--help` for a missing positional argument.
    """
    line = [name]
    for argument in context.positional_args:
        line += [to_flag(str(argument.name)), ""]
    return [*line, "--help"]


class _TaskReader:
    """Consumes the flags and positional arguments of one task from the front of `unread`."""

    def __init__(
        self,
        task: CommandTask,
        context: ParserContext,
        unread: deque[str],
        tasks: Collection,
        core: ParserContext,
    ) -> None:
        self._task = task
        self._context = context
        self._unread = unread
        self._tasks = tasks
        self._core = core
        # If the task and Invoke have the same flag, the task's wins.
        self._argument_by_flag = _index_flags(core) | _index_flags(context)
        # The positional arguments that have no value yet, in their order.
        self._unfilled_positionals: list[Any] = context.missing_positional_args
        if isinstance(task, MayName) and task.word:
            self._unfilled_positionals = [context.args[task.word]]
        self._given_as_flags: list[Argument | None] = []
        self._given_as_positionals: list[str] = []
        self._task_tokens: list[str] = []
        self._core_tokens: list[str] = []
        # The node that the line names, and the flag that precedes it, if any. They are kept to
        # detect a cluster's name in place of a node's.
        self._node = ""
        self._node_flag = ""

    def read(self) -> tuple[list[str], list[str]]:
        """Return the task's rewritten arguments, and the core flags that were among them."""
        self._read_until_next_task()
        if "--help" in self._core_tokens:
            return self._task_tokens, self._core_tokens

        task = self._task
        if self._node:
            habits.require_node_not_cluster(task.typed_name, self._node, self._node_flag)
        missing_arguments = [
            argument
            for argument in self._unfilled_positionals
            if argument.positional and argument.kind is not list
        ]
        if not missing_arguments:
            return self._task_tokens, self._core_tokens
        raise _build_missing_arguments_error(task, missing_arguments)

    def _read_until_next_task(self) -> None:
        while self._unread:
            word = self._unread[0]
            if word == "--" and not self._expects_shell_command():
                self._read_remainder()
            elif word.startswith("-") and word not in ("-", "--"):
                self._read_flag()
            elif self._ends_task(word):
                break
            else:
                self._read_positional()

    def _expects_shell_command(self) -> bool:
        """Return whether the rest of the line is a command for a node, as in `exec`."""
        if not isinstance(self._task, TakesCommand):
            return False
        # The shell command is the task's last positional argument.
        next_to_fill = next(iter(self._unfilled_positionals), None)
        last_positional = next(reversed(self._context.positional_args), None)
        return next_to_fill is last_positional

    def _ends_task(self, word: str) -> bool:
        """Return whether a word is no argument of this task, and so must be the next task."""
        if not self._unfilled_positionals:
            return True
        task_names = self._tasks.task_names
        takes_list = self._unfilled_positionals[0].kind is list
        if takes_list and word in task_names and self._may_end_list():
            return True
        if isinstance(self._task, MayNameCluster):
            # The cluster's name is optional. An empty word, a task or a misspelled task is not
            # taken for it.
            return not word or word in self._tasks or habits.is_mistyped(word, task_names)
        return False

    def _may_end_list(self) -> bool:
        """Return whether a task's name would begin the next task, and not extend a list argument.

        A drill may have the name of a task. In `scenario --fresh upgrade`, no drill is chosen yet,
        so `upgrade` is read as a drill.
        """
        if isinstance(self._task, DrillNames) and not self._given_as_positionals:
            flag_names = [flag.name for flag in self._given_as_flags if flag]
            return any(name in ("drill", "all", "list") for name in flag_names)
        return bool(self._given_as_flags)

    def _read_remainder(self) -> None:
        """Pass on `--`. Raise if words follow it, since the task takes none."""
        has_remainder = len(self._unread) > 1
        wants_help = "--help" in self._core_tokens
        if has_remainder and not wants_help:
            raise build_refusal(f"nothing may follow '--' here, but '{self._unread[1]}' does")
        self._task_tokens += self._unread
        self._unread.clear()

    def _read_positional(self) -> None:
        """Use the next word as the value of the first missing positional argument."""
        argument = self._unfilled_positionals[0]
        if self._expects_shell_command():
            value = _take_shell_command(self._unread)
        else:
            value = self._unread.popleft()
        self._task_tokens += [to_flag(argument.name), value]
        self._given_as_positionals.append(argument.name)
        if argument.name == "node":
            self._node = value
        if argument.kind is not list:  # a list takes further values
            self._unfilled_positionals = self._unfilled_positionals[1:]

    def _read_flag(self) -> None:
        """Read the next flag with its value, and note which argument it fills."""
        flag, words = self._take_checked_flag()
        argument = self._argument_by_flag.get(flag)
        is_task_flag = flag in self._context.flags
        if argument is self._core.flags["--help"]:
            words = ["--help"]
        if flag in self._core.flags and not is_task_flag:
            self._core_tokens += words
        else:
            self._task_tokens += words

        self._require_one_cluster(argument)
        if is_task_flag:
            self._require_once(self._argument_by_flag[flag])
            if self._argument_by_flag[flag].name == "node":
                self._node = _extract_value(flag, words)
                self._node_flag = flag
        self._given_as_flags.append(argument)
        if argument in self._unfilled_positionals and self._argument_by_flag[flag].kind is not list:
            self._unfilled_positionals = [
                other for other in self._unfilled_positionals if other is not argument
            ]

    def _require_one_cluster(self, argument: Argument | None) -> None:
        """Raise if `argument` is `--name`, but a positional argument already named the cluster."""
        task = self._task
        if not isinstance(task, MayNameCluster):
            return
        if argument is self._context.args["name"] and "name" in self._given_as_positionals:
            raise build_refusal(f"{task.typed_name} was given two clusters", "name one of them")

    def _require_once(self, argument: Argument) -> None:
        """Raise if a flag with a single value is repeated. Invoke would misread it as a task."""
        if argument not in self._given_as_flags:
            return
        if argument.takes_value and argument.kind is not list:
            flag = to_flag(argument.names[0])
            value = help_texts.find_placeholder(self._task, argument)
            raise build_refusal(f"{flag} was given twice", f"give it once: {flag} {value}")

    def _take_checked_flag(self) -> tuple[str, list[str]]:
        """Take a flag off the line. Accept synonyms and refuse mistakes."""
        task = self._task
        if self._unread[0] == "--dry-run":
            self._unread[0] = "--dry"
        if self._take_json_output(task):
            return "--json", ["--json"]

        flag, words = self._take_flag()
        wants_help = any(word in _HELP_FLAGS for word in self._unread)
        # Skip the checks for `--no-...` flags, which are valid, and if the user only wants help.
        if flag in self._context.inverse_flags or wants_help:
            return flag, words
        if flag not in self._argument_by_flag or flag in _MISLEADING_CORE_FLAGS:
            raise habits.build_unknown_flag_error(flag, task.typed_name, self._context.flag_names())
        if flag in self._context.flags and self._needs_value(flag):
            self._require_value(task, flag, words)
        return flag, words

    def _needs_value(self, flag: str) -> bool:
        argument = self._argument_by_flag.get(flag)
        return argument is not None and argument.takes_value and not argument.optional

    def _require_value(self, task: CommandTask, flag: str, words: list[str]) -> None:
        """Raise if a flag has no value, another flag as its value, or text for a number."""
        # `--arguments --dry-run` is allowed: that value is passed to the user's own script or
        # playbook, which may have a dry run of its own.
        if words[1:] == ["--dry-run"] and flag != "--arguments":
            raise build_refusal(f"{flag} needs a value before --dry-run")
        argument = self._argument_by_flag[flag]
        value = _extract_value(flag, words)
        is_bad_number = argument.kind is int and not value.isdecimal()
        has_no_value = words == [flag]
        is_value_a_flag = value in self._context.flags
        if has_no_value or is_value_a_flag or is_bad_number:
            usage = f"{to_flag(argument.names[0])} {help_texts.find_placeholder(task, argument)}"
            raise build_refusal(
                f"{flag} needs a value: {usage}", f"see: kubedrill {task.typed_name} --help"
            )

    def _take_json_output(self, task: CommandTask) -> bool:
        """Consume kubectl's `-o json` if it means `--json` here; return whether it was consumed."""
        task_flags = self._context.flags
        if "--json" not in task_flags or task_flags["--json"].takes_value:
            return False
        # In some commands, -o is the short form of another flag, whose value may be "json".
        if self._unread[0].startswith("-o") and "-o" in task_flags:
            return False
        # The flag is one token (`-ojson`) or two (`-o json`).
        for word_count in (1, 2):
            beginning = " ".join(itertools.islice(self._unread, word_count))
            if _JSON_OUTPUT.fullmatch(beginning):
                for _ in range(word_count):
                    self._unread.popleft()
                return True
        return False

    def _take_flag(self) -> tuple[str, list[str]]:
        """Consume a flag and its value; return the flag's name and the consumed tokens.

        Of combined short flags such as `-kn`, only the first is consumed.

        Raises:
            ParseError: `--dry` or its short form `-R` stands in place of the flag's value.
        """
        word = self._unread.popleft()
        is_long = word.startswith("--")
        flag = word.partition("=")[0] if is_long else word[:2]
        needs_value = self._needs_value(flag)
        after_flag = word.removeprefix(flag)
        has_more_letters = not is_long and after_flag != "" and not after_flag.startswith("=")
        if has_more_letters and flag in self._argument_by_flag and not needs_value:
            self._unread.appendleft(f"-{after_flag}")
            return flag, [flag]

        is_value_next = needs_value and word == flag and bool(self._unread)
        if not is_value_next or self._unread[0] in _HELP_FLAGS:
            return flag, [word]
        value = self._unread.popleft()
        if value in ("-R", "--dry"):
            raise build_refusal(f"{flag} needs a value before {value}")
        return flag, [word, value]


def _build_missing_arguments_error(task: CommandTask, arguments: Sequence[Argument]) -> ParseError:
    needed = " and ".join(help_texts.find_placeholder(task, argument) for argument in arguments)
    example = help_texts.find_example(task)
    return build_refusal(f"{task.typed_name} needs {needed}", f"for example: {example}")


def _index_flags(context: ParserContext) -> dict[str, Argument]:
    """Return the arguments by each of their flags, both long and short."""
    return {flag: context.flags[flag] for flag in context.flag_names() if flag in context.flags}


def _extract_value(flag: str, words: Sequence[str]) -> str:
    """Return the value in the words of one flag: `-n x`, `-nx` or `--name=x`."""
    if len(words) > 1:
        return words[1]
    return words[0].removeprefix(flag).removeprefix("=")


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
