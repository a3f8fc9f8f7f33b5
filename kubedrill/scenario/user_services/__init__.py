"""The user's own services in a drill: `--url`, `--service` and `--within`."""
