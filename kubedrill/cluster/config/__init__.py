"""Read and validate the settings of a cluster, from kubedrill's files or those of other tools.

Start with `spec.py`, which defines the settings, and which the package `loading` fills.
`spec_rules.py` validates them, and `spec_errors.py` words the mistakes. A node's "key" is its name
without the cluster's prefix, such as 'worker-1'.
"""
