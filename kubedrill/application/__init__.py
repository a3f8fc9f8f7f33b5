"""A model of the user's Kubernetes objects, read from files or from a cluster.

The commands `checkup` (static checks for availability) and `rehearse` (disruption tests of the
user's application) share this model. Start with `objects.py`, which reads the objects, and
`workloads.py`, which relates them to each other.
"""
