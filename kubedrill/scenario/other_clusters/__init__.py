"""Run drills on clusters that kubedrill did not create. Start with `elsewhere.py`."""
