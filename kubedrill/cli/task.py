"""The decorator `task`, which declares a command, and the class of commands."""

import functools
import inspect
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from invoke.parser.argument import Argument
from invoke.tasks import Task

from kubedrill.cli import default_cluster, dry, short_flags
from kubedrill.cli.declaration import (
    ByFlag,
    Declaration,
    DefaultCluster,
    HelpGroup,
    InvalidDeclaration,
)
from kubedrill.cli.exit_status import handle_errors
from kubedrill.cluster.loading import cluster_flags
from kubedrill.system.terminal import command_line

if TYPE_CHECKING:
    from kubedrill.system.terminal.console import Console

# The default value of --name, which `CommandTask` replaces by the chosen cluster. No cluster can
# have this name.
UNNAMED = "(default)"
NAME_HELP = "which cluster (default: $KUBEDRILL_NAME, else 'lab' if it exists, else the only one)"
# For commands that delete data, which never fall back to the only cluster.
STRICT_NAME_HELP = "which cluster (default: $KUBEDRILL_NAME, else lab)"
CONFIG_HELP = (
    "YAML file with these and more settings, one of kubeadm, kind, k3d or minikube, or a saved twin"
)
JSON_HELP = "print the result as JSON"
VERBOSE_HELP = "also print phases, every requirement, and all figures"
# Help texts for commands that work both on kubedrill's clusters and on any other cluster.
ANY_CLUSTER_HELP = {
    "context": "context of your kubeconfig, for a cluster that kubedrill did not create",
    "kubeconfig": "file with that context (default: $KUBECONFIG or ~/.kube/config)",
    "name": NAME_HELP,
    "image": "name of the image with the probes, as the cluster's nodes pull it",
    "pull_secret": "name of the Secret in the namespace kubedrill with which nodes pull the image",
}
# The placeholders that the help shows for the values of the flags in ANY_CLUSTER_HELP.
ANY_CLUSTER_PLACEHOLDERS = {"kubeconfig": "FILE", "pull_secret": "NAME"}


class CommandTask(Task):  # type: ignore[type-arg]
    """A kubedrill command. It obeys Invoke's `--dry` and `--echo`, and reserves `-h` for help."""

    def __init__(
        self, *args: Any, declaration: Declaration, word: str = "", **options: Any
    ) -> None:
        super().__init__(*args, **options)
        self.declaration = declaration
        self.word = word

    @property
    def takes_shell_command(self) -> bool:
        """Whether the rest of the line is a command for a node, as in `docker exec`."""
        return "command" in self.positional

    @property
    def typed_name(self) -> str:
        """The name as users type it: add-node."""
        return self.name.replace("_", "-")

    def is_word(self, parameter: str) -> bool:
        """Return whether the help lists a parameter as an argument, and not as a flag."""
        is_required = parameter in self.positional and parameter not in self.iterable
        return is_required or (parameter == self.word and parameter != "name")

    def get_arguments(self, ignore_unknown_help: bool | None = None) -> list[Argument]:
        """Return the flags, each with its short form, if it has one."""
        help_texts = dict(self.help)
        arguments = super().get_arguments(ignore_unknown_help)
        self.help = help_texts  # get_arguments has emptied self.help
        for argument in arguments:
            letters = short_flags.find_letters(self.typed_name, str(argument.name))
            argument.names = (argument.names[0], *letters)
        return arguments

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        """Run the command on its cluster. With `--dry`, stop it before its first change."""
        # Invoke turns off the writing of .pyc files. Restore the setting, for faster starts.
        sys.dont_write_bytecode = bool(sys.flags.dont_write_bytecode)
        invoke_context = args[0]
        run_settings = invoke_context.config.run
        call = inspect.signature(self.body).bind(*args, **kwargs)
        call.apply_defaults()
        typed_flags = _select_given_flags(call)
        fill_in_flags = handle_errors(
            self._fill_in_flags, gives_verdict=self.declaration.gives_verdict
        )
        fill_in_flags(call, is_echo=run_settings.echo, is_dry=run_settings.dry)
        flags = call.arguments
        # While the command runs, messages can repeat its command line.
        given_flags = _select_given_flags(call)
        is_implied = "name" in given_flags and "name" not in typed_flags
        command_line.remember(command_line.CommandLine(self.typed_name, given_flags, is_implied))
        try:
            run = functools.partial(super().__call__, *call.args, **call.kwargs)
            if not run_settings.dry:
                return run()
            return dry.run(run, self.declaration, flags)
        finally:
            command_line.remember(command_line.CommandLine())

    def _fill_in_flags(self, call: inspect.BoundArguments, *, is_echo: bool, is_dry: bool) -> None:
        """Change a call's arguments: choose its cluster, and pass on `--echo` and `--dry`."""
        flags = call.arguments
        if "name" in flags and flags["name"] == call.signature.parameters["name"].default:
            rule = self.declaration.choose_cluster_rule(flags)
            flags["name"] = default_cluster.choose(rule) or flags["name"]
        if is_echo and "show_commands" in flags:
            flags["show_commands"] = True
        if is_dry and "dry_run" in flags:
            flags["dry_run"] = True


