"""Talk to a running cluster: API server, etcd, load balancer, kubeconfig.

Imports `providers`. Start with `client.py` and `checks.py`.
"""
