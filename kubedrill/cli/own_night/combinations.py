"""Check each combination of a file of drills with the checks of `scenario`.

A mistake in the file is told from a combination that cannot run by its reach: if an entry, or a
value of an axis, is rejected wherever it occurs, then it is a mistake.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from kubedrill.cli.commands import runbook as runbooks
from kubedrill.cli.commands import scenario as command
from kubedrill.cli.drill_runs import application_flags
from kubedrill.cli.drill_runs.request import DrillRequest
from kubedrill.cli.own_night import flags
from kubedrill.cli.task import CommandTask
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.config.value_types import did_you_mean
from kubedrill.drill.nightly.drill_file import DrillFile, FileEntry, FileProblem, FlagValue
from kubedrill.drill.run import Scenario, discovery
from kubedrill.drill.run import settings as cluster_settings
from kubedrill.drill.run.fitting import new_cluster
from kubedrill.system.errors import InvalidSpec, KubedrillError
from kubedrill.system.terminal.command_line import CommandLine
from kubedrill.system.terminal.console import Console


@dataclass(frozen=True)
class Runnable:
    """A combination's request, and the cluster that it will get."""

    request: DrillRequest
    spec: ClusterSpec


@dataclass(frozen=True)
class EntryVariant:
    """An entry on a variant. `result` is an error if the drill cannot run there."""

    entry: FileEntry
    variant: Mapping[str, str]
    result: Runnable | KubedrillError


