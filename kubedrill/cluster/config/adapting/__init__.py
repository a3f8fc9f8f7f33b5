"""Adapt a real cluster's settings and files, so that they work safely in kubedrill's nodes."""
