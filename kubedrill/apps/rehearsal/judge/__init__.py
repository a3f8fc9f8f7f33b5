"""Step 4 of a rehearsal: turn the measurements into a table and a verdict. See `verdict.py`."""
