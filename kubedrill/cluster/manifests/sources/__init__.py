"""Read the user's manifests from files, Helm charts and kustomizations, and parse them.

Start reading with `files.py`.
"""
