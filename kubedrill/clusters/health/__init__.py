"""Report a cluster's health, and why it does not work: `invoke status` and `invoke logs`."""
