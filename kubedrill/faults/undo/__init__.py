"""Undo faults, the changes that a drill (a failure test) makes to a cluster on purpose.

journal.py stores each undo on disk. steps.py and merge.py restore files without losing later edits,
and whole_cluster.py restores checkpoints or removes added nodes.
"""
