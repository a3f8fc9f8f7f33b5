"""A worker that takes a first batch in each pod, and never returns to one that it has begun."""

import os
import pathlib
import signal
import sys

signal.signal(signal.SIGTERM, lambda *_: sys.exit())
taken = pathlib.Path("/state/taken")
if not taken.exists():
    taken.touch()
    batch = b"x" * (int(os.environ["FIRST_BATCH_MIB"]) << 20)
pathlib.Path("/tmp/ready").touch()
signal.pause()
