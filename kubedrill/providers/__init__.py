"""Create nodes as containers (`docker/`), as VMs (`vagrant/`) or as pods (`kubernetes/`).

A provider is the backend that creates, lists and removes the machines (nodes) of a cluster. It does
not install Kubernetes on them.

All providers implement the protocols in `base.py` and pass the tests in tests/contract. This
package depends on `kubedrill.host`. To add a provider, copy the structure of `docker/`.
"""
