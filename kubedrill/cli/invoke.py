"""Adapt Invoke's parser, help and tab completion to kubedrill's commands.

Importing this module replaces two methods of Invoke's class `Program`; the comment near the end
says why.
"""

import signal
import sys

from invoke.exceptions import Exit, ParseError
from invoke.program import Program

from kubedrill.cli import arguments, habits, invoke_flags
from kubedrill.cli import help as help_texts
from kubedrill.cli.exit_status import handle_errors
from kubedrill.cli.invoke_flags import RefusedLine
from kubedrill.drill.results import outcomes
from kubedrill.system import endings
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.masking.controls import for_display


def _parse_tasks(self: Program) -> None:
    """Parse the command line. Invoke would end a wrong or interrupted one with 1, as for FAILED."""
    try:
        _parse_and_check(self)
    except ParseError as error:
        raise Exit(for_display(str(error)), code=outcomes.EXIT_STATUS[outcomes.ERROR]) from None
    except KeyboardInterrupt:
        sys.exit(128 + signal.SIGINT)


def _parse_and_check(self: Program) -> None:
    """Rewrite the command line, let Invoke parse it, and check Invoke's own flags."""
    _accept_leading_dry_run(self)
    typed = _read_typed_words(self)
    typed = _handle_version_and_help(self, typed)
    typed = habits.translate(typed, lambda line: _is_valid_line(self, line))

    try:
        line = arguments.rewrite(typed, self.collection)
        self.core.unparsed = line.words
        _original_parse_tasks(self)
    except ParseError as error:
        # With --json, even a parse error must be printed as a JSON document.
        if "--json" in typed:
            from kubedrill.cli.drill_runs import document

            reason = error.reason if isinstance(error, RefusedLine) else InvalidSpec(str(error))
            document.print_refusal(typed, reason)
        raise

    for name in line.switches:
        self.args[name].value = True
    if line.help_drills:
        from kubedrill.cli import drill_help

        print_help = handle_errors(drill_help.print_help, gives_verdict=True)
        print_help(self.collection[line.help_topic], line.help_drills)
        raise Exit
    if line.help_topic:
        self.args.help.value = line.help_topic
    if self.tasks:
        invoke_flags.check(self)


def _accept_leading_dry_run(program: Program) -> None:
    """Replace each `--dry-run` before the command by `--dry`, and parse the core flags again."""
    # Invoke does not know `--dry-run`: it is left unparsed, or taken for another core flag's value.
    core_values = [argument.value for argument in program.args.values()]
    has_leading_dry_run = program.core.unparsed[:1] == ["--dry-run"] or "--dry-run" in core_values
    if has_leading_dry_run:
        words = list(program.argv)
        words[words.index("--dry-run")] = "--dry"
        program.parse_core(words)
        _accept_leading_dry_run(program)


def _read_typed_words(program: Program) -> list[str]:
    """Return the command line from its first task on; [] if `--help` precedes that task."""
    if program.args.help.value:
        return []
    typed: list[str] = program.core.unparsed
    if typed and program.core.remainder:
        # Invoke has joined the words after `--` into one string, so take them from argv.
        dashes = program.argv.index("--")
        return [*typed, *program.argv[dashes:]]
    return typed


def _is_valid_line(program: Program, line: list[str]) -> bool:
    """Return whether a line has only known commands and flags, and all required words."""
    try:
        arguments.rewrite(line, program.collection)
    except ParseError:
        return False
    return True


def _handle_version_and_help(program: Program, typed: list[str]) -> list[str]:
    """Respond to `version` and `help`, and turn `help COMMAND` into `COMMAND --help`."""
    if typed[:1] == ["version"]:
        print_version()
        raise Exit
    if typed == ["help"]:
        _print(help_texts.format_overview(program.collection.tasks))
        raise Exit
    if typed[:1] == ["help"]:
        return [*typed[1:], "--help"]
    return typed


def _parse_cleanup(self: Program) -> None:
    """Print kubedrill's completions or help instead of Invoke's, and leave the rest to Invoke.

    If nobody reads the output of `--list` to its end, exit without a traceback.
    """
    if self.args.complete.value:
        _complete(self)
    _show_requested_help(self)
    try:
        try:
            _original_parse_cleanup(self)
        finally:
            if sys.stdout is not None:
                sys.stdout.flush()
    except BrokenPipeError:
        endings.redirect_to_dev_null(sys.stdout)
        sys.exit(128 + signal.SIGPIPE)


def _show_requested_help(program: Program) -> None:
    """Print kubedrill's help and exit, if the line is empty or asks for help."""
    # True for a plain `--help`, and the task's name for `TASK --help`.
    topic = program.args.help.value
    is_empty_line = not (
        topic or program.tasks or program.args.list.value or program.args.complete.value
    )
    if topic is True or is_empty_line:
        _print(help_texts.format_overview(program.collection.tasks))
        raise Exit
    if topic:
        if topic not in program.collection:
            error = habits.build_unknown_command_error(topic, list(program.collection.task_names))
            raise Exit(for_display(str(error)), code=outcomes.EXIT_STATUS[outcomes.ERROR])
        task = program.collection[topic]
        _print(help_texts.describe_command(topic, task, task.get_arguments()))
        raise Exit


def _complete(program: Program) -> None:
    """Respond to Invoke's completion scripts, and exit."""
    from kubedrill.cli.completion import candidates

    _print(candidates.respond_to_invoke(program.core.remainder, program.collection.tasks))
    raise Exit


def print_version() -> None:
    from kubedrill.system import version

    _print(f"kubedrill {version.describe()}\n")


@handle_errors
def _print(text: str) -> None:
    from kubedrill.system.terminal.console import raw

    raw(text)


# Patch Invoke, because its parser supports only a fixed number of positional arguments for each
# task, and treats every flag as its own. The program `invoke` imports these tasks after it has read
# the command line and before it parses the tasks, and it offers no hook for changing the parser.
_original_parse_tasks = Program.parse_tasks
_original_parse_cleanup = Program.parse_cleanup
Program.parse_tasks = _parse_tasks  # type: ignore[method-assign]
Program.parse_cleanup = _parse_cleanup  # type: ignore[method-assign]
