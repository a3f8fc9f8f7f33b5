"""Repeat a drill, and compare variants of its cluster: `--repeat` and `--compare`.

The runs of one command are a "series", and each value that is compared is a "variant". A "figure"
is one measured number, such as the longest outage after a fault. Begin with `series.py`. Which
variant is better is decided in `drill/judge/ranking.py`.
"""
