"""Read the source of a twin through its API, and design the twin. Start with `saving.py`."""
