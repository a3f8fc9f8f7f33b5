"""The cluster of a twin: check what goes into it, repeat the hand edits, and say what it lacks."""
