"""Compile a Go program, such as etcd or Kubernetes, and keep its binaries in the cache."""

import tempfile
import tomllib
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from kubedrill.cluster.config import versions
from kubedrill.cluster.config.versions import PREFIX
from kubedrill.cluster.host import cache, processor
from kubedrill.cluster.host.go import go_toolchain
from kubedrill.cluster.images import digest
from kubedrill.cluster.images.compiled import compiling, kubernetes_modules
from kubedrill.system import paths, shell
from kubedrill.system.errors import BuildFailed, CommandFailed
from kubedrill.system.terminal.console import Passing

Say = Callable[[str], None]
# Name prefixes of the components that use most of a cluster's CPU time, and so are compiled with
# full optimization. PREFIX is 'kubernetes-'.
_OPTIMIZED_COMPONENTS = (PREFIX, "etcd", "containerd")


@dataclass(frozen=True)
class GoComponent:
    """The build settings of one component, from its build.toml and go.mod.

    Args:
        packages: the Go packages to build.
        version: the program's version, such as 'v3.6.4'; '' if it has none.
        rename: the old and the new name of each binary that is renamed after the build.
        changed: {dependency to patch before the build: the files to delete from it}.
    """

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
        """Return the `go build` command, which must run in the component's directory.

        Args:
            go: the command that runs Go.
            target: the directory for the binaries.
        """
        linker_flags = f"-s -w {self.ldflags}"
        if self.cgo:
            linker_flags += " -extldflags -static"
        command = [*go, "build", "-v", *self._compiler_flags()]
        command += ["-ldflags", linker_flags.strip()]
        command += ["-o", f"{target}/"]
        return [*command, *self.packages]

    def listing(self, go: list[str]) -> list[str]:
        """Return the `go list` command that names the packages to compile."""
        return [
            *go,
            "list",
            "-deps",
            *self._compiler_flags(),
            "-f",
            compiling.STALE_PACKAGES_TEMPLATE,
            *self.packages,
        ]

    def title(self) -> str:
        """Return the component's name for people."""
        return self.name.replace("kubernetes-", "Kubernetes ").replace("+", " ")

    def _compiler_flags(self) -> list[str]:
        tags = ["-tags", ",".join(self.tags)] if self.tags else []
        # Do not create debugging tables: the linker would drop them.
        flags = "-gcflags=all=-dwarf=false"
        if not self.name.startswith(_OPTIMIZED_COMPONENTS):
            flags += " -l"  # without inlining, Go compiles a quarter faster
        return ["-trimpath", "-buildvcs=false", "-mod=readonly", flags, *tags]


def load(name: str) -> GoComponent:
    """Read a component's build settings.

    Args:
        name: the directory's name. 'DIRECTORY+PROGRAM' names a rarely needed program that is built
            separately, and is listed under `apart` in build.toml: 'kubernetes-1.37+agnhost'.
    """
    directory_name, _, separate_program = name.partition("+")
    directory = versions.components_dir() / directory_name
    kubernetes = _kubernetes_version(name)
    if kubernetes:
        directory = kubernetes_modules.folder(kubernetes)
    settings = tomllib.loads((directory / "build.toml").read_text())
    version = ""
    # `version-of` names the module whose version in go.mod is the component's version.
    if "version-of" in settings:
        version = versions.required_version(directory / "go.mod", settings["version-of"])
    major, _, rest = version.removeprefix("v").partition(".")
    minor = rest.partition(".")[0]
    ldflags = settings.get("ldflags", "").format(version=version, major=major, minor=minor)
    if separate_program:
        packages = [settings["apart"][separate_program]]
    else:
        # 'tool' is Go's pattern for all tools that the go.mod lists.
        packages = settings.get("packages", ["tool"])
    return GoComponent(
        name=name,
        folder=directory,
        packages=tuple(packages),
        version=version,
        ldflags=" ".join(ldflags.split()),
        tags=tuple(settings.get("tags", [])),
        cgo=settings.get("cgo", False),
        rename=tuple(sorted(settings.get("rename", {}).items())),
        changed=settings.get("changed", {}),
    )


def _kubernetes_version(name: str) -> str:
    """Return '1.37' for a name like 'kubernetes-1.37+agnhost', and '' for other components."""
    directory = name.partition("+")[0]
    return directory.removeprefix(PREFIX) if directory.startswith(PREFIX) else ""


def key(component: GoComponent, go_version: str) -> str:
    """Return the content address of a component's build."""
    return digest.content_address(digest.hash_tree(component.folder), go_version)


def go_version() -> str:
    """Return the `go version` of the toolchain, with the platform of the nodes at its end.

    For example: 'go version go1.26.8 linux/amd64'.
    """
    version, _, _host_platform = go_version_here().rpartition(" ")
    return f"{version} linux/{processor.node_architecture()}"


def go_version_here() -> str:
    """Return the `go version` of the toolchain, with the platform of this host at its end."""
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
    kubernetes = _kubernetes_version(name)
    if kubernetes:
        kubernetes_modules.ensure(kubernetes)
    component = load(name)
    target = cached(name, compiler)
    title = component.title()
    report = cache.timed(say, f"building {title} {component.version}".rstrip(), f"built {title}")

    def compile_into(directory: Path) -> None:
        _compile(component, compiler, directory, say)

    return cache.ensure(target, compile_into, report)


def _compile(component: GoComponent, compiler: str, target: Path, say: Say) -> None:
    target.mkdir()
    argv, env = go_toolchain.go_command(say)
    log = paths.state() / f"build-{component.name}.log"
    command = component.command(argv, target)
    environment = {**env, **_build_variables(component, compiler)}
    say(Passing(f"fetching the modules of {component.title()}"))
    try:
        with tempfile.TemporaryDirectory(dir=target.parent) as copies:
            directory = compiling.patch_dependencies(
                component.folder, component.changed, Path(copies), argv, environment
            )
            # Ignore a failure of `go list`: the build then fails too, with a better message.
            listing = shell.run(
                component.listing(argv), cwd=directory, env=environment, check=False
            )
            package_weights = compiling.weigh_packages(listing.stdout)
            with compiling.show_progress(component.title(), package_weights, log, say):
                with_threads = environment | compiling.choose_thread_variables()
                shell.run(command, cwd=directory, env=with_threads, log=log)
    except CommandFailed as error:
        raise BuildFailed(
            f"{component.title()} {component.version} could not be built".replace("  ", " "),
            evidence=_leave_out_package_names(error).evidence,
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


def _leave_out_package_names(error: CommandFailed) -> CommandFailed:
    """Go names each package that it compiles, also those after the one that has failed."""
    messages = [line for line in error.output.splitlines() if " " in line]
    return CommandFailed(error.command, error.status, "\n".join(messages), error.where)


def _build_variables(component: GoComponent, compiler: str) -> dict[str, str]:
    variables = {"CGO_ENABLED": "1" if component.cgo else "0", "GOFLAGS": "", "GOWORK": "off"}
    _version, _, platform = compiler.rpartition(" ")  # 'go version go1.26.8 linux/amd64'
    system, _, architecture = platform.partition("/")
    if architecture:
        variables |= {"GOOS": system, "GOARCH": architecture}
    return variables | compiling.choose_memory_variables()
