"""Pytest plugin that connects a pytest session to the kubedrill command that started it."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from kubedrill.cli import drill_summary
from kubedrill.cli.drill_runs.pytest_plugin import REQUEST, DrillItem
from kubedrill.drill.run.request import DrillRequest
from kubedrill.system import endings
from kubedrill.system.terminal.console import Console


class CommandSession:
    """Plugin that passes the request to the drills, and records how the session ends.

    Attributes:
        has_finished: whether all drills were collected, and pytest did not crash.
        is_interrupted: whether a signal ended the session.
    """

    def __init__(self, request: DrillRequest, reply: Callable[[object], None]) -> None:
        self._request = request
        self._reply = reply
        self.has_finished = False
        self.is_interrupted = False

    def pytest_configure(self, config: pytest.Config) -> None:
        """Store the request, and register the summary that takes the place of pytest's output."""
        config.stash[REQUEST] = self._request
        if self._request.is_series:
            from kubedrill.cli import drill_series

            drill_series.register(config, self._request, self._reply)
        else:
            drill_summary.register(config, drill_summary.Summary(Console(), self._reply))

    @pytest.hookimpl(tryfirst=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        """Deselect ordinary tests that are in the same directories as the user's drills."""
        items[:] = [item for item in items if isinstance(item, DrillItem)]

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self) -> None:
        """Start no further drill after a signal, even if the previous drill swallowed it."""
        endings.raise_if_requested()

    def pytest_keyboard_interrupt(self, excinfo: pytest.ExceptionInfo[BaseException]) -> None:
        """Record an interruption, but not a collection error, for which pytest also calls this."""
        self.is_interrupted = not isinstance(excinfo.value, pytest.Session.Interrupted)

    def pytest_sessionfinish(self, exitstatus: int) -> None:
        """Record whether the session ran to its end."""
        self.has_finished = exitstatus in (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED)
