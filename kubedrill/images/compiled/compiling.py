"""Prepare what Go compiles, and show its progress: packages done, and the time left."""

from __future__ import annotations

import contextlib
import json
import math
import shutil
import threading
import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from pathlib import Path

from kubedrill.host import facts
from kubedrill.system import shell
from kubedrill.system.wait import until
from kubedrill.terminal.console import Passing

# Template for `go list`. It prints each package that is not compiled yet, and the number of its
# dependencies.
FORM = "{{if .Stale}}{{.ImportPath}} {{len .Deps}}{{end}}"
# A package's work is this number plus the number of its dependencies, all of which the compiler
# reads.
_BASE_WORK = 600
# Up to this number of cores, there are enough packages to compile at any time.
_FEW_CORES = 4
# Seconds until the estimate of the time left is good enough to show.
_SECONDS_BEFORE_ESTIMATE = 60
# MiB for the steps of a build that run beside the compilers.
_FOR_OTHER_STEPS = 512


def with_changes(
    folder: Path,
    changed: Mapping[str, Sequence[str]],
    place: Path,
    go: Sequence[str],
    environment: Mapping[str, str],
) -> Path:
    """Copy a component and the modules that it changes. Return the directory to compile in.

    Files in the component's directory `changed` are added to the copies. Go's option -overlay would
    do the same without copies, but it refuses files of the module cache.

    Args:
        changed: the modules to change, each with the files and directories to leave out. Without
            any, nothing is copied.
        place: an empty directory for the copies.

    Raises:
        CommandFailed: a module could not be fetched, or lacks a file to leave out.
    """
    if not changed:
        return folder
    component = shutil.copytree(folder, place / "component")
    for module, left_out in changed.items():
        download = shell.run([*go, "mod", "download", "-json", module], cwd=folder, env=environment)
        copy = place / module
        copy.parent.mkdir(parents=True, exist_ok=True)
        # Files and directories of the module cache are read-only.
        shell.run(["cp", "-R", json.loads(download.stdout)["Dir"], str(copy)])
        shell.run(["chmod", "-R", "u+w", str(copy)])
        if left_out:
            shell.run(["rm", "-r", *left_out], cwd=copy)
        added_files = component / "changed" / module
        if added_files.is_dir():
            shutil.copytree(added_files, copy, dirs_exist_ok=True)
        shell.run([*go, "mod", "edit", f"-replace={module}={copy}"], cwd=component, env=environment)
    return component


def parts(listed: str) -> dict[str, int]:
    """Return the packages in the output of `go list` with FORM, each with its share of the work."""
    pairs = (line.split() for line in listed.splitlines() if line)
    return {package: _BASE_WORK + int(dependency_count) for package, dependency_count in pairs}


def progress(what: str, work: Mapping[str, int], begun: Collection[str], seconds: float) -> str:
    """Return a line that says how far a build is.

    Args:
        what: the name of the component.
        work: the packages to compile, each with its share of the work.
        begun: the packages that the compiler has reached.
        seconds: the time since the build began.
    """
    done = [share for package, share in work.items() if package in begun]
    line = f"building {what}: {len(done):,} of {len(work):,} packages"
    if len(done) == len(work):
        return f"{line}, linking"
    if seconds < _SECONDS_BEFORE_ESTIMATE or not done:
        return line
    minutes = seconds * (sum(work.values()) / sum(done) - 1) / 60
    return f"{line}, about {max(1, round(minutes))} min left"


@contextlib.contextmanager
def shown(
    what: str, work: Mapping[str, int], log: Path, say: Callable[[str], None]
) -> Iterator[None]:
    """Report the progress of a build while the build runs.

    Args:
        log: the file that `go build -v` will write to. An older file is removed.
    """
    if not work:
        yield
        return
    log.unlink(missing_ok=True)
    ended = threading.Event()
    started = time.monotonic()

    def read() -> tuple[bool, str]:
        is_last = ended.is_set()
        begun = set(log.read_text(errors="replace").splitlines()) if log.exists() else set[str]()
        return is_last, progress(what, work, begun, time.monotonic() - started)

    def follow() -> None:
        until(
            read,
            lambda result: result,
            within=math.inf,
            every=0.5,
            what="the end of a build",
            seen=lambda line: say(Passing(line)),
        )

    follower = threading.Thread(target=follow)
    follower.start()
    try:
        yield
    finally:
        ended.set()
        follower.join()
        say(Passing(""))


def memory_for_speed() -> dict[str, str]:
    """Return variables that let Go's compilers use free memory instead of collecting garbage.

    Each compiler process ends soon. Without garbage collection, the same packages take a fifth less
    CPU time.
    """
    if not facts.is_linux():
        return {}
    mib_per_core = (facts.memory().available - _FOR_OTHER_STEPS) // facts.cores()
    if mib_per_core < 1024:
        return {}
    return {"GOGC": "off", "GOMEMLIMIT": f"{mib_per_core * 3 // 4}MiB"}


def one_thread_each() -> dict[str, str]:
    """Return variables that run one compiler for each core, with one thread.

    With few cores, further threads only take turns, which costs an eighth more processor time.
    """
    cores = facts.cores()
    return {"GOMAXPROCS": "1", "GOFLAGS": f"-p={cores}"} if cores <= _FEW_CORES else {}