class FileCheck:
    """The check of one file. The current directory must be the file's."""

    def __init__(self, console: Console, file: DrillFile, scenario: CommandTask) -> None:
        self._console = console
        self._file = file
        self._scenario = scenario
        self._directories = tuple(discovery.folders())
        self._drills = {drill.name: drill for drill in discovery.load_drills(self._directories)}

    def run(self) -> list[EntryVariant]:
        """Return all combinations, or raise InvalidSpec with the file's mistakes."""
        problems = []
        combinations = []
        for entry in self._file.entries:
            if entry.drill not in self._drills:
                problems.append(self._describe_unknown_drill(entry))
                continue
            for variant in entry.list_variants():
                result = self._try(entry, entry.values, variant)
                combinations.append(EntryVariant(entry, variant, result))
        problems += self._find_mistakes(combinations)
        self._file.require_no_problems(problems)
        return combinations

    def check_inputs(self, combinations: Sequence[EntryVariant]) -> None:
        """Raise InvalidSpec if a runbook, an application or the like of these cannot be used.

        These checks may have to fetch a tool, such as Ansible.
        """
        self._file.require_no_problems(list(self._list_input_problems(combinations)))

    def _describe_unknown_drill(self, entry: FileEntry) -> FileProblem:
        guess = did_you_mean(entry.drill, list(self._drills))
        todo = (
            "name the entry's drill with `drill`; see all drills: kubedrill scenario --list",
            f"your own drills belong in {self._file.directory / 'scenarios'}",
        )
        return FileProblem(entry.drill_line, f"there is no drill '{entry.drill}'{guess}", todo=todo)

    def _try(
        self, entry: FileEntry, values: Sequence[FlagValue], variant: Mapping[str, str]
    ) -> Runnable | KubedrillError:
        """Apply the quick checks to an entry's drill with these flags."""
        drill = self._drills[entry.drill]
        try:
            request = self._build_request(drill, values, variant)
            command.check_flags(request, list(self._drills.values()), say=lambda _: None)
            spec = new_cluster.predict(drill, request.extensions, request.config, request.settings)
        except KubedrillError as error:
            return error
        if spec.kind.is_pod:
            return InvalidSpec("a night puts no nodes, as pods, into a cluster that exists")
        return Runnable(request, spec)

    def _build_request(
        self, drill: Scenario, values: Sequence[FlagValue], variant: Mapping[str, str]
    ) -> DrillRequest:
        arguments = flags.collect_arguments(self._scenario, values)
        arguments["drill"] = [drill.name]
        arguments["setting"] += cluster_settings.words(variant)
        # With these flags, `scenario` creates a cluster by itself.
        arguments["fresh"] = not (arguments["config"] or arguments["apply"])
        given_flags = {name: value for name, value in arguments.items() if value}
        request = command.build_request(arguments, CommandLine("scenario", given_flags))
        if request.names_existing_cluster or request.keep:
            raise InvalidSpec("a night breaks only clusters that it has created, and removes them")
        return replace(
            request,
            fresh=True,
            directories=self._directories,
            working_directory=self._file.directory,
        )

    def _find_mistakes(self, combinations: Sequence[EntryVariant]) -> Iterator[FileProblem]:
        """Yield a problem for each entry, and each value of an axis, that can run nowhere."""
        wrong_values = list(self._find_wrong_values(combinations))
        yield from wrong_values
        if wrong_values:  # they may be why an entry can run nowhere
            return
        for entry in self._file.entries:
            own = [combination for combination in combinations if combination.entry is entry]
            if own and not any(isinstance(other.result, Runnable) for other in own):
                yield self._blame(own[0])

    def _find_wrong_values(self, combinations: Sequence[EntryVariant]) -> Iterator[FileProblem]:
        """Yield a problem for each value of an axis with which no cluster can be described."""
        for axis, lines in self._file.axes.items():
            for value, line in lines.items():
                users = [other for other in combinations if other.variant[axis] == value]
                if not users or any(map(self._has_valid_settings, users)):
                    continue
                error = users[0].result
                assert isinstance(error, KubedrillError)
                others = {key: text for key, text in users[0].variant.items() if key != axis}
                if not _is_same(self._try(users[0].entry, users[0].entry.values, others), error):
                    yield _describe(line, f"{axis} {value}", error)

    def _has_valid_settings(self, combination: EntryVariant) -> bool:
        if isinstance(combination.result, Runnable):
            return True
        drill = self._drills[combination.entry.drill]
        try:
            request = self._build_request(drill, combination.entry.values, combination.variant)
            drill.read_settings(request.config, request.settings)
        except KubedrillError:
            return False
        return True

    def _blame(self, combination: EntryVariant) -> FileProblem:
        """Return a combination's error at the line of the flag without which it is gone."""
        entry = combination.entry
        error = combination.result
        assert isinstance(error, KubedrillError)
        culprit = None
        for value in reversed(entry.values):
            others = [other for other in entry.values if other is not value]
            result = self._try(entry, others, combination.variant)
            if isinstance(result, Runnable):
                culprit = value
                break
            # Without a flag that others need, such as `runbook`, there is another error.
            if not _is_same(result, error) and not (culprit and culprit.flag.is_repeatable):
                culprit = value
        return _describe(culprit.line if culprit else entry.line, entry.name, error)

    def _list_input_problems(self, combinations: Sequence[EntryVariant]) -> Iterator[FileProblem]:
        """Run the slow checks, once for all combinations that would give them the same input."""
        checked: list[object] = []
        for combination in combinations:
            if not isinstance(combination.result, Runnable):
                continue
            request = combination.result.request
            spec = combination.result.spec
            drill = self._drills[combination.entry.drill]
            nodes = (spec.node_keys(), spec.etcd_keys())
            inputs = {
                "url": request.watching.services,
                "apply": request.application and (request.application, request.watching),
                "setting": (spec.network, spec.kubernetes, spec.needs_confinement),
                "runbook": request.runbook and (request.runbook, drill.name, nodes),
            }
            for flag, flag_input in inputs.items():
                if not flag_input or (flag, flag_input) in checked:
                    continue
                checked.append((flag, flag_input))
                try:
                    self._check_input(flag, request, drill)
                except KubedrillError as error:
                    entry = combination.entry
                    lines = [value.line for value in entry.values if value.flag.name == flag]
                    yield _describe(min(lines, default=entry.line), entry.name, error)

    def _check_input(self, flag: str, request: DrillRequest, drill: Scenario) -> None:
        if flag == "url":
            request.watching.require_good()
        elif flag == "apply":
            application_flags.check(self._console, request, [drill])
        elif flag == "setting":
            command.check_plugin(request, drill)
        else:
            # Another shard may run the upgrade, so its version is not built here.
            runbooks.check(self._console, request, [drill], fetches_upgrade=False)


def _is_same(result: Runnable | KubedrillError, error: KubedrillError) -> bool:
    return isinstance(result, KubedrillError) and str(result) == str(error)


def _describe(line: int, subject: str, error: KubedrillError) -> FileProblem:
    return FileProblem(line, f"{subject}: {error.what}", error.evidence, error.todo)
