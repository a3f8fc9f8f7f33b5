"""Operate a cluster: create, stop, grow, upgrade, checkpoint, remove.

Start with `cluster.py` (the handle) and `up.py`. This package builds on `kubeadm`.

A cluster's spec is its settings. Its record is the metadata that is stored with its network: the
spec, the API's address, and any interrupted commands.
"""
