"""Build the root file system of a node, with systemd, by mmdebstrap."""

from __future__ import annotations

import os
import re
import socket
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from kubedrill import paths, shell
from kubedrill.errors import BuildFailed, CommandFailed, MissingPrerequisite
from kubedrill.host import cache, processor
from kubedrill.images import digest, workshop

# Ubuntu's newest long-term release whose systemd (255) still accepts cgroup v1.
UBUNTU_SUITE = "noble"
# The release of Debian for computers with another distribution, or with another processor than the nodes.
DEBIAN_SUITE = "bookworm"
UBUNTU_ARCHIVE = "archive.ubuntu.com"
# The archive for all processors but x86-64 and x86.
_UBUNTU_PORTS = "ports.ubuntu.com"
UBUNTU_KEYRINGS = ("/usr/share/keyrings/ubuntu-archive-keyring.gpg",)
# Folders in which Debian and Ubuntu have the keys of their archives.
_KEYRINGS = ("usr/share/keyrings/*-archive-keyring.gpg", "etc/apt/trusted.gpg.d/*", "etc/apt/keyrings/*")

# Removes the manuals, and makes dpkg leave out others. With --dpkgopt=path-exclude=... the result is the same, but
# mmdebstrap runs a Python program for each essential package.
NO_MANUALS = """\
set -e
for one in doc man locale; do
    rm -rf "$1/usr/share/$one"/*
    echo "path-exclude=/usr/share/$one/*" >>"$1/etc/dpkg/dpkg.cfg.d/99mmdebstrap"
done"""
# Without this hook, Debian 12 installs all of Perl to merge /bin with /usr/bin.
MERGED = {"bookworm": ["--hook-dir=/usr/share/mmdebstrap/hooks/maybe-merged-usr"]}


class BaseFailed(BuildFailed):
    """Failed build of the rootfs. Every source of nodes needs the rootfs, so no other source can help."""


@dataclass(frozen=True)
class Suite:
    """Distribution that a rootfs is made of, its apt sources, and the reason for the choice.

    Without sources, mmdebstrap takes those that it knows.
    """

    distribution: str
    codename: str
    sources: str
    why: str


def recipe() -> Path:
    """Return the path of the list of packages."""
    return paths.repository() / "images" / "packages.txt"


def packages(text: str) -> list[str]:
    """Return the packages in a list. '#' starts a comment."""
    return [line for raw in text.splitlines() if (line := raw.partition("#")[0].strip())]


def choose(
    *,
    etc: Path = Path("/etc"),
    ubuntu_answers: Callable[[], bool] | None = None,
    extra: Callable[[Suite], Sequence[str]] = lambda _: (),
) -> Suite:
    """Choose the distribution for nodes: Ubuntu if its archive can be reached and verified, else that of this computer.

    If this computer has neither Debian nor Ubuntu, or another processor than the nodes, Debian's own archive is used.

    A rootfs that was built already stays the choice, whatever the archive does now.

    Args:
        extra: returns the packages of a rootfs in addition to the list, as for `build`.
    """
    release = _os_release((etc / "os-release").read_text()) if (etc / "os-release").exists() else {}
    own, codename = release.get("ID", ""), release.get("VERSION_CODENAME", "")
    # This computer's own sources have no packages for other processors.
    if own == "ubuntu" and codename and processor.is_the_same():
        return Suite("ubuntu", codename, own_sources(etc, codename), "this machine's own apt sources")
    keyring = next((path for path in UBUNTU_KEYRINGS if Path(path).exists()), None)
    answers = ubuntu_answers or _ubuntu_answers

    def built(distribution: str, codename: str) -> bool:
        suite = Suite(distribution, codename, "", "")
        return bool(codename) and distribution in ("debian", "ubuntu") and _file(suite, extra(suite)).exists()

    if keyring and (built("ubuntu", UBUNTU_SUITE) or (not built(own, codename) and answers())):
        host = _ubuntu_host()
        folder = "ubuntu-ports" if host == _UBUNTU_PORTS else "ubuntu"
        source = f"deb [signed-by={keyring}] http://{host}/{folder} {{}} main universe"
        lines = [
            source.format(suite) for suite in (UBUNTU_SUITE, f"{UBUNTU_SUITE}-updates", f"{UBUNTU_SUITE}-security")
        ]
        return Suite("ubuntu", UBUNTU_SUITE, "\n".join(lines) + "\n", "Ubuntu's archive answers")
    if own == "debian" and codename and processor.is_the_same():
        why = "Ubuntu's archive does not answer" if keyring else "there is no keyring to verify Ubuntu's archive"
        return Suite("debian", codename, own_sources(etc, codename), f"this machine's own apt sources; {why}")
    return Suite("debian", DEBIAN_SUITE, "", "Debian's archive")


def _file(suite: Suite, extra: Sequence[str] = ()) -> Path:
    return paths.cache() / "rootfs" / f"{suite.distribution}-{suite.codename}-{key(suite, extra)}.tar"


