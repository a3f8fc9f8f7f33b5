"""Run drills (planned failures) on clusters that kubedrill did not create.

Such a *foreign* cluster is selected with `--context`, and is reachable only through its API. Start
reading with `login.py`.
"""
