"""Build a Go program from images/components into the shared cache."""

from __future__ import annotations

import tempfile
import tomllib
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from kubedrill.config import versions
from kubedrill.config.versions import PREFIX
from kubedrill.errors import BuildFailed, CommandFailed
from kubedrill.host import cache, processor
from kubedrill.host.go import go_toolchain
from kubedrill.images import digest
from kubedrill.images.compiled import compiling, kubernetes_modules
from kubedrill.system import paths, shell
from kubedrill.terminal.console import Passing

Say = Callable[[str], None]
# Components that take most of a cluster's processor time. The others mostly wait.
_BUSY = (PREFIX, "etcd", "containerd")


@dataclass(frozen=True)
class GoComponent:
    """Directory in images/components with a go.mod, its go.sum and build.toml."""

    name: str
    folder: Path
    packages: tuple[str, ...]
    version: str
    ldflags: str
    tags: tuple[str, ...]
    cgo: bool
    rename: tuple[tuple[str, str], ...]
    changed: Mapping[str, Sequence[str]] = field(default_factory=dict)

    def command(self, go: list[str], target: Path) -> list[str]:
        """Return the command that builds the component.

        It must run in the component's directory.
        """
        linker = f"-s -w {self.ldflags}" + (" -extldflags -static" if self.cgo else "")
        return [
            *go,
            "build",
            "-v",
            *self._compiled(),
            "-ldflags",
            linker.strip(),
            "-o",
            f"{target}/",
            *self.packages,
        ]

    def listing(self, go: list[str]) -> list[str]:
        """Return the command that lists the packages to compile.

        `compiling.parts` reads its output.
        """
        return [*go, "list", "-deps", *self._compiled(), "-f", compiling.FORM, *self.packages]

    def title(self) -> str:
        """Return the component's name for people."""
        return self.name.replace("kubernetes-", "Kubernetes ").replace("+", " ")

    def _compiled(self) -> list[str]:
        tags = ["-tags", ",".join(self.tags)] if self.tags else []
        # Do not create debugging tables: the linker would drop them.
        flags = "-gcflags=all=-dwarf=false"
        if not self.name.startswith(_BUSY):
            flags += " -l"  # without inlining, Go compiles a quarter faster
        return ["-trimpath", "-buildvcs=false", "-mod=readonly", flags, *tags]


def load(name: str) -> GoComponent:
    """Read a component's directory.

    Args:
        name: the directory's name. 'DIRECTORY+PART' names a program in the directory that few need,
            and that is built separately.
    """
    of_directory, _, part = name.partition("+")
    directory = versions.components_dir() / of_directory
    if kubernetes := _kubernetes(name):
        directory = kubernetes_modules.folder(kubernetes)
    settings = tomllib.loads((directory / "build.toml").read_text())
    version = ""
    if "version-of" in settings:
        version = versions.required_version(directory / "go.mod", settings["version-of"])
    major, _, rest = version.removeprefix("v").partition(".")
    ldflags = settings.get("ldflags", "").format(
        version=version, major=major, minor=rest.partition(".")[0]
    )
    return GoComponent(
        name=name,
        folder=directory,
        # 'tool' is Go's pattern for all tools that the go.mod lists.
        packages=(settings["apart"][part],) if part else tuple(settings.get("packages", ["tool"])),
        version=version,
        ldflags=" ".join(ldflags.split()),
        tags=tuple(settings.get("tags", [])),
        cgo=settings.get("cgo", False),
        rename=tuple(sorted(settings.get("rename", {}).items())),
        changed=settings.get("changed", {}),
    )


def _kubernetes(name: str) -> str:
    """Return the Kubernetes version in a component's name: 'kubernetes-1.37+agnhost' gives '1.37'.

    Others have none.
    """
    directory = name.partition("+")[0]
    return directory.removeprefix(PREFIX) if directory.startswith(PREFIX) else ""


def key(component: GoComponent, go_version: str) -> str:
    """Return the content address of a component's build."""
    return digest.content_address(digest.of_tree(component.folder), go_version)


def go_version() -> str:
    """Return the `go version` of the toolchain that builds for nodes,
    such as 'go version go1.26.8 linux/amd64'.
    """
    return f"{go_version_here().rpartition(' ')[0]} linux/{processor.of_nodes()}"


def go_version_here() -> str:
    """Return the same for programs that run on this host."""
    return go_toolchain.compiler()


def cached(name: str, compiler: str) -> Path:
    """Return the directory that a component's programs have in the cache.

    It is missing until they are built.
    """
    return paths.cache() / "components" / f"{name}-{key(load(name), compiler)}"


def was_ever_built(name: str) -> bool:
    """Return whether the cache has a component, from whatever sources and compiler."""
    return any(path.is_dir() for path in (paths.cache() / "components").glob(f"{name}-*"))


def build(name: str, compiler: str, say: Say) -> Path:
    """Return the directory with a component's programs. Build them if the cache lacks them.

    Args:
        compiler: the result of `go_version`, whose end names the platform that the programs are
            for.
    """
    if kubernetes := _kubernetes(name):
        kubernetes_modules.ensure(kubernetes)
    component = load(name)
    target = cached(name, compiler)
    title = component.title()
    report = cache.timed(say, f"building {title} {component.version}".rstrip(), f"built {title}")
    return cache.ensure(
        target, lambda directory: _compile(component, compiler, directory, say), report
    )


def _compile(component: GoComponent, compiler: str, target: Path, say: Say) -> None:
    target.mkdir()
    argv, env = go_toolchain.go_command(say)
    log = paths.state() / f"build-{component.name}.log"
    command = component.command(argv, target)
    environment = {
        **env,
        "CGO_ENABLED": "1" if component.cgo else "0",
        "GOFLAGS": "",
        "GOWORK": "off",
    }
    system, _, architecture = compiler.rpartition(" ")[2].partition("/")
    if architecture:
        environment |= {"GOOS": system, "GOARCH": architecture}
    environment |= compiling.memory_for_speed()
    say(Passing(f"fetching the modules of {component.title()}"))
    try:
        with tempfile.TemporaryDirectory(dir=target.parent) as copies:
            directory = compiling.with_changes(
                component.folder, component.changed, Path(copies), argv, environment
            )
            # If this command fails, the build fails too, and its error gives the reason.
            listed = shell.run(component.listing(argv), cwd=directory, env=environment, check=False)
            with compiling.shown(component.title(), compiling.parts(listed.stdout), log, say):
                shell.run(
                    command, cwd=directory, env=environment | compiling.one_thread_each(), log=log
                )
    except CommandFailed as error:
        raise BuildFailed(
            f"{component.title()} {component.version} could not be built".replace("  ", " "),
            evidence=error.evidence,
            todo=[
                f"see Go's whole output: {log}",
                (
                    "if a module could not be fetched: "
                    "check that `go env GOPROXY` is reachable, then build again"
                ),
            ],
        ) from error
    for old, new in component.rename:
        (target / old).rename(target / new)


# Name of earlier releases.
Component = GoComponent
