"""Step 3 of a rehearsal: run the disruptive events, and record what happens. See `player.py`."""
