"""Find out what a runbook's restore has made of etcd.

`members.py` asks each member on its own node, and `problems.py` says what went wrong.
"""
