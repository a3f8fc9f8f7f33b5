"""Shell completion.

A script of `scripts` passes the command line to `candidates`, which finds the flag or argument at
the cursor. `values` knows what that one takes.
"""
