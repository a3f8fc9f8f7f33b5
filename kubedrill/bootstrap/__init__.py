"""The core of `invoke up`: create nodes, and turn them into a Ready cluster with kubeadm.

Start with `bringup.py`, which orders the steps. `init_phases.py` and `join_phases.py` define which
phases of kubeadm run when. This package builds on the packages `images` and `kube`.
"""
