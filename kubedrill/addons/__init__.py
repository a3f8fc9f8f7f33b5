"""The `addons` command: put CoreDNS, kube-proxy and metrics-server under an add-on manager.

The manager is a static pod on each control plane node. It keeps the add-ons as the manifests on its
node describe them. A drill (a failure scenario) may also install it temporarily.

The manager's program is in images/components/kubedrill/cmd/addon-manager. Its manifests, and the
code that updates it when the cluster changes, are in the package `clusters`. This package is
separate because it imports `faults`.
"""
