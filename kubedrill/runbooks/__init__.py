"""Run a user's own runbook against a cluster, and keep it from reaching anything else.

`runbook.py` holds the flags, and `files.py` chooses the files. `loading.py` lets Ansible load a
playbook before there is a cluster, and `inventory.py` maps its hosts to nodes. `preparation.py`
guards the nodes, and `jump_host.py` runs the runbook. `evidence.py` and `work.py` read what it did.
`upgrades/` has all that `--upgrade-to` adds, and `restores/` examines a restored etcd.
"""
