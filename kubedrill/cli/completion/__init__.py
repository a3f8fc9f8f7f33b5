"""Tab completion for bash, zsh and fish.

`scripts` holds the shell scripts, which pass the command line to kubedrill. `candidates` finds the
flag or argument at the cursor, and `values` lists the values that it accepts.
"""
