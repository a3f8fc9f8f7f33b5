"""Run a user's runbook against a test cluster, and keep it from reaching anything else.

A runbook is an Ansible playbook or a shell script for maintenance, such as rebooting or upgrading
nodes. `invoke scenario --runbook` runs it while kubedrill measures the downtime.

`runbook.py` parses the flags, and `files.py` chooses the files to copy. `loading.py` validates the
runbook, and `inventory.py` maps the user's hosts to nodes. `preparation.py` installs a firewall and
sshd on the nodes, and `jump_host.py` runs the runbook in a container. `evidence.py` and `work.py`
find out what it did. `upgrades/` implements `--upgrade-to`, and `restores/` examines a restored
etcd.
"""
