"""Send a drill's streams of test requests (probes), and keep the results. See `monitor.py`."""
