"""Find a Go toolchain that is new enough, or fetch one."""

from __future__ import annotations

import functools
import json
import os
import platform
import re
import shutil
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Literal

from kubedrill._renamed import moved_names
from kubedrill.config import versions
from kubedrill.errors import CommandFailed, MissingPrerequisite
from kubedrill.host import facts, prerequisites
from kubedrill.host.go import go_release
from kubedrill.system import shell

# Since Go 1.21 a go command can fetch another toolchain as a Go module
# (https://go.dev/doc/toolchain).
FETCHES_OTHERS = (1, 21, 0)
# Since Go 1.13 any go command can fetch any module and verify it with the checksum database, and
# toolchains are such modules. The newest Go in Debian 12 is 1.19.
FETCHES_MODULES = (1, 13, 0)
USUAL_PLACES = ("/usr/local/go/bin/go", "/usr/lib/go-*/bin/go", "/usr/lib/go/bin/go")

# With this value of GOTOOLCHAIN a go command does not switch to another release.
_LOCAL = "local"
# Seconds in which a go command must have fetched another release, some 70 MB.
_FETCH = 1800

Version = tuple[int, int, int]


@dataclass(frozen=True)
class Toolchain:
    """Path and release of a go command."""

    path: str
    version: Version


@dataclass(frozen=True)
class Choice:
    """Decision where Go comes from.

    Args:
        kind: 'enough' (the toolchain is new enough), 'fetches' (the toolchain fetches the required
            release), 'package' (a package must be installed), or 'nothing' (none of these is
            possible).
        found: the installed toolchain to use. If none is usable, the newest one.
    """

    kind: Literal["enough", "fetches", "package", "nothing"]
    found: Toolchain | None = None
    package: str = ""


def required_version(components: Path | None = None) -> Version:
    """Return the newest Go release that a go.mod in images/components requires."""
    files = sorted((components or versions.components_dir()).glob("*/go.mod"))
    lines = [re.search(r"^go (\S+)", file.read_text(), flags=re.MULTILINE) for file in files]
    return max((parse(line.group(1)) for line in lines if line), default=FETCHES_OTHERS)


def parse(text: str) -> Version:
    """Return the first Go release in a text:
    'go version go1.26.8 linux/amd64' and '2:1.26.8-1' give (1, 26, 8).

    A release candidate counts as older than its release. A text without a release gives (0, 0, 0).
    """
    found = re.search(r"(?<![\d.])(\d+)\.(\d+)(?:\.(\d+))?(~?(?:rc|beta)\d+)?", text)
    if not found:
        return (0, 0, 0)
    patch = -1 if found.group(4) else int(found.group(3) or 0)
    return (int(found.group(1)), int(found.group(2)), patch)


def name(version: Version) -> str:
    """Return the name of a release: (1, 26, 0) gives 'go1.26.0'."""
    return f"go{version[0]}.{version[1]}.{max(version[2], 0)}"


def installed(places: Sequence[str] = USUAL_PLACES) -> tuple[Toolchain, ...]:
    """Find the go commands of this host: first the one on PATH, then those in the usual places."""
    on_path = shutil.which("go")
    paths = [on_path] if on_path else []
    for place in places:
        paths += sorted(
            str(path) for path in Path("/").glob(place.lstrip("/")) if os.access(path, os.X_OK)
        )
    found: dict[str, Toolchain] = {}
    for path in dict.fromkeys(paths):
        version = _ask(path)
        if version is not None:
            found[path] = Toolchain(path, version)
    return tuple(found.values())


def offered(packages: Sequence[str]) -> dict[str, Version]:
    """Return the releases of some packages that apt can install, by package. Empty without apt."""
    return parse_policy(prerequisites.policy(packages))


def parse_policy(text: str) -> dict[str, Version]:
    """Return the releases in the output of `apt-cache policy`, by package."""
    return {package: parse(version) for package, version in prerequisites.candidates(text).items()}


def choose(
    required: Version,
    found: Sequence[Toolchain],
    offered: Mapping[str, Version],
    *,
    may_install: bool,
) -> Choice:
    """Decide where Go comes from: an installed toolchain, a package,
    or a toolchain that fetches the required release.

    Args:
        found: the installed toolchains, the preferred one first.
        may_install: whether packages can be installed. If not, a toolchain that fetches the
            required release is preferred.
    """
    newest = max(found, key=lambda toolchain: toolchain.version, default=None)
    enough = next((toolchain for toolchain in found if toolchain.version >= required), None)
    if enough:
        return Choice("enough", enough)
    package, version = max(offered.items(), key=lambda item: item[1], default=("", (0, 0, 0)))
    if may_install and version >= required:
        return Choice("package", newest, package)
    if newest and newest.version >= FETCHES_OTHERS:
        return Choice("fetches", newest)
    if version >= FETCHES_OTHERS:
        return Choice("package", newest, package)
    if newest and newest.version >= FETCHES_MODULES:
        return Choice("fetches", newest)
    if version >= FETCHES_MODULES:
        return Choice("package", newest, package)
    return Choice("nothing", newest)


