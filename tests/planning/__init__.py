"""The plan of a CI run: which tests besides the unit tests run, and in which order.

tables.py has the decisions, estimates.py the seconds, changes.py reads git, plan.py computes the
plan, and plugin.py makes pytest follow it.
"""
