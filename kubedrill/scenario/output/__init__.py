"""Terminal output of a drill (a failure test): its event log, result, and errors in its code."""
