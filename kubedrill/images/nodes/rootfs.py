"""Build the root file system of a node, with systemd: from a distribution's image,
or by mmdebstrap.
"""

from __future__ import annotations

import re
import socket
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from kubedrill.errors import BuildFailed, CommandFailed, MissingPrerequisite
from kubedrill.host import cache, processor
from kubedrill.host.docker import base_images
from kubedrill.images import digest, workshop
from kubedrill.providers.docker.docker_client import Docker
from kubedrill.system import paths, shell

UBUNTU_SUITE = base_images.UBUNTU.codename
DEBIAN_SUITE = base_images.DEBIAN.codename
UBUNTU_ARCHIVE = "archive.ubuntu.com"
# The archive for all processors but x86-64 and x86.
_UBUNTU_PORTS = "ports.ubuntu.com"
UBUNTU_KEYRINGS = ("/usr/share/keyrings/ubuntu-archive-keyring.gpg",)
# Parts of an archive with packages of the list. Ubuntu has nmap in universe, often on lines of its
# own.
_COMPONENTS = {"main", "universe"}

# Removes the manuals, and makes dpkg leave out others. With --dpkgopt=path-exclude=... the result
# is the same, but mmdebstrap runs a Python program for each essential package.
NO_MANUALS = """\
set -e
for one in doc man locale; do
    rm -rf "$1/usr/share/$one"/*
    echo "path-exclude=/usr/share/$one/*" >>"$1/etc/dpkg/dpkg.cfg.d/99mmdebstrap"
done"""
# Without this hook, Debian 12 installs all of Perl to merge /bin with /usr/bin.
MERGED = {"bookworm": ["--hook-dir=/usr/share/mmdebstrap/hooks/maybe-merged-usr"]}


class BaseFailed(BuildFailed):
    """Failed build of the rootfs. Another source cannot help, but another base can."""


@dataclass(frozen=True)
class Suite:
    """Distribution that a rootfs is made of, its apt sources, and the reason for the choice.

    Args:
        sources: for mmdebstrap. Without any, it takes those that it knows.
        image: the distribution's image, in which apt installs the packages. Empty if mmdebstrap
            builds the rootfs.
    """

    distribution: str
    codename: str
    sources: str
    why: str
    image: str = ""


def recipe() -> Path:
    """Return the path of the list of packages."""
    return paths.repository() / "images" / "packages.txt"


def packages(text: str) -> list[str]:
    """Return the packages in a list. '#' starts a comment."""
    return [line for raw in text.splitlines() if (line := raw.partition("#")[0].strip())]


def _no_extra(_: Suite) -> Sequence[str]:
    return ()


def choose(
    *,
    etc: Path = Path("/etc"),
    ubuntu_answers: Callable[[], bool] | None = None,
    extra: Callable[[Suite], Sequence[str]] = _no_extra,
) -> Suite:
    """Choose what nodes are made from: Ubuntu's image, else Debian's image, else mmdebstrap.

    A rootfs that was built already stays the choice, whatever registries and archives do now.
    Debian's image is pulled only to decide between it and mmdebstrap.

    Args:
        extra: returns the packages of a VM in addition to the list, as for `build`. Only mmdebstrap
            builds for VMs.
    """
    if extra is not _no_extra:
        return of_mmdebstrap(etc=etc, ubuntu_answers=ubuntu_answers, extra=extra)
    bases = base_images.BASES
    if earlier := built(etc):
        return earlier[0]
    base = base_images.usable()
    if base and (
        base.archive or not workshop.has_mmdebstrap() or workshop.reaches_archive(base.image)
    ):
        return of_image(base, "the default" if base == bases[0] else _obstacle(bases[0]))
    if workshop.has_mmdebstrap():
        found = of_mmdebstrap(etc=etc, ubuntu_answers=ubuntu_answers)
        return replace(found, why=f"no base image is usable; {found.why}")
    # Docker may have a login or a proxy that the checks lack. If not, the build says what is
    # missing.
    base = next((base for base in bases if base_images.is_available(base.image)), bases[-1])
    return of_image(base, f"{_obstacle(bases[0])}, and mmdebstrap is missing")


def built(etc: Path = Path("/etc")) -> list[Suite]:
    """Return each rootfs that is built already, the best first."""
    suites = [of_image(base, "built already") for base in base_images.BASES]
    for release in (_own_release(etc), ("ubuntu", UBUNTU_SUITE), ("debian", DEBIAN_SUITE)):
        suite = Suite(*release, "", "built already")
        if suite not in suites:
            suites.append(suite)
    return [suite for suite in suites if _is_built(suite)]


def of_image(base: base_images.Base, why: str) -> Suite:
    """Return the rootfs that is made from a distribution's image."""
    return Suite(base.distribution, base.codename, "", why, base.image)


def _obstacle(base: base_images.Base) -> str:
    if base_images.is_available(base.image):
        return f"{base.distribution.title()}'s archive does not respond"
    return f"{base.image} is not available"


