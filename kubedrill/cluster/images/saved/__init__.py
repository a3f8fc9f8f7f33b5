"""Saved builds: `kubedrill build --save` and `--load`."""
