"""Step 1 of a rehearsal: read and check the user's input. See `rehearsal_plan.py`."""
