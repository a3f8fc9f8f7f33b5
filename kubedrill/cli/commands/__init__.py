"""The implementations of the commands: they do the work, print, and return the exit status.

Unless a docstring says otherwise, the parameter `name` is the name of a cluster.
"""