def _select_given_flags(call: inspect.BoundArguments) -> dict[str, object]:
    """Return the flags of a call that differ from their defaults.

    The first argument is skipped: it is Invoke's context.
    """
    given_flags = {}
    for name, value in list(call.arguments.items())[1:]:
        if value and value != call.signature.parameters[name].default:
            given_flags[name] = value
    return given_flags


def task(
    *,
    group: HelpGroup,
    rank: int,
    cluster: DefaultCluster | ByFlag[DefaultCluster],
    effect: str | ByFlag[str],
    help: Mapping[str, str],
    values: Mapping[str, str] | None = None,
    sections: Mapping[str, Sequence[str]] | None = None,
    word: str = "",
    gives_verdict: bool = False,
    command_may_follow: bool = False,
    iterable: Sequence[str] = (),
    optional: Sequence[str] = (),
    may_be_empty: Sequence[str] = (),
    creates_cluster: bool = False,
    name: str | None = None,
) -> Callable[[Callable[..., int | None]], CommandTask]:
    """Declare a command. The parameters of its function are its flags, and it returns its status.

    The function's docstring is the command's help.

    Args:
        group: the command's section in `kubedrill --help`.
        rank: the command's position within that section.
        cluster: how the command chooses its cluster without --name. A `ByFlag`, here and in
            `effect`, makes the value depend on the given flags.
        effect: the words that complete 'this would ...' for `--dry`, or READS_ONLY. They may
            contain `{cluster}` and the name of a flag in braces. The function must call
            `dry_run.stop_before_change`.
        help: a text for each flag.
        values: the placeholder for each flag's value, such as FILE. The default is the flag's name
            in capitals.
        sections: headings for a long help, each with its flags. Every flag must be in one.
        word: the flag whose value may also stand alone, as an optional positional argument. A
            parameter without a default is a required one.
        gives_verdict: the command ends with a status of `outcomes.EXIT_STATUS`, also after errors.
        command_may_follow: read `up test` as two commands even if a cluster is named `test`.
            Otherwise such a line is rejected if the command deletes data, or takes its cluster as a
            positional argument.
        iterable: flags that may be repeated.
        optional: flags whose value may be left out.
        may_be_empty: flags for which the manual gives an empty value a meaning. All others refuse
            it, since an unset shell variable must not count as a flag that was left out.
        creates_cluster: the command also has `cluster_flags.FLAGS`. Its function takes them as
            `**cluster`.
        name: the command's name, if it differs from the function's.
    """
    shared = cluster_flags.FLAGS if creates_cluster else {}
    help = {**help, **{name: flag.help for name, flag in shared.items()}}
    placeholders = {name: flag.placeholder for name, flag in shared.items() if flag.placeholder}
    iterable = [*iterable, *(name for name, flag in shared.items() if flag.is_repeatable)]
    declaration = Declaration(
        group=group,
        rank=rank,
        cluster=cluster if isinstance(cluster, ByFlag) else ByFlag(cluster),
        effect=effect if isinstance(effect, ByFlag) else ByFlag(effect),
        values={**(values or {}), **placeholders},
        command_may_follow=command_may_follow,
        sections=sections or {},
        may_be_empty=may_be_empty,
        gives_verdict=gives_verdict,
    )

    def declare(body: Callable[..., int | None]) -> CommandTask:
        if creates_cluster:
            body = _with_cluster_flags(body)
        command = CommandTask(
            handle_errors(body, gives_verdict=gives_verdict),
            declaration=declaration,
            word=word,
            name=name,
            help=dict(help),
            iterable=iterable,
            optional=optional,
        )
        problems = list(_find_problems(command))
        if problems:
            raise InvalidDeclaration(command.typed_name, "; ".join(problems))
        return command

    return declare


