"""One emulated host for all checks of a run: `invoke test --host`."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from host import cross_build, disk, installed, processors, slowdown, tools
from host.machine import Host

from kubedrill.errors import KubedrillError

_FACTS = """
. /etc/os-release
echo "$PRETTY_NAME, Linux $(uname -r), $(docker info --format 'Docker {{.ServerVersion}}, cgroup v{{.CgroupVersion}}')"
"""


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """An arm64 host has a check of its own, and runs no others: its build lacks the add-ons."""
    is_own = collection_path.name == "test_arm64.py"
    return is_own != (config.getoption("host_processor") == "arm64") or None


@pytest.fixture(scope="session")
def say(pytestconfig: pytest.Config) -> Callable[[str], None]:
    """Print a line at once: a run takes long."""
    plugins = pytestconfig.pluginmanager

    def line(text: str) -> None:
        with plugins.getplugin("capturemanager").global_and_fixture_disabled():
            plugins.getplugin("terminalreporter").write_line(text)

    return line


@pytest.fixture(scope="session")
def host(
    pytestconfig: pytest.Config, tmp_path_factory: pytest.TempPathFactory, say: Callable[[str], None]
) -> Iterator[Host]:
    """The host, with the checkout and its builds, and with a slowed clock."""
    processor = processors.PROCESSORS[pytestconfig.getoption("host_processor")]
    try:
        factor = slowdown.given()
        tools.ensure(processor, say)
        system = disk.ensure(processor, say)
        if processor.installer and not os.environ.get(installed.VARIABLE):
            loaded = cross_build.with_build(system, say)
        else:
            loaded = installed.with_build(system, installed.saved_build(say), say)
    except KubedrillError as error:
        pytest.exit(str(error), returncode=1)
    why = f"as {slowdown.VARIABLE} says"
    if factor is None:
        say("measuring the speed of the emulated host")
        with installed.running(system, loaded, tmp_path_factory.mktemp("measured"), factor=1) as unslowed:
            seconds = slowdown.measure(unslowed)
        factor = slowdown.factor(seconds)
        why = f"work of {slowdown.REAL_HARDWARE:g} s took {', '.join(f'{one:.1f}' for one in seconds)} s there"
    say(f"the host's clock is slowed {factor} times: {why}")
    logs = tmp_path_factory.mktemp("host")
    with installed.running(system, loaded, logs, factor) as booted:
        say(booted.run(_FACTS).stdout.strip())
        say(f"to watch the running command: tail -F {logs / 'command.log'}")
        say(f"to log in: {' '.join(booted.login())}")
        yield booted
    say(f"The host's clock was slowed {factor} times. So no figure of this run says how fast real hardware is.")


@pytest.fixture(autouse=True)
def _timed(host: Host, say: Callable[[str], None]) -> Iterator[None]:
    """Say how long each check took by both clocks."""
    started = time.monotonic()
    yield
    real = time.monotonic() - started
    say(f"    {real / host.factor:.0f} s by the host's clock, {real:.0f} s by the real one")
