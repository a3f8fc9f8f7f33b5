"""The individual steps of `invoke up`. `bringup.py`, one level up, puts them in order."""
