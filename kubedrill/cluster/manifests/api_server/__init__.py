"""Imitate the API server and its controllers for objects that come from manifest files.

The same rules can then examine files and a live cluster. An object is "modelled" if the rules read
its spec, so that `shapes.SPECS` has its kind. Start reading with `defaults.py`.
"""
