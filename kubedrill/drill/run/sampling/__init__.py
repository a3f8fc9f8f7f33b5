"""Run the probes of a drill, and keep their samples. Start with `monitor.py`."""
