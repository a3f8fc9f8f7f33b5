"""Read a real cluster's settings through its API, to build a local copy (a "twin") of it.

This implements the option `--like CONTEXT`. Start reading with `saving.py`.
"""
