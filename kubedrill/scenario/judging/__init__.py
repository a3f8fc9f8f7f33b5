"""Collect the evidence that `kubedrill.judge` needs, from a running drill or from a saved run."""
