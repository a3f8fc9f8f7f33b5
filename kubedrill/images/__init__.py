"""What nodes are made of.

Every build is stored under the hash of its inputs, so nothing is built twice.

Behind `invoke build` and `invoke prune`. Imports `providers` (Docker builds) and `host`. Start with
`build.py`.
"""
