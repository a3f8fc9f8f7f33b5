"""Wrap the operating system's facilities: processes, waiting, locks, paths and signals.

Only `shell` calls subprocess, only `wait` sleeps and retries, and `parallel` makes thread pools.
"""
