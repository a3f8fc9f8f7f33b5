"""Read a real cluster's settings through its API, to build its twin: `--like CONTEXT`.

Start reading with `saving.py`.
"""
