"""The single steps of a bring-up. `bringup.py`, one level up, puts them in order."""
