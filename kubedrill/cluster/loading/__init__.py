"""Make a `ClusterSpec` of flags, and of a file or a saved twin. Start with `spec_loader.py`."""
