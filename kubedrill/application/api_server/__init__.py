"""Imitate the API server and its controllers for objects that come from manifest files.

The command `checkup` can then apply the same rules to files as to a live cluster. Start reading
with `defaults.py`.
"""
