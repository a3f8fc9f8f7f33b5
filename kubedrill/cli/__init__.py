"""kubedrill's command line, built on the task runner Invoke (https://www.pyinvoke.org).

Start with `task.py`. `tasks/` declares each command with its decorator, and `commands/` implements
the commands. Every command loads `tasks/` and the modules here, except for the two pytest plugins,
so they import slow modules only inside functions.

Invoke calls a command a "task", and allows several on one line: `kubedrill up test`. Its own flags,
such as `--dry` and `--help`, are the "core" flags.
"""