def _is_built(suite: Suite, extra: Sequence[str] = ()) -> bool:
    """Return whether this user's cache has the rootfs, or Docker has it from any user."""
    tar = _file(suite, extra)
    return tar.exists() or bool(base_images.inspect(f"kubedrill/rootfs:{tar.stem}"))


def _own_release(etc: Path) -> tuple[str, str]:
    release = _os_release((etc / "os-release").read_text()) if (etc / "os-release").exists() else {}
    return release.get("ID", ""), release.get("VERSION_CODENAME", "")


def of_mmdebstrap(
    *,
    etc: Path = Path("/etc"),
    ubuntu_answers: Callable[[], bool] | None = None,
    extra: Callable[[Suite], Sequence[str]] = _no_extra,
) -> Suite:
    """Choose the distribution for mmdebstrap: Ubuntu if its archive responds and can be verified,
    else this host's.

    If this host has neither Debian nor Ubuntu, or another processor than the nodes, Debian's own
    archive is used. A rootfs that was built already stays the choice.
    """
    own, codename = _own_release(etc)
    # This host's own sources have no packages for other processors.
    if own == "ubuntu" and codename and processor.is_the_same():
        return Suite(
            "ubuntu", codename, own_sources(etc, codename), "this machine's own apt sources"
        )
    keyring = next((path for path in UBUNTU_KEYRINGS if Path(path).exists()), None)
    answers = ubuntu_answers or _ubuntu_answers

    def has(distribution: str, codename: str) -> bool:
        suite = Suite(distribution, codename, "", "")
        return (
            bool(codename)
            and distribution in ("debian", "ubuntu")
            and _is_built(suite, extra(suite))
        )

    if keyring and (has("ubuntu", UBUNTU_SUITE) or (not has(own, codename) and answers())):
        host = _ubuntu_host()
        directory = "ubuntu-ports" if host == _UBUNTU_PORTS else "ubuntu"
        source = f"deb [signed-by={keyring}] http://{host}/{directory} {{}} main universe"
        lines = [
            source.format(suite)
            for suite in (UBUNTU_SUITE, f"{UBUNTU_SUITE}-updates", f"{UBUNTU_SUITE}-security")
        ]
        return Suite("ubuntu", UBUNTU_SUITE, "\n".join(lines) + "\n", "Ubuntu's archive responds")
    if own == "debian" and codename and processor.is_the_same():
        why = (
            "Ubuntu's archive does not respond"
            if keyring
            else "there is no keyring to verify Ubuntu's archive"
        )
        return Suite(
            "debian", codename, own_sources(etc, codename), f"this machine's own apt sources; {why}"
        )
    return Suite("debian", DEBIAN_SUITE, "", "Debian's archive")


def _file(suite: Suite, extra: Sequence[str] = ()) -> Path:
    return (
        paths.cache() / "rootfs" / f"{suite.distribution}-{suite.codename}-{key(suite, extra)}.tar"
    )


def own_sources(etc: Path, codename: str) -> str:
    """Return this host's apt sources for its distribution, either in deb822 or in one-line form.

    Raises:
        MissingPrerequisite: no such sources are configured.
    """
    directory = etc / "apt" / "sources.list.d"
    suites = {codename, f"{codename}-updates", f"{codename}-security"}
    stanzas: list[str] = []
    for file in sorted(directory.glob("*.sources")):
        # A comment can be inside a stanza. Only an empty line ends a stanza.
        text = "\n".join(line for line in file.read_text().splitlines() if not line.startswith("#"))
        for stanza in re.split(r"\n\s*\n", text):
            found = re.search(r"^Suites:\s*(.*)$", stanza, flags=re.MULTILINE)
            components = re.search(r"^Components:\s*(.*)$", stanza, flags=re.MULTILINE)
            ours = components is not None and _COMPONENTS & set(components.group(1).split())
            if found and ours and set(found.group(1).split()) & suites:
                stanzas.append(stanza.strip())
    if stanzas:
        return "\n\n".join(_official(stanzas)) + "\n"
    lines = []
    for file in [etc / "apt" / "sources.list", *sorted(directory.glob("*.list"))]:
        for line in file.read_text().splitlines() if file.exists() else []:
            words = re.sub(r"\[.*?\]", "", line).split()
            if (
                len(words) > 2
                and words[0] == "deb"
                and words[2] in suites
                and _COMPONENTS & set(words[3:])
            ):
                lines.append(line)
    if not lines:
        raise MissingPrerequisite(
            f"this machine has no apt sources for {codename}",
            evidence=[f"looked in {etc}/apt/sources.list and {directory}"],
            todo=["configure the distribution's archive for apt"],
        )
    return "\n".join(_official(lines)) + "\n"


