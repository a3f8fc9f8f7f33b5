"""The core of `kubedrill up`: create nodes, and turn them into a Ready cluster with kubeadm.

Start with `bringup.py`, which orders the steps. `init_phases.py` and `join_phases.py` define which
phases of kubeadm run when. This package builds on the packages `images` and `kube`.

Terms:

- bring-up: one run of these steps. On an existing cluster, it only adds what is missing.
- key: a node's name without the cluster's prefix, such as 'worker-1'.
- leader: the control plane on which `kubeadm init` and kubectl run. It is unrelated to leader
  election. The other control planes are the "further" ones.
- controllers: the controller manager and the scheduler.
- `slow`: the nodes' slowdown.
"""
