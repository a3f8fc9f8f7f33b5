"""Saved builds: `invoke build --save` and `--load`."""
