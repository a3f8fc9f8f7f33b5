"""Record which nodes and pods are up or down during a drill. Start with `recorder.py`.

This history is the only source for a report's statements that something was down.
"""
