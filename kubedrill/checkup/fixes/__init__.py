"""Fixes for findings: whether a change is safe, and the files that hold it."""
