"""The summary of a night, as a page, as Markdown and for the terminal.

`drill/results/nights.py` explains cells and parts. Start reading with `directory.py`.
"""
