"""Create nodes as containers.

A cluster consists of a bridge network, a privileged container for each node, and a volume for each
node's /var (its "disk"). Start with `provider.py`. All calls to Docker go through
`docker_client.py`.

A "guest" is a container of the user that uses a cluster's network or one of its volumes. A
parameter named `host` holds the keyword arguments of Docker's HostConfig, not a host name.
"""
