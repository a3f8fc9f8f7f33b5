"""The one model of a user's Kubernetes objects, from files or from a cluster.

Start with `objects.py`, which reads the objects, and `workloads.py`, which relates them.
"""
