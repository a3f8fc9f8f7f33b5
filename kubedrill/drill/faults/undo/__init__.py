"""Undoing faults: the journal, and the undos that need more than shell commands.

Later edits by a user survive an undo. For that, three versions are compared: `before` the fault, as
`written` by the fault, and the `current` one.
"""
