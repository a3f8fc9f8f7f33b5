"""Terminal output of a drill: its event log, its result, and errors in its code."""
