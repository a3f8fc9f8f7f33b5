"""Inspect and set up the machine on which kubedrill runs.

Start with `facts.py`. A parameter `root`, `systemd` or `has_apt` that is None is detected on this
machine.
"""
