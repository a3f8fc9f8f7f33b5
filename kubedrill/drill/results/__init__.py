"""The data that a run of a drill saves to disk, and the figures derived from that data.

The package is plain data and pure functions. It imports `cluster.images` because `porcupine.py` may
have to build its checker. Start reading with `run.py`; `run_files.py` stores it.

Stored keys call a probe a "lane". Times are seconds since the start of the run, on a monotonic
clock that keeps running while the host sleeps (cluster/host/clock.py). `Run.started` gives the
calendar time of that start.
"""
