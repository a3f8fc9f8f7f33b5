"""The operating system as kubedrill uses it: processes, waiting, locks, paths and signals.

`shell` is the only gate to subprocess, and `wait` the only place that waits.
"""
