"""The library that slows the clock of emulated VMs, and of kubedrill beside them."""

import shutil
import sys
import time
from pathlib import Path

import pytest
from vms import slowed

from kubedrill.system import shell

pytestmark = pytest.mark.skipif(not shutil.which("cc"), reason="the library needs a C compiler")
WAITS = """
import select, threading, time
for wait in (time.sleep, threading.Event().wait, lambda s: select.select([], [], [], s), select.epoll().poll,
             lambda s: select.poll().poll(1000 * s)):
    began = time.monotonic()
    wait(0.02)
    print(time.monotonic() - began)
print(time.time())
"""  # noqa: E501


@pytest.mark.thorough
def test_each_wait_lasts_by_the_slowed_clock_and_the_date_falls_behind(tmp_path: Path) -> None:
    start = int(time.time()) - 10_000
    variables = slowed.clock(tmp_path, 10, start)
    before = time.time()
    *waits, date = map(
        float, shell.run([sys.executable, "-c", WAITS], env=variables, timeout=60).stdout.split()
    )
    after = time.time()
    assert [waited >= 0.0199 for waited in waits] == [True] * 5, waits
    assert after - before >= 10 * sum(waits)
    assert (before - start) / 10 <= date - start <= (after - start) / 10
