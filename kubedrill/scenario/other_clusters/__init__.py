"""Run drills (failure tests) on clusters that kubedrill did not create. See `elsewhere.py`."""
