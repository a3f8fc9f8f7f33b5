"""Wrap the operating system's facilities: processes, waiting, locks, paths and signals.

Only `shell` calls subprocess, and only `wait` sleeps and retries.
"""
