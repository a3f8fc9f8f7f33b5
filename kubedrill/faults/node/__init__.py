"""Faults of single nodes: their power, processes, memory and scheduling.

A fault is a change that a drill (a failure test) makes to a cluster on purpose, and undoes
afterwards.
"""
