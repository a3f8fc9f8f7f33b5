"""Try sources and bases one after another, until a build of nodes succeeds.

Most users build from Ubuntu's image and the official sites, which this project's tests cannot
reach. So no failure ends a build while another source, base or list of parts is left.
"""

from collections.abc import Callable, Iterator

from kubedrill.cluster.config import parts
from kubedrill.cluster.host import facts
from kubedrill.cluster.images.builder import Builder
from kubedrill.cluster.images.nodes import rootfs
from kubedrill.cluster.images.selection import bases, failures, sources
from kubedrill.cluster.images.selection.choices import (
    AUTO,
    AvailableSources,
    SourceChoice,
    require_known_source,
)
from kubedrill.system import dry_run
from kubedrill.system.errors import InvalidSpec

# The CPU time, in minutes, that it takes to compile Kubernetes.
_COMPILING_CORE_MINUTES = 22


def compiling_minutes() -> int:
    """Return a rough estimate of the minutes that this host needs to compile Kubernetes.

    It considers only the number of cores, not their speed.
    """
    return max(1, round(_COMPILING_CORE_MINUTES / facts.cores()))


class Attempts:
    """The attempts of one build, and what has failed in them.

    Args:
        goal: what the attempts are for, as a phrase for the plan of a dry run.
    """

    def __init__(self, available: AvailableSources, goal: str = "build nodes") -> None:
        self._goal = goal
        self._sources = available
        self._say = available.say
        # Parts that could not be fetched or compiled. No list with such a part is tried again.
        self._failed_parts: set[parts.NodePart] = set()
        # Lists of parts that failed without a single part to blame.
        self._failed_lists: set[parts.Parts] = set()
        self._last_failure: tuple[Builder, Exception] | None = None

    def try_builders[T](
        self, wanted: str, source: str, prefer: str, build: Callable[[str, Builder], T]
    ) -> T:
        """Call `build` with one builder after another, and return the first successful result.

        Args:
            source: the name of a source, or 'auto' for all sources.
            prefer: the source that 'auto' tries first; '' for none.
            build: does the build, given the name of the source and a builder.

        Raises:
            InvalidSpec: no source has the version.
            KubedrillError: all attempts failed. This is the error of the last attempt.
        """
        require_known_source(source)
        for choice in self._sources.choices(wanted, source, prefer):
            for builder in self._list_builders(choice):
                self._announce(choice, builder)
                if dry_run.is_on() and not builder.ready():
                    software = f"Kubernetes {choice.version()} from {choice.name}"
                    dry_run.stop_before_change(f"{self._goal} of {software}")
                try:
                    return build(choice.name, builder)
                except failures.FAILURES as error:
                    if failures.is_caused_by_host(error):
                        raise
                    self._record_failure(choice, builder, error)
        if self._last_failure:
            _, last_error = self._last_failure
            raise last_error
        reason = "no source has it" if source == AUTO else f"the source {source} does not have it"
        raise InvalidSpec(
            f"Kubernetes {wanted} is not available here; nothing was created",
            evidence=[reason],
            todo=["see what is available: kubedrill build --list"],
        )

    def _list_builders(self, choice: SourceChoice) -> Iterator[Builder]:
        """Yield the builders that may still succeed: first a finished build, then base by base."""
        finished = self._sources.find_finished_builder(choice)
        if finished and self._may_succeed(finished):
            yield finished
        for suite in self._list_bases():
            builders = self._sources.builders(choice, suite)
            yield from filter(self._may_succeed, builders)
            # If each list has a failed part other than the base, another base would not help.
            if all(map(self._lacks_binaries, builders)):
                return

    def _list_bases(self) -> Iterator[rootfs.Suite]:
        """Yield the bases, the best first, but last those on which a first cluster failed."""
        postponed = []
        for suite in bases.list_best_first():
            if rootfs.key(suite) in self._sources.suspects.bases:
                postponed.append(suite)
            else:
                yield suite
        yield from postponed

    def _may_succeed(self, builder: Builder) -> bool:
        has_failed_list = builder.parts in self._failed_lists
        return not has_failed_list and self._failed_parts.isdisjoint(builder.parts)

    def _lacks_binaries(self, builder: Builder) -> bool:
        return any(part in self._failed_parts for part in builder.parts if part.name != parts.BASE)

    def _record_failure(self, choice: SourceChoice, builder: Builder, error: Exception) -> None:
        self._last_failure = builder, error
        self._failed_parts.update(builder.failed)
        if not builder.failed:
            # Give up on this source with this base altogether.
            for other in self._sources.builders(choice, builder.suite):
                self._failed_lists.add(other.parts)

    def _announce(self, choice: SourceChoice, builder: Builder) -> None:
        """Say what nodes are made from and why, and how they differ from the usual ones."""
        usual_parts = sources.choose_usual_parts(choice.name, choice.kubernetes, builder.suite)
        origin = _describe_source(choice, builder, usual_parts)
        if self._last_failure:
            failed_builder, error = self._last_failure
            if rootfs.key(failed_builder.suite) != rootfs.key(builder.suite):
                origin += f" on {bases.describe(builder.suite)}"
            reason = failures.log_failure(error)
            self._say(f"the nodes' software comes from {origin} instead: {reason}")
        else:
            self._say(f"the nodes' software comes from {origin}: {self._explain_choice(choice)}")
        for line in sources.describe_missing_features(builder.parts):
            self._say(line)
        must_compile_kubernetes = choice.name == sources.MODULES and not choice.is_built
        if must_compile_kubernetes and builder.parts == usual_parts:
            minutes = compiling_minutes()
            self._say(
                f"the first time, compiling Kubernetes {choice.kubernetes} takes about "
                f"{minutes} min"
            )

    def _explain_choice(self, choice: SourceChoice) -> str:
        """Return why a source is the first choice.

        If a better source was skipped because its first cluster failed, say how to retry it.
        """
        if choice.is_built or choice.is_requested or self._sources.is_suspect(choice):
            return choice.why
        suspect_sources = {name for name, _version in self._sources.suspects.sources}
        better_sources = sources.NAMES[: sources.NAMES.index(choice.name)]
        for name in better_sources:
            if name in suspect_sources:
                return (
                    f"the first cluster from {name} did not come up; "
                    f"to try it again, add --source {name}"
                )
        return choice.why


def _describe_source(choice: SourceChoice, builder: Builder, usual_parts: parts.Parts) -> str:
    if not sources.is_complete(builder.parts):
        return f"{choice.name} without the compiled parts"
    unusual_parts = ", ".join(part.describe() for part in builder.parts if part not in usual_parts)
    return f"{choice.name} with {unusual_parts}" if unusual_parts else choice.name
