"""Record which nodes and pods are up or down during a drill. Start with `recorder.py`."""
