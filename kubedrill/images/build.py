"""Build or find everything that nodes of a Kubernetes version are made of: `invoke build`."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from typing import Protocol, TypeVar

from kubedrill import versions
from kubedrill.errors import BuildFailed, CommandFailed, InvalidSpec, KubedrillError, MissingPrerequisite
from kubedrill.host import facts, go_release, go_toolchain
from kubedrill.images import (
    components,
    kubernetes_modules,
    loaded,
    official_packages,
    releases,
    rootfs,
    store,
    workshop,
)
from kubedrill.images import node_image as node
from kubedrill.images.bundle import Bundle
from kubedrill.images.ready_made import ReadyMade
from kubedrill.providers.docker.engine import Engine
from kubedrill.versions import DEFAULT, PREVIOUS, number

AUTO, MODULES, PACKAGES, CONDA_FORGE = "auto", "modules", "packages", "conda-forge"
SOURCES = (AUTO, PACKAGES, CONDA_FORGE, MODULES)
# Minutes of one core that it takes to compile Kubernetes.
_COMPILING = 18
_T = TypeVar("_T")


@dataclass(frozen=True)
class Built:
    """Node image and image store for the nodes of a cluster, and the source that they were made from."""

    node_image: str
    store: store.Store
    source: str = MODULES


class Source(Protocol):
    """Source from which the node image and the image store are made.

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

    def cargo(self) -> Bundle:
        """Return the programs and images of this version for nodes that are running already."""
        ...

    def names(self) -> Sequence[str]:
        """Return the names of everything that this source makes or would make. Each name contains a content address."""
        ...


@dataclass(frozen=True)
class Modules:
    """Source 'modules': everything is built from checksummed Go modules. Fields as in official_packages.Packages."""

    engine: Engine
    kubernetes: str
    suite: rootfs.Suite
    compiler: str
    missing: frozenset[str]
    say: Callable[[str], None]

    def ready(self) -> bool:
        """Return whether the node image and a finished store exist."""
        if not kubernetes_modules.folder(self.kubernetes).is_dir():
            return False
        volume, image = store.name(self.kubernetes, self.suite, self.compiler), node.name(self.suite, self.compiler)
        return store.is_finished(self.engine, volume, image)

    def node_image(self) -> str:
        """Return the name of the node image. Build the image if it is missing."""
        if not self.ready():
            self._make_parts()
        return node.ensure(self.engine, self.suite, self.compiler, self.say)

    def _make_parts(self) -> None:
        """Build the rootfs and the components at the same time: the rootfs mostly waits for the network."""
        with ThreadPoolExecutor(max_workers=1) as pool:
            files = pool.submit(node.ensure_rootfs, self.engine, self.suite, self.say)
            for part in (*store.parts(self.kubernetes), *node.PROGRAMS, node.CNI):
                components.build(part, self.compiler, self.say)
            files.result()

    def image_store(self) -> store.Store:
        """Return the image store. Build the store if it is missing."""
        return store.ensure(self.engine, self.kubernetes, self.suite, self.compiler, self.missing, self.say)

    def cargo(self) -> Bundle:
        """Return the built programs, and the images to be made of them."""
        made, images, programs = store.contents(self.engine, self.kubernetes, self.suite, self.compiler, self.say)
        return Bundle(made.kubernetes, programs, {image.name: image for image in images})

    def names(self) -> Sequence[str]:
        """Return the names of the node image and the store, and the content address of their rootfs."""
        if not kubernetes_modules.folder(self.kubernetes).is_dir():
            return []
        made = store.name(self.kubernetes, self.suite, self.compiler)
        return [node.name(self.suite, self.compiler), made, rootfs.key(self.suite)]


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
        return Choice(source, "asked for")
    for name in (MODULES, PACKAGES, CONDA_FORGE):
        if name in built:
            return Choice(name, "built already")
    sites = "the mirror" if official_packages.mirror() else "the official sites"
    if reachable:
        return Choice(PACKAGES, f"reached {sites}")
    return Choice(CONDA_FORGE if ready_made else MODULES, f"no answer from {sites}")


