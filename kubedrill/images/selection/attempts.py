"""Try sources and bases one after another, until a build succeeds.

Most users build from Ubuntu's image and the official sites, which the tests cannot reach. So no
failure ends a build while another source or base is left.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TypeVar

from kubedrill.config import parts
from kubedrill.errors import InvalidSpec
from kubedrill.host import facts
from kubedrill.images.builder import Builder
from kubedrill.images.nodes import rootfs
from kubedrill.images.selection import bases, failures, sources
from kubedrill.images.selection.choices import (
    AUTO,
    BUILT,
    AvailableSources,
    SourceChoice,
    require_known_source,
)
from kubedrill.system import dry_run

# Minutes of one core that it takes to compile Kubernetes.
_COMPILING_CORE_MINUTES = 18
_T = TypeVar("_T")


def compiling_minutes() -> int:
    """Return about how long it takes to compile a Kubernetes version.

    The speed of the cores is not known.
    """
    return max(1, round(_COMPILING_CORE_MINUTES / facts.cores()))


class Attempts:
    """The attempts of one build, and what has failed in them.

    Args:
        goal: what the attempts do, for the plan of a dry run.
    """

    def __init__(self, found: AvailableSources, goal: str = "build nodes") -> None:
        self._goal = goal
        self._sources = found
        self._say = found.say
        self._failed_parts: set[parts.NodePart] = set()
        self._failed_lists: set[parts.Parts] = set()
        self._last_failure: tuple[Builder, Exception] | None = None

    def make(self, wanted: str, source: str, prefer: str, make: Callable[[str, Builder], _T]) -> _T:
        """Return what `make` returns for the first builder with which it succeeds.

        Raises:
            InvalidSpec: no source has the version.
            KubedrillError: all attempts failed. This is the error of the last one.
        """
        require_known_source(source)
        for choice in self._sources.choices(wanted, source, prefer):
            for builder in self._builders(choice):
                self._announce(choice, builder)
                if dry_run.is_on() and not builder.ready():
                    software = f"Kubernetes {choice.version()} from {choice.name}"
                    dry_run.stop_before_change(f"{self._goal} of {software}")
                try:
                    return make(choice.name, builder)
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
            todo=["see what is available: invoke build --list"],
        )

    def _builders(self, choice: SourceChoice) -> Iterator[Builder]:
        """Yield the builders that may still succeed: a finished one, then those of each base."""
        finished = self._sources.finished(choice)
        if finished and self._may_succeed(finished):
            yield finished
        for suite in self._bases():
            builders = self._sources.builders(choice, suite)
            yield from filter(self._may_succeed, builders)
            if all(map(self._lacks_binaries, builders)):  # another base would lack them, too
                return

    def _bases(self) -> Iterator[rootfs.Suite]:
        """Yield the bases in order. Those on which a first cluster failed come last."""
        postponed = []
        for suite in bases.in_order():
            if rootfs.key(suite) in self._sources.suspects.bases:
                postponed.append(suite)
            else:
                yield suite
        yield from postponed

    def _may_succeed(self, builder: Builder) -> bool:
        return builder.parts not in self._failed_lists and self._failed_parts.isdisjoint(
            builder.parts
        )

    def _lacks_binaries(self, builder: Builder) -> bool:
        return any(part in self._failed_parts for part in builder.parts if part.name != parts.BASE)

    def _record_failure(self, choice: SourceChoice, builder: Builder, error: Exception) -> None:
        self._last_failure = builder, error
        self._failed_parts.update(builder.failed)
        if not builder.failed:  # the parts do not work together, and any of them may be the cause
            for other in self._sources.builders(choice, builder.suite):
                self._failed_lists.add(other.parts)

    def _announce(self, choice: SourceChoice, builder: Builder) -> None:
        """Say what nodes are made from and why, and how they differ from the usual ones."""
        usual_parts = sources.usual(choice.name, choice.kubernetes, builder.suite)
        origin = _describe_source(choice, builder, usual_parts)
        if self._last_failure:
            failed_builder, error = self._last_failure
            if rootfs.key(failed_builder.suite) != rootfs.key(builder.suite):
                origin += f" on {bases.title(builder.suite)}"
            reason = failures.log_failure(error)
            self._say(f"the nodes' software comes from {origin} instead: {reason}")
        else:
            self._say(f"the nodes' software comes from {origin}: {self._explain_choice(choice)}")
        for line in sources.losses(builder.parts):
            self._say(line)
        if choice.name == sources.MODULES and choice.why != BUILT and builder.parts == usual_parts:
            minutes = compiling_minutes()
            self._say(
                f"the first time, compiling Kubernetes {choice.kubernetes} takes about "
                f"{minutes} min"
            )

    def _explain_choice(self, choice: SourceChoice) -> str:
        """Return why a source is the first choice.

        If a better source was skipped because its first cluster failed, say how to retry it.
        """
        if choice.why in (BUILT, "as requested") or self._sources.is_suspect(choice):
            return choice.why
        for name in sources.NAMES[: sources.NAMES.index(choice.name)]:
            if any(suspect == name for suspect, _ in self._sources.suspects.sources):
                return (
                    f"the first cluster from {name} did not come up; "
                    f"to try it again, add --source {name}"
                )
        return choice.why


def _describe_source(choice: SourceChoice, builder: Builder, usual_parts: parts.Parts) -> str:
    if not sources.is_complete(builder.parts):
        return f"{choice.name} without the compiled parts"
    unusual_parts = ", ".join(part.words() for part in builder.parts if part not in usual_parts)
    return f"{choice.name} with {unusual_parts}" if unusual_parts else choice.name
