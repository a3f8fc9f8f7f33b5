"""Examine etcd after a user's playbook or script has restored it from a snapshot.

`members.py` queries each member on its own node, and `problems.py` says what went wrong.
"""