def _official(sources: Sequence[str]) -> Sequence[str]:
    """Return the sources that are signed with the distribution's own key, or all if none is.

    PPAs and vendors' archives name the distribution's suites and a component 'main', too, but have
    other keys.
    """

    def official(source: str) -> bool:
        signed = re.search(r"signed-by[:=]\s*([^\s\]]*)", source, flags=re.IGNORECASE)
        return (
            signed is None or re.search(r"/(debian|ubuntu)-archive-", signed.group(1)) is not None
        )

    return [source for source in sources if official(source)] or sources


def key(suite: Suite, extra: Sequence[str] = ()) -> str:
    """Return the content address of a rootfs.

    It covers the requested packages, not their versions in the archive.
    """
    script = [suite.image, _script().read_text()] if suite.image else []
    return digest.content_address(
        suite.distribution,
        suite.codename,
        *packages(recipe().read_text()),
        *extra,
        *processor.mark(),
        *script,
    )


def _script() -> Path:
    return paths.repository() / "images" / "base.sh"


def build(
    suite: Suite,
    say: Callable[[str], None],
    *,
    extra: Sequence[str] = (),
    hooks: Sequence[str] = (),
) -> Path:
    """Return a tar with the files of the rootfs. Build it if the cache lacks it.

    Args:
        extra: packages in addition to the list.
        hooks: further arguments for mmdebstrap.
    """
    wanted = [*packages(recipe().read_text()), *extra]
    origin = (
        f"the image {suite.image}"
        if suite.image
        else f"{suite.distribution} {suite.codename} by mmdebstrap"
    )
    report = cache.timed(
        say, f"building the rootfs from {origin} ({suite.why})", "built the rootfs"
    )

    def make(target: Path) -> None:
        if suite.image:
            _install(suite, target, wanted, say)
        else:
            bootstrap(suite, target, wanted, hooks, say)

    return cache.ensure(_file(suite, extra), make, report)


def _install(suite: Suite, target: Path, wanted: Sequence[str], say: Callable[[str], None]) -> None:
    """Write a tar with the files of the distribution's image and the wanted packages."""
    try:
        image = workshop.image(Docker(), say, suite.image)
    except BuildFailed as error:
        raise BaseFailed(error.what, evidence=error.evidence, todo=error.todo) from error
    details = base_images.inspect(image)
    # An image that was loaded from a file has only an ID.
    pinned = (
        image
        if "@" in image
        else next(iter(details.get("RepoDigests") or ()), details.get("Id", ""))
    )
    command = [
        "sh",
        "/build/base.sh",
        suite.codename,
        f"{suite.image}@{pinned.rpartition('@')[2]}",
        *wanted,
    ]
    files = {"/build/base.sh": _script().read_bytes()}
    try:
        workshop.run(command, files, say, fetch="/build/rootfs.tar", into=target, base=image)
    except CommandFailed as error:
        raise BaseFailed(
            f"the packages of a node could not be installed in the image {suite.image}",
            evidence=error.evidence,
            todo=[
                f"check that containers reach the archive: docker run --rm {image} apt-get update",
                (
                    "behind a proxy, set HTTP_PROXY; "
                    "in a closed network, install mmdebstrap and uidmap"
                ),
                "then build again: invoke build",
            ],
        ) from error


def bootstrap(
    suite: Suite,
    target: Path,
    wanted: Sequence[str],
    hooks: Sequence[str],
    say: Callable[[str], None] = lambda _: None,
) -> None:
    """Write a tar with a small system of the distribution and the wanted packages."""
    if suite.image:
        suite = of_mmdebstrap()
    if not workshop.has_mmdebstrap():
        raise BaseFailed(
            "this rootfs needs mmdebstrap, on Linux with the processor of the nodes",
            todo=["install mmdebstrap and uidmap, then build again: invoke build"],
        )
    log = paths.state() / "build-rootfs.log"
    sources = target.parent / ("node.sources" if "Suites:" in suite.sources else "node.list")
    command = [
        "mmdebstrap",
        "--variant=minbase",
        f"--include={','.join(wanted)}",
        *hooks,
        "--aptopt=Acquire::Languages none",
        f"--extract-hook={NO_MANUALS}",
        *MERGED.get(suite.codename, []),
        suite.codename,
        str(target),
        *([str(sources)] if suite.sources else []),
    ]
    try:
        sources.write_text(suite.sources)
        shell.run(command, log=log)
    except CommandFailed as error:
        raise BaseFailed(
            f"the rootfs could not be built from {suite.distribution} {suite.codename}",
            evidence=error.evidence,
            todo=[
                f"see mmdebstrap's whole output: {log}",
                "check that `apt-get update` works, then build again: invoke build",
            ],
        ) from error


def _os_release(text: str) -> Mapping[str, str]:
    pairs = (line.partition("=") for line in text.splitlines() if "=" in line)
    return {name: value.strip().strip('"') for name, _, value in pairs}


def _ubuntu_host() -> str:
    return UBUNTU_ARCHIVE if processor.of_nodes() == "amd64" else _UBUNTU_PORTS


def _ubuntu_answers() -> bool:
    try:
        with socket.create_connection((_ubuntu_host(), 80), timeout=3):
            return True
    except OSError:
        return False
