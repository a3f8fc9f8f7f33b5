"""Find what is lost, half made or crashing in a cluster, and repair it where possible.

A node is "lost" if its container or VM was removed. "Remains" are the parts of an interrupted `up`
that never became a working cluster.
"""
