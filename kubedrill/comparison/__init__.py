"""Repeat a drill, and compare variants of its cluster or its endpoint. Start with `series.py`."""
