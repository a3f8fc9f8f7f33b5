"""The task that runs this repository's tests."""

from __future__ import annotations

import importlib.util
import sys
from collections.abc import Mapping
from pathlib import Path

from kubedrill.cli.commands import host
from kubedrill.clusters import cluster
from kubedrill.config import spec
from kubedrill.config.node_settings import CONTAINERS, VMS
from kubedrill.errors import InvalidSpec, MissingPrerequisite
from kubedrill.host import facts
from kubedrill.images import build as building
from kubedrill.results import porcupine
from kubedrill.system import paths, shell
from kubedrill.terminal.console import Console, raw

# The test on a cluster that runs without any flag. It makes the checks of `hello` first.
FIRST_DRILLS = ("cluster/drills/test_drills.py::test_the_drill_passes[ha-failover]",)
# Unit tests that only compute, so that a busy CPU cannot fail them. Without any
# flag they take the CPU time that the other tests and the drill leave.
BESIDE_DRILLS = (
    "application",
    "bench",
    "checkup",
    "cli",
    "config",
    "host/test_go.py",
    "images",
    "matrix",
    "rehearsal",
    "report",
    "repository",
)
# Rewriting the assertions of all modules in each process takes longer than a thousand tests.
_QUICK = ("-m", "not vagrant and not slow", "--assert=plain", "--showlocals")
# What `invoke test` leaves out, each with its command.
LEFT_OUT = (
    "These were the first tests. For more:",
    "invoke report          # what the drill measured",
    "invoke test --more     # all tests but slow ones",
    "invoke test --all      # also slow drills, and drills that must fail: hours",
    "invoke test --vagrant  # tests in VMs",
)
# pytest's exit status if no test matches.
_NO_TESTS = 5
# Processors of emulated hosts: tests/host/processors.py.
_HOSTS = ("amd64", "arm64")


def test(
    console: Console,
    *,
    unit: bool,
    everything: bool,
    vagrant: bool,
    keyword: str,
    turn: str | None = None,  # noqa: PT028
    more: bool = False,  # noqa: PT028
) -> int:
    """Run the unit tests in parallel, then build, and run tests on real clusters one after another.

    Without any flag, the only tests on clusters are FIRST_DRILLS.

    Returns:
        pytest's exit status.

    Raises:
        MissingPrerequisite: kubedrill does not run from a checkout, or a tool of the tests is missing.
        InvalidSpec: `turn` is not a number, or cannot be combined with the tests that were asked for.
    """
    if turn is not None and (not turn.isdecimal() or unit or everything or vagrant):
        raise InvalidSpec(
            f"--slice {turn} is not valid here",
            evidence=["--slice takes a number, and cannot be combined with --unit, --all or --vagrant"],
            todo=["invoke test --slice 1"],
        )
    _require_checkout()
    if importlib.util.find_spec("xdist") is None:
        raise MissingPrerequisite("pytest-xdist is not installed", todo=["python -m pip install -e '.[dev]'"])
    if not unit:
        host.setup(console, VMS if vagrant else CONTAINERS)
    marks = ("vagrant" if vagrant else "not vagrant") + ("" if everything or turn is not None else " and not slow")
    by_keyword = ["-k", keyword] if keyword else []
    arguments = [*by_keyword, "-m", marks]
    tests = paths.repository() / "tests"
    if not (unit or more or everything or vagrant or keyword or turn is not None):
        return _first_tests(console, tests)
    first = _NO_TESTS if vagrant else _unit_tests(tests, *arguments)
    if unit or first not in (0, _NO_TESTS):
        return first
    host.build(console, None, building.AUTO, box=vagrant)
    if turn is not None:
        # The plan chooses the tests, whatever their marks.
        arguments = [*by_keyword, f"--slice={turn}"]
    others = _pytest(tests, f"--ignore={tests / 'unit'}", *arguments)
    return first if others == _NO_TESTS else others


def in_emulated_host(processor: str, keyword: str, others: Mapping[str, bool]) -> int:
    """Run the checks of tests/host, which install and build what they need, and return pytest's exit status.

    Args:
        others: whether each flag that chooses other tests was given.

    Raises:
        InvalidSpec: the processor is unknown, or other tests were asked for, too.
        MissingPrerequisite: kubedrill does not run from a checkout.
    """
    if processor not in _HOSTS:
        raise InvalidSpec(
            f"--host takes {' or '.join(_HOSTS)}, not '{processor}'",
            todo=["to choose checks: invoke test --host --keyword hello"],
        )
    if given := [f"--{flag}" for flag, is_given in others.items() if is_given]:
        raise InvalidSpec(f"--host cannot be combined with {', '.join(given)}", todo=["invoke test --host"])
    _require_checkout()
    chosen = ["-m", "host", *(["-k", keyword] if keyword else [])]
    return _pytest(paths.repository() / "tests" / "host", "--verbose", f"--host-processor={processor}", *chosen)


def _require_checkout() -> None:
    if paths.is_installed():
        raise MissingPrerequisite(
            "the tests are not part of the installed package", todo=["run them in a clone: invoke test"]
        )


def _first_tests(console: Console, tests: Path) -> int:
    """Run all quick unit tests and the first drills, and name the tests that are left out."""
    later = [tests / "unit" / name for name in BESIDE_DRILLS]
    with shell.beside(["nice", "-n", "19", *_command(*later, "--quiet", *_QUICK)]) as await_result:
        status = _unit_tests(tests, *(f"--ignore={path}" for path in later), *_QUICK)
        if status == 0:
            status = _first_drills(console, tests)
        if status != 0:
            return status
        console.line("The other unit tests, which ran beside these:")
        result = await_result()
    raw(result.output)
    if result.status == 0:
        for line in LEFT_OUT:
            console.line(line)
    return result.status


def _unit_tests(tests: Path, *arguments: str) -> int:
    # Many tests wait for a timeout, so one more process keeps the cores busy.
    processes = f"--numprocesses={facts.cores() + 1}"
    return _pytest(tests / "unit", processes, "--dist=worksteal", *arguments)


def _first_drills(console: Console, tests: Path) -> int:
    """Build what the first drills need, and run them."""
    place = cluster.lab(console)
    with console.step("what nodes are made of"):
        building.ensure(place.engine, spec.load(None, {}).wanted_kubernetes(), place.missing, console.say)
    if building.compiler_or_none() is not None:
        porcupine.ensure(console.say)
    # Show what the drills say while they run.
    return _pytest(*(tests / drill for drill in FIRST_DRILLS), "--capture=no", *_QUICK)


def _pytest(*arguments: str | Path) -> int:
    """Run tests on the user's terminal, and return pytest's exit status."""
    return shell.interactive(_command(*arguments))


def _command(*arguments: str | Path) -> list[str]:
    return [sys.executable, "-m", "pytest", f"--rootdir={paths.repository()}", *map(str, arguments)]
