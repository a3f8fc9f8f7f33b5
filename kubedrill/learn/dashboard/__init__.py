"""The command `dashboard`: a live, read-only web page of a cluster and its running drill.

The page is divided into named "sections", such as `nodes` and `pods`. The `Feed` computes them in
background threads, and publishes them to the `Hub`, from which the `Server` streams them to
browsers. Begin with `show` in `server.py`, then `feed.py`. Times are Unix timestamps, unless a
module says otherwise.
"""
