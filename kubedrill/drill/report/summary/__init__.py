"""The summary of a run: verdict, limits, causes and next steps.

The terminal and the HTML report both show it. Start reading with `compose.py`.
"""
