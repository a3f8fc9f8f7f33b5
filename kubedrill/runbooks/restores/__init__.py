"""Examine etcd after a runbook has restored it.

`members.py` asks each member on its own node, and `problems.py` says what went wrong.
"""
