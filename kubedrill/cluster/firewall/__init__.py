"""The firewall that keeps the user's files from reaching anything outside their cluster.

A chart, a twin's settings, a runbook or a load balancer's files may name production's servers. The
rules do not depend on those files: they admit the cluster's own addresses, and what `--reach`
opens. This prevents accidents. A program with root in a node can remove the rules.

`rules.py` says what passes, `service.py` runs the rules in a node, and `blocked.py` reads what they
have stopped, as `blocked_targets.py`. `gaps.py` knows the clusters in which they would not hold.
"""
