"""Talk to a running cluster: API server, etcd, load balancer, kubeconfig.

Imports `providers`. Start with `client.py` and `checks.py`.
"""

from typing import TYPE_CHECKING

from kubedrill._renamed import moved_names

# Released names that have moved to other modules.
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
