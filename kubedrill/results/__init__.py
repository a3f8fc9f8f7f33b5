"""What a run leaves on disk, and what follows from it.

Plain data and pure functions. Imports `host` and `images` (a checker is built). Start with
`run.py`.
"""