def is_built(engine: Engine, kubernetes: str, source: str = AUTO) -> bool:
    """Return whether `ensure` would find everything already built."""
    if loaded.find(engine, kubernetes, source):
        return True
    return _Sources(engine, frozenset(), lambda _: None, compiler_or_none()).built(kubernetes, source) is not None


def ensure(
    engine: Engine,
    kubernetes: str,
    missing: frozenset[str],
    say: Callable[[str], None],
    source: str = AUTO,
    *,
    reachable: Callable[[], bool] = official_packages.reachable,
) -> Built:
    """Build or fetch what is missing of the node image and the image store.

    Args:
        kubernetes: the version: '1.37', '1.34.3', DEFAULT (the newest that can be had in minutes), or PREVIOUS (one
            from which an upgrade can be had in minutes, too).
        source: 'packages' (official programs and images, without a Go toolchain), 'conda-forge' (ready-made programs),
            'modules' (everything is compiled from Go modules), or 'auto'. 'auto' takes what is built already, else the
            first of these that has the version. If a source fails, 'auto' takes the next one.
        reachable: returns whether the official sites answer. Called only if the choice depends on it.

    Raises:
        KubedrillError: the source is unknown.
        InvalidSpec: no source has the version.
        MissingPrerequisite: the source needs a Go toolchain, and none is usable.
        BuildFailed: a build failed. The evidence is the end of its output.
    """
    if found := loaded.find(engine, kubernetes, source):
        say(f"nodes are made from a loaded build: Kubernetes {found.store.kubernetes}, from {found.source}")
        return found
    return _made(engine, kubernetes, missing, say, source, reachable, _built)


