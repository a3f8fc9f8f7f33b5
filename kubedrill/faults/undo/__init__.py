"""Undo faults: the journal, and the steps that are more than a command in a node."""
