"""Step 3: play events, and collect evidence. Start with `player.py`."""
