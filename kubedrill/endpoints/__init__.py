"""Test the user's own load balancer configuration in front of a cluster's API servers.

With `--endpoint DIRECTORY`, a failure test replaces the cluster's own load balancer with the user's
HAProxy, nginx or keepalived configuration, called a "set-up". The modules, in the order of their
use:
- directory.py and parts.py read the user's files.
- proxies.py and vrrp.py extract servers, addresses and health checks from them.
- layout.py chooses nodes, and rewrites the addresses to the cluster's.
- install.py starts the programs on the nodes, behind the firewall of guard.py.
- running.py observes them during the test, and causes.py predicts and explains slow failovers.
"""