def cargo(
    engine: Engine,
    kubernetes: str,
    missing: frozenset[str],
    say: Callable[[str], None],
    source: str = AUTO,
    *,
    reachable: Callable[[], bool] = official_packages.reachable,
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
    return _made(
        engine, kubernetes, missing, say, source, reachable, lambda name, found: (_built(name, found), found.cargo())
    )


def _built(name: str, source: Source) -> Built:
    return Built(source.node_image(), source.image_store(), name)


def _made(
    engine: Engine,
    kubernetes: str,
    missing: frozenset[str],
    say: Callable[[str], None],
    source: str,
    reachable: Callable[[], bool],
    make: Callable[[str, Source], _T],
) -> _T:
    """Choose a source and return what `make` makes from it. With 'auto', the next source replaces one that fails."""
    choose(source, False, ())  # fail on an unknown name before doing anything else
    compiler = components.go_version() if source in (MODULES, CONDA_FORGE) else _compiler(say)
    sources = _Sources(engine, missing, say, compiler)
    failed: BuildFailed | None = None
    for choice in sources.choices(kubernetes, source, reachable):
        if failed:
            say(f"nodes are made from {choice.name} instead: {': '.join([failed.what, *failed.evidence[-1:]])}")
        else:
            say(f"nodes are made from {choice.name}: {choice.why}")
        newest = versions.newest_minor()
        if kubernetes == DEFAULT and number(choice.kubernetes)[:2] < number(newest):
            say(
                f"Kubernetes {choice.kubernetes} is the newest that can be had in minutes; for {newest}: "
                f"invoke up --kubernetes {newest} (compiles it, about {compiling_minutes()} min)"
            )
        try:
            return make(choice.name, sources.source(choice.name, choice.kubernetes))
        except BuildFailed as error:
            failed = error
    if failed:
        raise failed
    if compiler is None:
        components.go_version()  # raises an error that says what to do
    raise InvalidSpec(
        f"Kubernetes {kubernetes} cannot be had here; nothing was created",
        evidence=["no source has it" if source == AUTO else f"the source {source} does not have it"],
        todo=["see what can be had: invoke build --list"],
    )


@dataclass(frozen=True)
class _Sources:
    """What this computer can build with. `compiler` is the result of `compiler_or_none`."""

    engine: Engine
    missing: frozenset[str]
    say: Callable[[str], None]
    compiler: str | None

    def source(self, name: str, kubernetes: str) -> Source:
        """Return a source for a version that it has."""
        suite = rootfs.choose()
        if name == PACKAGES:
            return official_packages.Packages(self.engine, kubernetes, suite, self.compiler, self.missing, self.say)
        assert self.compiler is not None  # `able` leaves these sources out
        if name == CONDA_FORGE:
            exact = versions.kubernetes_version(kubernetes).removeprefix("v")
            return ReadyMade(self.engine, exact, suite, self.compiler, self.missing, self.say)
        return Modules(self.engine, kubernetes, suite, self.compiler, self.missing, self.say)

    def able(self) -> tuple[str, ...]:
        """Return the names of the sources that this computer can use."""
        return (PACKAGES, *((CONDA_FORGE, MODULES) if self.compiler else ()))

    def built(self, wanted: str, source: str = AUTO) -> Choice | None:
        """Return the source and the version that are built already. Nothing outside this computer is asked."""
        for kubernetes in self._candidates(wanted):
            ready = [name for name in self.able() if source in (AUTO, name) and self._is_ready(name, kubernetes)]
            if ready:
                return replace(choose(AUTO, False, ready), kubernetes=kubernetes)
        return None

    def choices(self, wanted: str, source: str, reachable: Callable[[], bool]) -> Iterator[Choice]:
        """Yield the sources that have a version, the quickest first. Each is asked only when its turn comes."""
        if wanted.startswith(versions.ABOUT):
            yield from self.choices(wanted.removeprefix(versions.ABOUT), source, reachable)
            self.say(f"{wanted.removeprefix(versions.ABOUT)} cannot be had here: another patch version replaces it")
            yield from self.choices(versions.minor_of(wanted), source, reachable)
            return
        if found := self.built(wanted, source):
            yield found
            return
        asked = source == PACKAGES or (source == AUTO and reachable())
        if asked and (version := releases.of_packages(wanted)):
            yield replace(choose(source, True, ()), kubernetes=version)
        if source in (AUTO, CONDA_FORGE) and self.compiler and (version := releases.of_conda_forge(wanted)):
            yield replace(choose(source, False, (), ready_made=True), kubernetes=versions.parse(version))
        if source in (AUTO, MODULES) and self.compiler and (version := releases.of_modules(wanted)):
            yield replace(choose(source, False, ()), kubernetes=version)

    def at_hand(self) -> list[str]:
        """Return the exact versions that have an image store, the newest first."""
        names = [str(volume["Name"]) for volume in self.engine.volumes(store.LABEL)]
        found = {match[1] for name in names if (match := re.match(r"kubedrill-store-v(\d+\.\d+\.\d+)-", name))}
        return sorted(found, key=number, reverse=True)

    def _candidates(self, wanted: str) -> list[str]:
        """Return the versions that may be built already and are as good as what `choices` would find."""
        if wanted in (DEFAULT, PREVIOUS):
            usual = releases.of_modules(wanted)
            ready_made = releases.of_conda_forge(wanted, ask=False)
            return [one for one in (usual, ready_made) if one and (wanted == DEFAULT or self._has_next(one))]
        if versions.is_exact(wanted) or wanted in versions.kubernetes_minors():
            return [wanted]
        return [versions.parse(one) for one in self.at_hand() if versions.covers(wanted, one)]

    def _has_next(self, kubernetes: str) -> bool:
        following = versions.next_minor(versions.minor_of(f"{kubernetes}.0"))
        return self.built(following) is not None

    def _is_ready(self, name: str, kubernetes: str) -> bool:
        return self.source(name, kubernetes).ready()


def wanted(engine: Engine, compiler: str | None) -> list[str]:
    """Return the names of everything that this checkout makes or would make on this computer.

    Each name contains a content address.

    Raises:
        MissingPrerequisite: nodes cannot be made here, because no distribution is available for them.
    """
    sources = _Sources(engine, frozenset(), lambda _: None, compiler)
    names = [workshop.name(), *go_release.names()]
    for kubernetes in {*versions.kubernetes_minors(), *map(versions.parse, sources.at_hand())}:
        for source in sources.able():
            names += sources.source(source, kubernetes).names()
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
    return _compiler(lambda _: None) if go_toolchain.is_at_hand() else None


def _compiler(say: Callable[[str], None]) -> str | None:
    """Return the result of components.go_version, or None if there is no way to a Go toolchain."""
    try:
        go_toolchain.go_command(say)
        return components.go_version()
    except (BuildFailed, MissingPrerequisite, CommandFailed):
        return None
