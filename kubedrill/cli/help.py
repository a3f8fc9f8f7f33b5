"""Build the texts of `kubedrill --help` and `kubedrill COMMAND --help`.

The columns are padded here: importing rich's tables would add 30 ms to the 230 ms of a help.
"""

import inspect
import shutil
import textwrap
from collections.abc import Mapping, Sequence
from typing import Any

from invoke.parser.argument import Argument
from invoke.parser.context import to_flag
from invoke.tasks import Task

from kubedrill.cli.declaration import DrillSection, HelpGroup
from kubedrill.cli.task import CommandTask
from kubedrill.drill.results import outcomes
from kubedrill.system.terminal.hints import CLUSTER_VARIABLE

# One entry of the help: the label of a flag or an argument, and its explanation.
_Row = tuple[str, str]
_DRY_ROW = ("    --dry", "change nothing; say what the command would do")
# A label of this many characters or more gets a line of its own.
_LONG_LABEL_LENGTH = 30
# A label has two spaces on each side.
_LABEL_PADDING = 4


def format_overview(tasks: Mapping[str, CommandTask]) -> str:
    """Return the text of `kubedrill --help`, which fits a screen of 80 columns and 24 lines."""
    groups = group_commands(tasks)
    daily = groups.pop(HelpGroup.DAILY)
    lines = [
        "kubedrill creates real Kubernetes clusters, breaks them, and measures downtime.",
        "",
        "Usage: kubedrill COMMAND [FLAGS]",
        "",
        *(f"  {name:<14}{read_summary(tasks[name])}" for name in daily),
        "",
        *(f"  {group.value + ':':<14}{', '.join(names)}" for group, names in groups.items()),
        "",
        "checkup predicts downtime from your manifests; rehearse measures it in failures.",
        f"Most commands take the cluster of --name, else of ${CLUSTER_VARIABLE}, else 'lab'.",
        "Flags and examples: kubedrill COMMAND --help. All commands: kubedrill --list",
    ]
    return "\n".join(lines) + "\n"


def group_commands(tasks: Mapping[str, CommandTask]) -> dict[HelpGroup, list[str]]:
    """Return the names of the commands in each group, in the order of `kubedrill --help`."""
    ranked = sorted(tasks, key=lambda name: (tasks[name].declaration.rank, name))
    groups = {}
    for group in HelpGroup:
        groups[group] = [name for name in ranked if tasks[name].declaration.group is group]
    return groups


def read_summary(task: Task[Any]) -> str:
    """Return the first line of a command's help."""
    first_line, _, _ = inspect.cleandoc(task.__doc__ or "").partition("\n")
    return first_line.removesuffix(".")


def find_example(task: Task[Any]) -> str:
    """Return the first example of a command, without its comment."""
    _, _, examples = (task.__doc__ or "").partition("Examples:")
    first_line, _, _ = examples.strip().partition("\n")
    command, _, _comment = first_line.partition("  #")
    return command.strip()


def describe_usage(name: str, task: CommandTask, arguments: Sequence[Argument]) -> str:
    """Return how a command is called: 'kubedrill shell NODE [FLAGS]'."""
    words = [
        find_placeholder(task, argument)
        for argument in arguments
        if _is_required_positional(argument)
    ]
    for argument in arguments:
        if argument.name == task.word:
            dots = "..." if argument.kind is list else ""
            words.append(f"[{task.word.upper()}{dots}]")
    if task.takes_shell_command:  # as in `exec`, flags must precede the node's command
        return " ".join(["kubedrill", name, "[FLAGS]", *words])
    return " ".join(["kubedrill", name, *words, "[FLAGS]"])


def find_placeholder(task: CommandTask, argument: Argument) -> str:
    """Return the placeholder for a flag's value, such as N or FILE."""
    default_word = _long_flag(argument).removeprefix("--").upper()
    return task.declaration.values.get(str(argument.name), default_word)


def describe_command(name: str, task: CommandTask, arguments: Sequence[Argument]) -> str:
    """Return the help of a command: usage, description, arguments, flags and examples."""
    description, _, examples = inspect.cleandoc(task.__doc__ or "").partition("\n\nExamples:\n")
    lines = [f"Usage: {describe_usage(name, task, arguments)}", ""]
    if task.declaration.gives_verdict:
        description += f"\n\n{_describe_exit_statuses()}"
    lines += format_paragraphs(description.split("\n\n"))
    sections = _arrange_arguments(task, arguments)
    lines += _format_rows({key: rows for key, rows in sections.items() if key not in DrillSection})
    lines.append("Examples:")
    lines += [f"  {line.strip()}" for line in examples.splitlines()]
    return "\n".join(lines) + "\n"


