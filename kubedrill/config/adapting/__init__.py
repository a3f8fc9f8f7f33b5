"""Adapt the settings and files of a real cluster, so that they are safe and work in nodes."""
