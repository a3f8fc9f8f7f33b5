"""Step 2 of a rehearsal: get a cluster and install the application. See `installation.py`."""
