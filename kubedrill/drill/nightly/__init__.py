"""Plan the nightly CI run: which drills run on which kinds of clusters.

The "axes" in matrix.toml are cluster settings with several values, and a "cell" is one combination
of these values. A "job" is the work of one CI runner: some drills of one cell. A "slice" is a part
of the slow pytest tests. Begin with `plan.py`, which makes the jobs; `night.py` divides them among
nights. `drill_file.py` reads the user's own file, whose jobs `cli/own_night/` makes.
"""
