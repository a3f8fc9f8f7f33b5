"""The phases of `invoke up` around the bring-up itself. `clusters/up.py` has their order."""
