"""From running nodes to a Ready cluster, with kubeadm.

Imports `images` and `kube`. Start with `bringup.py`; `init_phases.py` and `join_phases.py` say
which part of kubeadm runs when.
"""
