"""Add, drain and remove nodes. Start with `scaling.py`."""
