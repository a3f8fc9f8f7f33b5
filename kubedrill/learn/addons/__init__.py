"""The `addons` command: put CoreDNS, kube-proxy and metrics-server under an add-on manager.

The manager's program is in images/components/kubedrill/cmd/addon-manager. Its manifests, and the
code that updates it when the cluster changes, are in `cluster/operate/add_ons`. This package is
separate because it imports `faults`.
"""
