"""Report a cluster's health, and why it does not work: `kubedrill status` and `kubedrill logs`."""
