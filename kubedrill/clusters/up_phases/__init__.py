"""The phases of `kubedrill up` around the bring-up itself. `clusters/up.py` has their order."""
