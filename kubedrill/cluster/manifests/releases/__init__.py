"""Read two versions of the user's application: the new one, and the one in production.

Start reading with `versions.py`.
"""
