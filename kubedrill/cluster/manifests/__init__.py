"""A model of the user's Kubernetes objects, read from files or from a cluster.

Start with `objects.py`, which reads the objects, and `workloads.py`, which relates them to each
other. In this package, "budget" is short for PodDisruptionBudget, and a "route" is an Ingress, an
HTTPRoute or a GRPCRoute.
"""
