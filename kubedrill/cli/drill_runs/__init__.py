"""Run drills (failure tests) in a child process, and keep track of the outcome of each.

The child process ends, and cleans up, when the command that started it ends. `launch.py` sends a
`DrillRequest` to `child.py`, and enters the replies in a `Ledger`: the list of all outcomes of the
command. `document.py` prints the ledger for `--json`.
"""
