"""Step 2: get a cluster, and install the application. Start with `installation.py`."""
