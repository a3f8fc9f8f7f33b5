"""Run a user's own runbook against a cluster, and keep it from reaching anything else.

`runbook.py` holds the flags. `files.py` and `playbooks.py` check the runbook on the host.
`preparation.py` guards the nodes, and `jump_host.py` runs the runbook. `evidence.py` reads what
the runbook did.
"""