def _with_cluster_flags(body: Callable[..., int | None]) -> Callable[..., int | None]:
    """Show Invoke a parameter for each of the cluster's flags, in place of `**cluster`."""
    signature = inspect.signature(body)
    *parameters, _cluster = signature.parameters.values()
    for name, flag in cluster_flags.FLAGS.items():
        # Any other default would override the user's configuration file.
        default = None if flag.placeholder else False
        parameters.append(inspect.Parameter(name, inspect.Parameter.KEYWORD_ONLY, default=default))
    vars(body)["__signature__"] = signature.replace(parameters=parameters)
    return body


def _find_problems(command: CommandTask) -> Iterator[str]:
    """Yield what a declaration omits, and where it contradicts the command's function."""
    declaration = command.declaration
    parameters = command.argspec(command.body).parameters
    yield from _find_unknown_parameters(command, parameters)
    for name, parameter in parameters.items():
        yield from _find_problems_of_flag(command, name, parameter)
    if not all(declaration.effect.choices()):
        yield "has an empty effect: write READS_ONLY if it changes nothing"
    yield from _find_problems_of_cluster(declaration.cluster, parameters.get("name"))
    has_docstrings = sys.flags.optimize < 2  # `python -OO` removes them
    if has_docstrings and "Examples:" not in (command.__doc__ or ""):
        yield "needs a docstring with 'Examples:'"


def _find_unknown_parameters(
    command: CommandTask, parameters: Mapping[str, inspect.Parameter]
) -> Iterator[str]:
    """Yield a problem for each name in the declaration that is no parameter of the function."""
    declaration = command.declaration
    names_by_option = {
        "help": command.help,
        "values": declaration.values,
        "sections": declaration.flags_in_sections(),
        "effect": declaration.flags_in_effects(),
        "cluster": declaration.cluster.by_flag,
        "iterable": command.iterable,
        "optional": command.optional,
        "may_be_empty": declaration.may_be_empty,
        "word": [command.word] if command.word else [],
    }
    for option, names in names_by_option.items():
        for name in names:
            if name not in parameters:
                yield f"has no parameter '{name}', which {option}= names"


def _find_problems_of_flag(
    command: CommandTask, name: str, parameter: inspect.Parameter
) -> Iterator[str]:
    """Yield what is wrong with one flag's help text, placeholder and section."""
    declaration = command.declaration
    if not command.help.get(name):
        yield f"has no help for '{name}'"
    if name in declaration.values and isinstance(parameter.default, bool):
        yield f"names a value for '{name}', which takes none"
    count = declaration.flags_in_sections().count(name)
    if declaration.sections and count != 1 and not command.is_word(name):
        yield f"must name '{name}' once in sections=, not {count} times"


def _find_problems_of_cluster(
    cluster: ByFlag[DefaultCluster], name: inspect.Parameter | None
) -> Iterator[str]:
    """Yield contradictions between the rule for the default cluster and the parameter `name`."""
    if name is None:
        if set(cluster.choices()) != {DefaultCluster.NONE}:
            yield "works on a cluster, but has no parameter 'name'"
        return
    if cluster.otherwise is DefaultCluster.NONE:
        yield "has the parameter 'name', but declares DefaultCluster.NONE"
    is_always_chosen = set(cluster.choices()) <= {
        DefaultCluster.NAMED,
        DefaultCluster.OPTIONAL,
        DefaultCluster.ONLY_ONE,
    }
    if name.default == UNNAMED and not is_always_chosen:
        yield "may get no cluster, so the default of 'name' must not be UNNAMED"


def console(show_commands: bool = False, *, verbose: bool = False) -> Console:
    from kubedrill.system.terminal.console import Console

    return Console(show_commands=show_commands, verbose=verbose)
