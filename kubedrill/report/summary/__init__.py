"""The summary of a run of a drill (a planned failure): verdict, limits, causes and next steps.

The terminal and the HTML report both show it. Start reading with `compose.py`.
"""
