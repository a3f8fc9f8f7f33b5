"""Nodes as pods of a Kubernetes cluster that exists already,
for labs that are larger than one host.

Each node is a privileged pod. images/pod/computer.sh makes a host of it, which can be killed,
frozen and started again in its pod. The pods have a network of their own, in which nodes have the
same addresses as anywhere else. Users reach the nodes through an HTTP proxy, the pod `entrance`.
"""
