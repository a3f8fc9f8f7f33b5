"""Install add-ons in a cluster: volumes, network policies, metrics, ssh and simulated nodes.

The add-on manager is an optional static pod on each control plane. It keeps applying the manifests
in a directory of its node, and so reverts changes to CoreDNS, kube-proxy and metrics-server.

A hollow node is a Node object without a machine, whose kubelet kwok (sigs.k8s.io/kwok) simulates.
It loads the control plane like a real node, although nothing runs there.
"""
