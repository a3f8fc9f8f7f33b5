"""Build or find everything that nodes of a Kubernetes version are made of: `invoke build`."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Protocol, TypeVar

from kubedrill import parts, versions
from kubedrill.errors import InvalidSpec, KubedrillError
from kubedrill.host import facts, go_release, go_toolchain
from kubedrill.images import builder, components, loaded, official_packages, releases, rootfs, sources, store, workshop
from kubedrill.images.builder import Builder
from kubedrill.images.bundle import Bundle
from kubedrill.images.store import Built as Built
from kubedrill.providers.docker.engine import Engine
from kubedrill.versions import DEFAULT, number

AUTO, MODULES, PACKAGES, CONDA_FORGE = "auto", sources.MODULES, sources.PACKAGES, sources.CONDA_FORGE
SOURCES = (AUTO, *sources.NAMES)
# Minutes of one core that it takes to compile Kubernetes.
_COMPILING = 18
_BUILT = "built already"
_T = TypeVar("_T")


class Source(Protocol):
    """What a `Builder` offers.

    What cannot be fetched or built raises BuildFailed, whose evidence is the end of the output.
    """

    def ready(self) -> bool:
        """Return whether the node image and the image store exist already. This check is cheap."""
        ...

    def node_image(self) -> str:
        """Return the name of the node image. Build the image if it is missing."""
        ...

    def image_store(self) -> store.Store:
        """Return the image store. Fill the store if it is missing."""
        ...

    def upgrade_bundle(self) -> Bundle:
        """Return the programs and images of this version for nodes that are running already."""
        ...

    def names(self) -> Sequence[str]:
        """Return the names of everything that this source makes or would make. Each name contains a content address."""
        ...


class Modules(builder.OfSource):
    """Builder of the source 'modules', which compiles Kubernetes, too."""


@dataclass(frozen=True)
class Choice:
    """Name of the chosen source, and the reason for the choice.

    Args:
        kubernetes: the version that the source has, '1.37' or '1.34.3'.
    """

    name: str
    why: str
    kubernetes: str = ""


def choose(source: str, reachable: bool, built: Collection[str], *, ready_made: bool = False) -> Choice:
    """Choose the source that nodes are made from.

    Args:
        built: the sources from which everything is built already.
        ready_made: whether conda-forge has the version.

    Raises:
        KubedrillError: the source is unknown.
    """
    if source not in SOURCES:
        raise KubedrillError(
            f"there is no source '{source}' to make nodes from", todo=[f"choose one of: {', '.join(SOURCES)}"]
        )
    if source != AUTO:
        return Choice(source, "as requested")
    for name in sources.NAMES:
        if name in built:
            return Choice(name, _BUILT)
    sites = "the mirror" if official_packages.mirror() else "the official sites"
    if reachable:
        return Choice(PACKAGES, f"reached {sites}")
    return Choice(CONDA_FORGE if ready_made else MODULES, f"no response from {sites}")


def is_built(engine: Engine, kubernetes: str, source: str = AUTO) -> bool:
    """Return whether `ensure` would find everything already built."""
    if loaded.find(engine, kubernetes, source):
        return True
    return _Sources(engine, frozenset(), lambda _: None).built(kubernetes, source) is not None


def ensure(
    engine: Engine,
    kubernetes: str,
    missing: frozenset[str],
    say: Callable[[str], None],
    source: str = AUTO,
    *,
    reachable: Callable[[], bool] = official_packages.reachable,
    prefer: str = "",
) -> Built:
    """Build or fetch what is missing of the node image and the image store.

    Args:
        kubernetes: the version: '1.37', '1.34.3', DEFAULT or PREVIOUS.
        source: 'packages' (official binaries and images), 'conda-forge' (prebuilt binaries), 'modules' (compiled from
            Go modules), or 'auto'. 'auto' takes what is built already, else the first of these that has the version.
            If a source fails, 'auto' takes the next one.
        reachable: returns whether the official sites answer. Called only if the choice depends on it.
        prefer: the source that 'auto' tries before all others: that of an existing cluster.

    Raises:
        KubedrillError: the source is unknown.
        InvalidSpec: no source has the version.
        MissingPrerequisite: the source needs a Go toolchain, and none is usable.
        BuildFailed: a build failed. The evidence is the end of its output.
    """
    here = _Sources(engine, missing, say, reachable)
    found = loaded.find(engine, kubernetes, source)
    if found and (prefer in ("", found.source) or not here.built(kubernetes, prefer)):
        say(f"nodes are made from a loaded build: Kubernetes {found.store.kubernetes}, from {found.source}")
        return found
    if kubernetes == DEFAULT:
        newest = f"for the newest, {versions.newest_minor()}: invoke up --kubernetes latest"
        say(f"Kubernetes {versions.FIXED[DEFAULT]} is the default; {newest}")
    if loaded.is_outdated(kubernetes):
        say("the loaded build is not used: images/ has changed since. Load a new one, or remove it: invoke prune")
    return here.make(kubernetes, source, prefer, _built)


def upgrade_bundle(
    engine: Engine,
    kubernetes: str,
    missing: frozenset[str],
    say: Callable[[str], None],
    source: str = AUTO,
    *,
    reachable: Callable[[], bool] = official_packages.reachable,
    prefer: str = "",
) -> tuple[Built, Bundle]:
    """Build or fetch what is missing for an upgrade of running nodes to a Kubernetes version.

    Args:
        source: see `ensure`.

    Returns:
        What new nodes are made of, and what running nodes get.

    Raises:
        InvalidSpec: no source has the version.
        BuildFailed: a build failed. The evidence is the end of its output.
    """
    found = _Sources(engine, missing, say, reachable)
    return found.make(kubernetes, source, prefer, lambda name, one: (_built(name, one), one.upgrade_bundle()))


def binaries(
    engine: Engine, kubernetes: str, missing: frozenset[str], say: Callable[[str], None], *, prefer: str = ""
) -> Bundle:
    """Build or fetch the binaries of a Kubernetes version, without filling an image store. Errors as for `ensure`."""
    return _Sources(engine, missing, say).make(kubernetes, AUTO, prefer, lambda _, one: one.upgrade_bundle())


def _built(name: str, source: Source) -> Built:
    return Built(source.node_image(), source.image_store(), name)


@dataclass(frozen=True)
class _Sources:
    """The sources as this machine finds them."""

    engine: Engine
    missing: frozenset[str]
    say: Callable[[str], None]
    reachable: Callable[[], bool] = official_packages.reachable

    def make(self, kubernetes: str, source: str, prefer: str, make: Callable[[str, Source], _T]) -> _T:
        """Return what `make` makes of the first list whose parts are all available."""
        choose(source, False, ())  # fail on an unknown name before doing anything else
        failed: dict[parts.Part, KubedrillError] = {}
        tried: set[parts.Parts] = set()
        last: KubedrillError | None = None
        for choice in self.choices(kubernetes, source, prefer):
            builders = self.builders(choice.name, choice.kubernetes)
            for one in sorted(builders, key=lambda one: not self._is_ready(one)):
                if one.parts in tried or failed.keys() & set(one.parts):
                    continue
                self._announce(choice, one, builders[0], last)
                try:
                    return make(choice.name, one)
                except builder.FAILURES as error:
                    if parts.find(one.failed, parts.BASE):  # every list has the same one
                        raise
                    last, failed = error, failed | one.failed
                    tried |= {one.parts} if one.failed else {each.parts for each in builders}
        raise last or InvalidSpec(
            f"Kubernetes {kubernetes} is not available here; nothing was created",
            evidence=["no source has it" if source == AUTO else f"the source {source} does not have it"],
            todo=["see what is available: invoke build --list"],
        )

    def _announce(self, choice: Choice, one: Builder, usual: Builder, failure: KubedrillError | None) -> None:
        """Say what nodes are made from and why, and how they differ from the usual ones of that source."""
        others = ", ".join(part.words() for part in one.parts if part not in usual.parts)
        what = f"{choice.name} with {others}" if others else choice.name
        if not sources.is_complete(one.parts):
            what = f"{choice.name} without the compiled parts"
        if failure:
            self.say(f"nodes are made from {what} instead: {': '.join([failure.what, *failure.evidence[-1:]])}")
        else:
            self.say(f"nodes are made from {what}: {choice.why}")
        for line in sources.losses(one.parts):
            self.say(line)
        if choice.name == MODULES and choice.why != _BUILT and one is usual:
            self.say(f"the first time, compiling Kubernetes {choice.kubernetes} takes about {compiling_minutes()} min")

    def builders(self, name: str, kubernetes: str) -> list[Builder]:
        """Return a builder for each list of parts of a source, the best first."""
        suite = rootfs.choose()
        lists = sources.lists(name, kubernetes, suite)
        return [Builder(self.engine, kubernetes, suite, listed, self.missing, self.say) for listed in lists]

    def built(self, wanted: str, source: str = AUTO) -> Choice | None:
        """Return the source and the version that are built already. Nothing outside this machine is asked."""
        at_hand = self.at_hand()
        known = versions.in_components(wanted)
        for kubernetes in [known] if known else [versions.parse(v) for v in at_hand if versions.covers(wanted, v)]:
            if versions.kubernetes_version(kubernetes).removeprefix("v") not in at_hand:
                continue
            for name in sources.NAMES:
                if source in (AUTO, name) and any(map(self._is_ready, self.builders(name, kubernetes))):
                    return Choice(name, _BUILT, kubernetes)
        return None

    def choices(self, wanted: str, source: str, prefer: str = "") -> Iterator[Choice]:
        """Yield the sources that have a version, the quickest first. Each is asked only when its turn comes."""
        if wanted.startswith(versions.ABOUT):
            yield from self.choices(wanted.removeprefix(versions.ABOUT), source)
            self.say(f"{wanted.removeprefix(versions.ABOUT)} is not available here: another patch version replaces it")
            yield from self.choices(versions.minor_of(wanted), source)
            return
        if source == AUTO and prefer in sources.NAMES:
            if found := self.built(wanted, prefer):
                yield found
            elif prefer != PACKAGES or self.reachable():
                yield from (replace(one, why="as the cluster's nodes") for one in self.choices(wanted, prefer))
        if found := self.built(wanted, source):
            yield found
            return
        reached = source == PACKAGES or (source == AUTO and self.reachable())
        if reached and (version := releases.of_packages(wanted)):
            yield replace(choose(source, True, ()), kubernetes=version)
        if source in (AUTO, CONDA_FORGE) and (version := releases.of_conda_forge(wanted)):
            yield replace(choose(source, False, (), ready_made=True), kubernetes=versions.parse(version))
        if source in (AUTO, MODULES):
            if not versions.in_components(wanted):  # only Go can list the patch versions
                go_toolchain.go_command(self.say)
            if version := releases.of_modules(wanted):
                yield replace(choose(source, False, ()), kubernetes=version)

    def at_hand(self) -> list[str]:
        """Return the exact versions that have an image store, the newest first."""
        names = [str(volume["Name"]) for volume in self.engine.volumes(store.LABEL)]
        found = {match[1] for name in names if (match := re.match(r"kubedrill-store-v(\d+\.\d+\.\d+)-", name))}
        return sorted(found, key=number, reverse=True)

    def _is_ready(self, one: Builder) -> bool:
        """Return whether a list is built. One without the compiled parts counts only as long as Go is missing."""
        return one.ready() and (sources.is_complete(one.parts) or not go_toolchain.is_at_hand())


def wanted(engine: Engine, compiler: str | None) -> list[str]:
    """Return the names of everything that this checkout makes or would make on this computer.

    Each name contains a content address.

    Raises:
        MissingPrerequisite: nodes cannot be made here, because no distribution is available for them.
    """
    found = _Sources(engine, frozenset(), lambda _: None)
    names = [workshop.name(), *go_release.names()]
    for kubernetes in {*versions.kubernetes_minors(), *map(versions.parse, found.at_hand())}:
        for source in sources.NAMES:
            names += [name for one in found.builders(source, kubernetes) for name in one.names()]
    if compiler is not None:
        from kubedrill.images import vagrant_box

        names += [components.key(components.load(each.name), compiler) for each in versions.components_dir().iterdir()]
        names += vagrant_box.names(rootfs.choose(), compiler)
    return names


def compiling_minutes() -> int:
    """Return about how long it takes to compile a Kubernetes version. The speed of the cores is not known."""
    return max(1, round(_COMPILING / facts.cores()))


def compiler_or_none() -> str | None:
    """Return the result of components.go_version. None if no Go toolchain is at hand: nothing is fetched."""
    try:
        return components.go_version() if go_toolchain.is_at_hand() else None
    except builder.FAILURES:
        return None


# Released names.
cargo = upgrade_bundle
