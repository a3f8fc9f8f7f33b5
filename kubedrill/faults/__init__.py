"""Break a cluster on purpose, and undo the damage whatever happens.

A fault is a frozen dataclass with a name and a plan: what to run, what undoes it, and what must
hold before and after. Imports `clusters`. Start with `nodes.py`. docs/contributing.md says how to
add a fault.
"""
