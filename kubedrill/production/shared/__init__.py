"""Run drills on clusters that kubedrill did not create.

Such a "foreign" cluster is selected with `--context`, and is reachable only through its API. Its
"hosts" are the nodes that can run kubedrill's pods. Start reading with `cluster.py`.
"""
