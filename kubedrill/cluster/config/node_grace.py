"""Kubernetes' default of the controller manager's `--node-monitor-grace-period`."""

# Seconds without a heartbeat after which a node is NotReady.
NODE_GRACE = 50
