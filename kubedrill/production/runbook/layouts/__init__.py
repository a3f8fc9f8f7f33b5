"""Find out what a runbook needs from the user's machine, and what must stay there."""
