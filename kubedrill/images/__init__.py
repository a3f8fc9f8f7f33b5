"""Build what nodes are made of: the node image, the image store and the Vagrant box.

The node image is the Docker image that each node runs: an operating system with systemd and
containerd. The image store is a Docker volume with the unpacked container images and the binaries
of one Kubernetes version. Nodes mount it instead of pulling images. The Vagrant box replaces the
node image if nodes are VMs.

Every build is stored under the hash of its inputs, so nothing is built twice.

Behind `invoke build` and `invoke prune`. Imports `providers` (Docker builds) and `host`. Start with
`build.py`.
"""
