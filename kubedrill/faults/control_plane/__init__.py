"""Faults of the control plane: etcd, API servers, certificates, settings and self-hosting.

A fault is a change that a drill (a failure test) makes to a cluster on purpose, and undoes
afterwards.
"""
