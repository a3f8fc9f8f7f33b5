"""Put a load balancer or a floating address of the user's in the place of a cluster's own.

A set-up is read (directory.py, parts.py), understood (proxies.py, vrrp.py), mapped to the cluster
(layout.py), and installed behind a firewall (install.py, guard.py). running.py then observes it,
and causes.py predicts and explains its failovers.
"""
