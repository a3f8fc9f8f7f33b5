"""Build what nodes are made of: the node image, the image store and the Vagrant box.

Every build is stored under the hash of its inputs, so nothing is built twice.

Behind `invoke build` and `invoke prune`. Imports `providers` (Docker builds) and `host`. Start with
`build.py`.
"""
