"""The task that runs this repository's tests."""

from __future__ import annotations

import importlib.util
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING

from kubedrill._renamed import moved_names
from kubedrill.cli.commands import first_tests, host
from kubedrill.config.node_settings import CONTAINERS, VMS
from kubedrill.errors import InvalidSpec, MissingPrerequisite
from kubedrill.images import build as building
from kubedrill.system import dry_run, paths, shell
from kubedrill.terminal.console import Console

# The test that examines the drill of a plain `invoke test` in depth. Each CI run requires it.
FIRST_DRILLS = ("cluster/drills/test_drills.py::test_the_drill_passes[ha-failover]",)
# pytest's exit status if no test matches.
_NO_TESTS = 5
# Processors of emulated hosts: tests/host/processors.py.
_PROCESSORS = ("amd64", "arm64")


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

    Without any flag, the only test on a cluster is one drill (first_tests.py).

    Args:
        turn: the value of `--slice`.

    Returns:
        pytest's exit status.
    """
    is_slice = turn is not None
    if turn is not None and (not turn.isdecimal() or unit or everything or vagrant):
        raise InvalidSpec(
            f"--slice {turn} is not valid here",
            evidence=[
                "--slice takes a number, and cannot be combined with --unit, --all or --vagrant"
            ],
            todo=["invoke test --slice 1"],
        )
    _require_checkout()
    if importlib.util.find_spec("xdist") is None:
        raise MissingPrerequisite(
            "pytest-xdist is not installed", todo=["python -m pip install -e '.[dev]'"]
        )
    if not (unit or more or everything or vagrant or keyword or is_slice):
        if dry_run.is_on():
            with dry_run.preparing():
                host.set_up_containers()
                dry_run.stop_before_change()
        return first_tests.run(console)
    if not unit:
        with dry_run.preparing():
            host.setup(console, VMS if vagrant else CONTAINERS)

    marks = "vagrant" if vagrant else "not vagrant"
    if not (everything or is_slice):
        marks += " and not slow"
    keyword_options = ["-k", keyword] if keyword else []
    arguments = [*keyword_options, "-m", marks]
    tests = paths.repository() / "tests"
    unit_status = _NO_TESTS
    if not vagrant:
        unit_status = _run_pytest(tests / "unit", *first_tests.in_parallel(), *arguments)
    if unit or unit_status not in (0, _NO_TESTS):
        return unit_status
    host.build(console, None, building.AUTO, box=vagrant)
    if is_slice:
        # The plan chooses the tests, whatever their marks.
        arguments = [*keyword_options, f"--slice={turn}"]
    cluster_status = _run_pytest(tests, f"--ignore={tests / 'unit'}", *arguments)
    if cluster_status == _NO_TESTS:  # a keyword may match only unit tests
        return unit_status
    return cluster_status


def in_emulated_host(processor: str, keyword: str, other_flags: Mapping[str, bool]) -> int:
    """Run the checks of tests/host, and return pytest's exit status.

    These checks install and build what they need.

    Args:
        other_flags: whether each flag that chooses other tests was given.
    """
    if processor not in _PROCESSORS:
        raise InvalidSpec(
            f"--host takes {' or '.join(_PROCESSORS)}, not '{processor}'",
            todo=["to choose checks: invoke test --host --keyword hello"],
        )
    conflicts = [f"--{flag}" for flag, is_given in other_flags.items() if is_given]
    if conflicts:
        raise InvalidSpec(
            f"--host cannot be combined with {', '.join(conflicts)}", todo=["invoke test --host"]
        )
    _require_checkout()
    arguments = ["--verbose", f"--host-processor={processor}", "-m", "host"]
    if keyword:
        arguments += ["-k", keyword]
    return _run_pytest(paths.repository() / "tests" / "host", *arguments)


def _require_checkout() -> None:
    if paths.is_installed():
        raise MissingPrerequisite(
            "the tests are not part of the installed package",
            todo=["run them in a clone: invoke test"],
        )


def _run_pytest(*arguments: str | Path) -> int:
    """Run tests on the user's terminal, and return pytest's exit status."""
    dry_run.stop_before_change()
    return shell.interactive(first_tests.pytest_command(*arguments))


# A released name that has moved to another module.
_MOVED = {"LEFT_OUT": "kubedrill.cli.commands.first_tests"}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)
