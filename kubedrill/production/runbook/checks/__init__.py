"""The checks that the drills of runbooks make. Start with `runbook_check.py`."""
