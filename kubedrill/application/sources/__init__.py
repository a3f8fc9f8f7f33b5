"""Get manifests from files, from Helm and from kustomize, and parse them."""
