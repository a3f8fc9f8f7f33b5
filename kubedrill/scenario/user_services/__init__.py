"""Measure the user's own services during a drill: `--url`, `--service` and `--within`."""
