"""Repeat a drill, and compare variants of its cluster: `--repeat` and `--compare`.

A drill is a failure scenario with measurements. Start reading with `series.py`.
"""
