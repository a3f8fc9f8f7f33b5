"""Decide whether a drill can run on a cluster. Begin with `rejections.py`."""
