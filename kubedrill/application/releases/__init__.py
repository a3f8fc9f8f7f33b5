"""Read two versions of the user's application: the new one, and the one in production.

The commands `checkup` and `rehearse` compare them when `--from` is given. Start reading with
`versions.py`.
"""
