"""Tell how a cluster is, and why it does not work: `invoke status` and `invoke logs`."""
