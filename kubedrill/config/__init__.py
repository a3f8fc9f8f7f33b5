"""The configuration of a cluster: its keys, its files, and the files of other tools.

Start with `spec.py`, which has the keys, and `spec_loader.py`, which reads them.
"""
