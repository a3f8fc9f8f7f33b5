"""The task that runs this repository's tests."""

from __future__ import annotations

import importlib.util
import sys
from collections.abc import Mapping
from pathlib import Path

from kubedrill import paths, shell, spec
from kubedrill.cli.commands import host
from kubedrill.clusters import cluster
from kubedrill.console import Console
from kubedrill.errors import InvalidSpec, MissingPrerequisite
from kubedrill.images import build as building
from kubedrill.node_settings import CONTAINERS, VMS
from kubedrill.results import porcupine

# Tests of drills that run without any flag: one that breaks nothing, and one that kills control planes.
FIRST_DRILLS = tuple(f"cluster/test_drills.py::test_the_drill_passes[{drill}]" for drill in ("hello", "ha-failover"))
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

    If a unit test fails, nothing is built. Without any flag, the only other tests are FIRST_DRILLS.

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
    arguments = [*(["-k", keyword] if keyword else []), "-m", marks]
    tests = paths.repository() / "tests"
    first = _NO_TESTS if vagrant else _pytest(tests / "unit", "-n", "logical", "--dist", "worksteal", *arguments)
    if unit or first not in (0, _NO_TESTS):
        return first
    if not (more or everything or vagrant or keyword or turn is not None):
        return _first_drills(console, tests)
    host.build(console, None, building.AUTO, box=vagrant)
    arguments += [f"--slice={turn}"] if turn is not None else []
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


def _first_drills(console: Console, tests: Path) -> int:
    """Build what the first drills need, run them, and name the tests that are left out."""
    place = cluster.lab(console)
    with console.step("what nodes are made of"):
        building.ensure(place.engine, spec.load(None, {}).wanted_kubernetes(), place.missing, console.say)
    if building.compiler_or_none() is not None:
        porcupine.ensure(console.say)
    # Show what the drills say while they run.
    status = _pytest(*(tests / drill for drill in FIRST_DRILLS), "--capture=no")
    if status == 0:
        for line in LEFT_OUT:
            console.line(line)
    return status


def _pytest(*arguments: str | Path) -> int:
    """Run tests on the user's terminal, and return pytest's exit status."""
    return shell.interactive([sys.executable, "-m", "pytest", f"--rootdir={paths.repository()}", *map(str, arguments)])
