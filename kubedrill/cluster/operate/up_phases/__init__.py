"""The phases of `kubedrill up` around the bring-up itself. `../up.py` has their order."""
