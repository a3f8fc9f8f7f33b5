"""The tasks of `invoke`: flags, printing and exit status. May import every other package.

`tasks/` declares each command with the decorator of `task.py`, and imports nothing slow.
`commands/` does the work, prints, and returns the exit status.
"""
