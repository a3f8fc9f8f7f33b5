"""Measure the user's own services during a drill: `--url`, `--service` and `--within`.

This host calls a `--url`, and the probe pod calls a `--service`. A Service was "hit" if a fault
stopped, evicted or cut off one of its pods, and otherwise "spared". A spared Service had no
downtime, but that proves nothing, so the report says so.
"""
