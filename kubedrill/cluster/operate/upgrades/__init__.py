"""Upgrade a cluster to the next Kubernetes version. Start with `upgrade.py`."""
