"""kubedrill's command line, built on the task runner Invoke (https://www.pyinvoke.org).

Users type `invoke COMMAND` in a checkout, or `kubedrill COMMAND` if the package is installed.
`tasks/` declares each command with its flags and help, using the decorator in `task.py`, and
imports nothing slow. `commands/` implements the commands: it does the work, prints, and returns the
exit status. This package may import every other package of kubedrill.
"""
