"""The `checkup` command: find settings that cause downtime, and write patches for them.

It inspects manifests or a live cluster. The checks are in the package `rules`; `declaration.py`
shows how one is written.
"""
