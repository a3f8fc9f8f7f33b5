"""Plan the nightly CI run: which drills (failure tests) run on which kinds of clusters.

The command `invoke matrix` shows and runs this plan.
"""
