"""Clients and helpers for a running cluster: API server, etcd, load balancer, kubeconfig.

Start with `client.py`, which reads the Kubernetes API, and `checks.py`, which decides whether a
cluster is ready.

An `Object` or `Item` is an API object as a JSON dict. A `patience` multiplies timeouts.
"""
