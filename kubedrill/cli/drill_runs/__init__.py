"""Run drills in a child process that ends with its command, and account for each of them.

`launch.py` sends a `DrillRequest` to `child.py`, and enters its replies in a `Ledger`.
`document.py` prints the ledger for `--json`.
"""
