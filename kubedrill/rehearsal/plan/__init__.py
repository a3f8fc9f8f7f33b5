"""Step 1: read the user's input. Start with `rehearsal_plan.py`."""
