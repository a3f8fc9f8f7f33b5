"""Step 4: turn evidence into cells and a verdict. Pure. Start with `verdict.py`."""