def command_for(choice: Choice, required: Version) -> tuple[list[str], dict[str, str]]:
    """Return the go command of a choice, and the environment variables for it.

    A toolchain that is new enough may not switch to another release, so that `go version` names the
    release that builds. An older toolchain is told which release to fetch, and needs GOPROXY and
    GOSUMDB for it. A toolchain before Go 1.21 does not understand that setting: this function lets
    it fetch the release as an ordinary module, unless the release is in Go's cache.
    """
    if choice.kind == "enough" and choice.found:
        return [choice.found.path], {"GOTOOLCHAIN": _LOCAL}
    if choice.kind == "fetches" and choice.found and choice.found.version < FETCHES_OTHERS:
        return [fetched(choice.found.path, name(required))], {"GOTOOLCHAIN": _LOCAL}
    if choice.kind == "fetches" and choice.found:
        return [choice.found.path], {"GOTOOLCHAIN": f"{name(required)}+auto"}
    raise missing(choice, required)


@functools.cache
def fetched(path: str, release: str) -> str:
    """Fetch another Go release with a toolchain that is older than Go 1.21,
    and return the path of its go command.

    The release goes to Go's module cache, where a newer go command would put it too.
    """
    here = f"{platform.system().lower()}-{facts.architecture()}"
    argv = [path, "mod", "download", "-json", f"golang.org/toolchain@v0.0.1-{release}.{here}"]
    told = shell.run(
        argv, env={"GOFLAGS": "", "GOWORK": "off"}, cwd=Path("/"), timeout=_FETCH
    ).stdout
    directory = Path(json.loads(told)["Dir"])
    # Files of a module are not executable. A newer go command sets the same modes after fetching a
    # toolchain.
    for program in [*directory.glob("bin/*"), *directory.glob("pkg/tool/**/*")]:
        if program.is_file() and not os.access(program, os.X_OK):
            program.chmod(0o755)
    return str(directory / "bin" / "go")


def missing(choice: Choice, required: Version) -> MissingPrerequisite:
    """Return the error for a host without a usable Go toolchain."""
    seen = (
        f"{name(choice.found.version)} at {choice.found.path}" if choice.found else "no go command"
    )
    install = (
        [f"apt-get install {choice.package}, which `invoke setup` does"] if choice.package else []
    )
    return MissingPrerequisite(
        f"Go {name(required).removeprefix('go')} or newer is needed to build the nodes' binaries",
        evidence=[f"found: {seen}", "looked on PATH and in " + ", ".join(USUAL_PLACES)],
        todo=[
            *install,
            (
                "install Go 1.13 or newer (go.dev/doc/install) in /usr/local/go; "
                f"it fetches {name(required)} itself"
            ),
        ],
    )


def go_command(say: Callable[[str], None] = lambda _: None) -> tuple[list[str], dict[str, str]]:
    """Return the go command that builds components: the beginning of its argv,
    and the environment variables for it.

    A host without a usable Go toolchain gets one in kubedrill's cache.
    """
    required = required_version()
    choice = choose(required, installed(), {}, may_install=False)
    if choice.kind in ("enough", "fetches"):
        return command_for(choice, required)
    path = str(go_release.ensure(say))
    # Go takes a named release as its default, and fetches it even if it is the older one.
    enough = (_ask(path) or (0, 0, 0)) >= required
    return [path], {"GOTOOLCHAIN": _LOCAL if enough else f"{name(required)}+auto"}


def compiler() -> str:
    """Return the `go version` of `go_command`, such as 'go version go1.26.8 linux/amd64'."""
    argv, env = go_command()
    return answer(argv[0], env["GOTOOLCHAIN"])


def is_at_hand() -> bool:
    """Return whether `go_command` fetches nothing into the cache."""
    required = required_version()
    choice = choose(required, installed(), {}, may_install=False)
    return choice.kind in ("enough", "fetches") or go_release.is_cached()


def _ask(path: str) -> Version | None:
    try:
        return parse(answer(path))
    except (CommandFailed, MissingPrerequisite):
        return None


def answer(path: str, toolchain: str = _LOCAL) -> str:
    """Return the output of `go version`, such as 'go version go1.26.8 linux/amd64'.

    Cached until the file changes.
    """
    try:
        there = Path(path).stat()
    except OSError as error:
        raise MissingPrerequisite(
            f"there is no go command at {path}", todo=["run: invoke setup"]
        ) from error
    return _answer(path, toolchain, there.st_ino, there.st_mtime_ns)


@functools.cache
def _answer(path: str, toolchain: str, *_of_file: int) -> str:
    # Run in '/': in another directory, a go.mod nearby could make the go command name or fetch
    # another release.
    limit = 30 if toolchain == _LOCAL else _FETCH
    return shell.run(
        [path, "version"], env={"GOTOOLCHAIN": toolchain}, cwd=Path("/"), timeout=limit
    ).stdout.strip()


# A released name that has moved to another module.
_MOVED = {"candidates": "kubedrill._compat.clusters"}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)
