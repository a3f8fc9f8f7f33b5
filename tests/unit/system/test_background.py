"""Work in the background ends with the main thread's."""

from __future__ import annotations

from concurrent.futures import CancelledError
from pathlib import Path

import pytest

from kubedrill.system import background, shell
from kubedrill.system.wait import until


def test_the_block_waits_for_its_work() -> None:
    with background.workers(1) as beside:
        said = beside.start(shell.run, ["sh", "-c", "sleep 0.1; echo done"])
    assert said.result(timeout=0).stdout == "done\n"


def test_ctrl_c_ends_a_command_with_its_children_and_all_later_ones(tmp_path: Path) -> None:
    """The child holds the command's output open,
    so the command's end alone would not end the wait.
    """
    begun, finished = tmp_path / "begun", tmp_path / "finished"
    command = ["sh", "-c", f"(touch {begun}; sleep 20; touch {finished}) & wait"]
    work = []

    def interrupted() -> None:
        with background.workers(1) as beside:
            work.extend(beside.start(shell.run, command) for _ in range(2))
            until(begun.exists, lambda there: (there, "not begun"), within=30, what="the command")
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        interrupted()
    assert [type(one.exception(timeout=0)) for one in work] == [CancelledError] * 2
    assert not finished.exists()
