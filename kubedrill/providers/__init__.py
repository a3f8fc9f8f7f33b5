"""Create nodes as containers (`docker/`), as VMs (`vagrant/`) or as pods (`kubernetes/`).

All providers implement the protocols in `base.py` and pass the tests in tests/contract. This
package imports `host`. To add a provider, copy the shape of `docker/`.
"""
