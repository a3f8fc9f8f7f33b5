"""Start the probes of a run, and collect their samples. Start with `monitor.py`."""
