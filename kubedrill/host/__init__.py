"""This host: what it has, what it lacks, and how to set it up.

Behind `invoke doctor` and `invoke setup`.

Imports only the modules directly in kubedrill/. Start with `facts.py`.
"""