def own_sources(etc: Path, codename: str) -> str:
    """Return this computer's apt sources for its distribution, either in deb822 or in one-line form.

    Raises:
        MissingPrerequisite: no such sources are configured.
    """
    folder = etc / "apt" / "sources.list.d"
    suites = {codename, f"{codename}-updates", f"{codename}-security"}
    stanzas: list[str] = []
    for file in sorted(folder.glob("*.sources")):
        # A comment can be inside a stanza. Only an empty line ends a stanza.
        text = "\n".join(line for line in file.read_text().splitlines() if not line.startswith("#"))
        for stanza in re.split(r"\n\s*\n", text):
            found = re.search(r"^Suites:\s*(.*)$", stanza, flags=re.MULTILINE)
            components = re.search(r"^Components:\s*(.*)$", stanza, flags=re.MULTILINE)
            ours = components is not None and "main" in components.group(1).split()
            if found and ours and set(found.group(1).split()) & suites:
                stanzas.append(stanza.strip())
    if stanzas:
        return "\n\n".join(_official(stanzas)) + "\n"
    lines = []
    for file in [etc / "apt" / "sources.list", *sorted(folder.glob("*.list"))]:
        for line in file.read_text().splitlines() if file.exists() else []:
            words = re.sub(r"\[.*?\]", "", line).split()
            if len(words) > 2 and words[0] == "deb" and words[2] in suites and "main" in words[3:]:
                lines.append(line)
    if not lines:
        raise MissingPrerequisite(
            f"this machine has no apt sources for {codename}",
            evidence=[f"looked in {etc}/apt/sources.list and {folder}"],
            todo=["configure the distribution's archive for apt"],
        )
    return "\n".join(_official(lines)) + "\n"


def _official(sources: Sequence[str]) -> Sequence[str]:
    """Return the sources that are signed with the distribution's own key, or all if none is.

    PPAs and vendors' archives name the distribution's suites and a component 'main', too, but have other keys.
    """

    def official(source: str) -> bool:
        signed = re.search(r"signed-by[:=]\s*([^\s\]]*)", source, flags=re.IGNORECASE)
        return signed is None or re.search(r"/(debian|ubuntu)-archive-", signed.group(1)) is not None

    return [source for source in sources if official(source)] or sources


def key(suite: Suite, extra: Sequence[str] = ()) -> str:
    """Return the content address of a rootfs. It covers the requested packages, not their versions in the archive."""
    return digest.content_address(
        suite.distribution, suite.codename, *packages(recipe().read_text()), *extra, *processor.mark()
    )


def build(suite: Suite, say: Callable[[str], None], *, extra: Sequence[str] = (), hooks: Sequence[str] = ()) -> Path:
    """Return a tar with the files of the rootfs. Build it if the cache lacks it.

    Args:
        extra: packages in addition to the list.
        hooks: further arguments for mmdebstrap.

    Raises:
        BuildFailed: mmdebstrap failed. The evidence is the end of its output.
    """
    wanted = [*packages(recipe().read_text()), *extra]
    begins = f"building the rootfs from {suite.distribution} {suite.codename} ({suite.why})"
    report = cache.timed(say, begins, "built the rootfs")
    return cache.ensure(_file(suite, extra), lambda target: bootstrap(suite, target, wanted, hooks, say), report)


def bootstrap(
    suite: Suite,
    target: Path,
    wanted: Sequence[str],
    hooks: Sequence[str],
    say: Callable[[str], None] = lambda _: None,
) -> None:
    """Write a tar with a small system of the distribution and the wanted packages.

    Raises:
        BuildFailed: mmdebstrap failed. The evidence is the end of its output.
    """
    log = paths.state() / "build-rootfs.log"
    here = workshop.has_mmdebstrap()
    folder = target.parent if here else Path("/made")
    sources = folder / ("node.sources" if "Suites:" in suite.sources else "node.list")
    made = target if here else folder / "rootfs.tar"
    command = [
        "mmdebstrap",
        "--variant=minbase",
        f"--include={','.join(wanted)}",
        *hooks,
        "--aptopt=Acquire::Languages none",
        f"--extract-hook={NO_MANUALS}",
        *MERGED.get(suite.codename, []),
        suite.codename,
        str(made),
        *([str(sources)] if suite.sources else []),
    ]
    try:
        if here:
            sources.write_text(suite.sources)
            shell.run(command, log=log)
        else:
            files = {str(sources): suite.sources.encode(), **_keyrings()}
            workshop.run(command, files, say, fetch=str(made), into=target)
    except CommandFailed as error:
        raise BaseFailed(
            f"the rootfs could not be built from {suite.distribution} {suite.codename}",
            evidence=error.evidence,
            todo=[
                *([f"see mmdebstrap's whole output: {log}"] if here else []),
                "check that `apt-get update` works, then build again: invoke build",
            ],
        ) from error


def _keyrings() -> dict[str, bytes]:
    """Return the keys by which apt verifies this computer's sources, for a container that has only Debian's."""
    found = [file for pattern in _KEYRINGS for file in Path("/").glob(pattern)]
    return {str(file): file.read_bytes() for file in found if os.access(file, os.R_OK)}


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
