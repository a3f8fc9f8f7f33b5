"""Run a user's runbook against a test cluster, and keep it from reaching anything else.

Start with `runbook.py`, which parses the flags, then `loading.py` and `jump_host.py`.

Terms:

- jump host: the container in the cluster's network from which the runbook runs.
- guard: a script that keeps each node from the host's kernel and devices.
- lookout: a service on the jump host and on each node that logs for which program the firewall
  blocks a name or an address.
- witness: a service on each node that logs boots, and the starts and ends of processes.
- task log: the log of when each Ansible task or script line began.
- work: an upgrade, a package installation or an etcd restore. A runbook that does such work cannot
  pass a drill that does not check it.
- stop: the end of a runbook that broke off. Its cause is a "mistake" if it would occur in
  production too, and fails the run. Any other makes the run inconclusive.
- excuse: a cause of failure that may exist only in the test cluster, such as a missing command.
"""
