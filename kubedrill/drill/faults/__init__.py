"""Faults: changes that break a cluster on purpose, and that are undone whatever happens.

A fault is a frozen dataclass that runs nothing itself. It returns a `Plan`, whose *steps* are
*actions*, which change something, and *checks*, which only test. A *mark* is the random ID of one
injection.

Begin with model.py, then injection.py, which writes the undo and has perform.py run the actions.
node/nodes.py has the simplest faults, and CONTRIBUTING.md explains how to add one.
"""
