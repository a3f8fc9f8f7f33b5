"""Run drills in a child process, and keep track of their outcomes. Start with `launch.py`."""
