"""Clients and helpers for a running cluster: API server, etcd, load balancer, kubeconfig.

Start with `client.py`, which reads the Kubernetes API, and `checks.py`, which decides whether a
cluster is ready.

An `Object` or `Item` is an API object as a JSON dict. A `patience` multiplies timeouts.
"""

from typing import TYPE_CHECKING

from kubedrill._renamed import moved_names

# Public names that earlier releases defined here, each with its current module.
_MOVED = {
    "ApiUnavailable": "kubedrill.kube.client",
    "ClusterSnapshot": "kubedrill.kube.client",
    "EventSnapshot": "kubedrill.kube.client",
    "HOLLOW": "kubedrill.kube.client",
    "Kube": "kubedrill.kube.client",
    "NodeSnapshot": "kubedrill.kube.client",
    "PRIORITIES": "kubedrill.kube.client",
    "PodSnapshot": "kubedrill.kube.client",
    "ROLES": "kubedrill.kube.client",
    "WorkloadSnapshot": "kubedrill.kube.client",
    "connection": "kubedrill.kube.client",
    "preload": "kubedrill.kube.access.credentials",
    "translated": "kubedrill.kube.client",
    "unanswered": "kubedrill.kube.client",
}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)
