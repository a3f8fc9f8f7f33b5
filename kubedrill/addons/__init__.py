"""Put CoreDNS, kube-proxy and metrics-server under an add-on manager: `invoke addons`.

A drill may do the same for its duration.

The manager is a static pod on each control plane, and keeps the add-ons as the manifests on its
node describe them. Its program is images/components/kubedrill/cmd/addon-manager. Imports `faults`.
Its manifests, and its upkeep in a cluster that changes, are in `clusters`.
"""