def format_paragraphs(paragraphs: Sequence[str]) -> list[str]:
    lines = []
    for paragraph in paragraphs:
        lines += [*_wrap(paragraph, _measure_width()), ""]
    return lines


def format_sections(task: CommandTask, titles: Sequence[str]) -> list[str]:
    """Return the lines of these sections of a command's flags."""
    sections = _arrange_arguments(task, task.get_arguments())
    return _format_rows({title: sections[title] for title in titles})


def _measure_width() -> int:
    return min(shutil.get_terminal_size((100, 24)).columns, 120) - 1


def _describe_exit_statuses() -> str:
    verdicts = (outcomes.PASSED, outcomes.FAILED, outcomes.ERROR, outcomes.INCONCLUSIVE)
    statuses = [f"{outcomes.EXIT_STATUS[verdict]} {verdict}" for verdict in verdicts]
    return f"Exit status: {', '.join(statuses)}."


def _arrange_arguments(task: CommandTask, arguments: Sequence[Argument]) -> dict[str, list[_Row]]:
    """Return the rows for the arguments and flags of a command, under their headings."""
    positional_rows = []
    flag_rows = {}
    for argument in arguments:
        explanation = _explain(argument)
        if task.is_word(str(argument.name)):
            word = _label_positional(task, argument)
            positional_rows.append((word, f"{explanation} (also: {_long_flag(argument)})"))
        else:
            flag_rows[str(argument.name)] = (_label_flag(task, argument), explanation)
    return {"Arguments": positional_rows, **_arrange_flags(task, flag_rows)}


def _format_rows(sections: Mapping[str, Sequence[_Row]]) -> list[str]:
    """Return sections in two columns."""
    # The explanations begin after the longest label that is not on a line of its own.
    lengths = [len(label) for rows in sections.values() for label, _ in rows]
    short_lengths = [length for length in lengths if length < _LONG_LABEL_LENGTH]
    column = _LABEL_PADDING + max(short_lengths, default=0)
    width = _measure_width()
    lines = []
    for title, rows in sections.items():
        if not rows:
            continue
        lines.append(f"{title}:")
        for label, explanation in rows:
            lines += _format_row(label, explanation, column, width)
        lines.append("")
    return lines


def _arrange_flags(task: CommandTask, flags: Mapping[str, _Row]) -> dict[str, list[_Row]]:
    """Return the rows under each heading of the help. `--dry` is added to the first section."""
    sections = task.declaration.sections or {"Flags": list(flags)}
    arranged = {}
    for title, names in sections.items():
        arranged[title] = [flags[name] for name in names if name in flags]
    first_section = next(iter(arranged.values()))
    first_section.append(_DRY_ROW)
    return arranged


def _is_required_positional(argument: Argument) -> bool:
    return argument.positional and argument.kind is not list


def _explain(argument: Argument) -> str:
    """Return the help of a flag, with its default."""
    text = argument.help or ""
    # A repeatable flag without a default has the class `inspect.Parameter.empty` as its default.
    has_default = argument.default and not isinstance(argument.default, type)
    if has_default and argument.kind is not bool and "default" not in text:
        return f"{text} (default: {argument.default})"
    return text


def _label_positional(task: CommandTask, argument: Argument) -> str:
    """Return the label of a positional argument, such as NODE."""
    if _is_required_positional(argument):
        return find_placeholder(task, argument)
    return task.word.upper()


def _label_flag(task: CommandTask, argument: Argument) -> str:
    """Return the label of a flag: '-f, --filename PATH'."""
    flag = _long_flag(argument)
    if argument.default is True:  # the flag is on by default, so show how to turn it off
        return "    " + flag.replace("--", "--no-", 1)
    if argument.takes_value:
        flag += f" {find_placeholder(task, argument)}"
    letters = argument.names[1:]  # the first name is the long flag
    return f"-{letters[0]}, {flag}" if letters else f"    {flag}"


def _long_flag(argument: Argument) -> str:
    return str(to_flag(argument.names[0]))


def _format_row(label: str, explanation: str, column: int, width: int) -> list[str]:
    """Return the lines of one flag. Its explanation begins at `column`."""
    wrapped = _wrap(explanation, max(width - column, 30))
    lines = [" " * column + line for line in wrapped]
    if not lines:  # a flag without an explanation still needs a line for its label
        lines = [""]
    if len(label) + _LABEL_PADDING > column:
        return [f"  {label}", *lines]
    first_line = f"  {label}".ljust(column) + lines[0].lstrip()
    return [first_line, *lines[1:]]


def _wrap(text: str, width: int) -> list[str]:
    one_line = " ".join(text.split())
    return textwrap.wrap(one_line, width, break_on_hyphens=False, break_long_words=False)
