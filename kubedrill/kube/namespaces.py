"""The namespaces that are not the user's. Each purpose has its own set, and the reason is here."""

from __future__ import annotations

SYSTEM = "kube-system"
FLANNEL = "kube-flannel"
STORAGE = "local-path-storage"
METALLB = "metallb-system"
# kubedrill's own: for probes, for the workloads of drills, and for the pods that break the nodes
# of a cluster which kubedrill did not create.
PROBES = "kubedrill"
DRILLS = "drill"
NODE_AGENTS = "kubedrill-nodes"
# The label of the namespaces that kubedrill creates, and of all its objects in other clusters.
OWNER = {"app.kubernetes.io/managed-by": "kubedrill"}
# The label `app` of the probe pods in PROBES.
PROBE_LABEL = "kubedrill-probe"

# Kubernetes, and the add-ons that `up` installs.
OF_THE_CLUSTER = (SYSTEM, FLANNEL, STORAGE, METALLB)
# A check-up leaves these out unless the user names one. It runs in any cluster, where `drill` may
# be a namespace of the user's.
NOT_EXAMINED = (*OF_THE_CLUSTER, PROBES, NODE_AGENTS)
# A drill may evict pods here without asking, since it has created those in `drill` itself.
EXPENDABLE_IN_DRILLS = (*OF_THE_CLUSTER, PROBES, DRILLS)
# A lab begins only if all pods are here. Pods in `drill` show that a drill is using the cluster.
EXPECTED_IN_LABS = (*OF_THE_CLUSTER, PROBES)
