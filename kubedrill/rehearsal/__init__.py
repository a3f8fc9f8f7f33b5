"""The `rehearse` command: disrupt a user's application, and judge what its clients saw.

The subpackages are its five steps: plan, install, play, judge and report. Start reading with
`steps.py`, which runs them.
"""
