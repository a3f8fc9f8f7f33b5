"""Create nodes as containers (`docker/`), as VMs (`vagrant/`) or as pods (`kubernetes/`).

Start with the protocols in `base.py`. Every provider implements them and passes the tests in
tests/contract; none installs Kubernetes. To add a provider, copy the structure of `docker/`.

Terms:
- Metadata: key-value strings with a cluster's settings and state, stored with its network.
- Lost node: a node that was removed outside kubedrill, for example by `docker system prune`.
- Proxy: the HTTP proxy (the program `entrance`) through which this machine reaches nodes that are
  pods, or containers of a remote Docker.
"""
