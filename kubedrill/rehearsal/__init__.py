"""Rehearse failures with the user's manifests, and measure what clients of each Service see. Start with `runs.py`."""
