"""Test the user's own load balancer configuration in front of a cluster's API servers.

With `--endpoint DIRECTORY`, a drill replaces the cluster's own load balancer with the user's
HAProxy, nginx or keepalived configuration, called a "set-up". With keepalived, the API has a
floating address, whose "holder" is the node that has it now. A "place" is a position in the user's
files, as FILE:LINE.

Start reading with `directory.py`, which reads a set-up. `layout.py` then adapts it to a cluster,
and `install.py` starts it there. `endpoint_swap.py` does that around a drill.
"""
