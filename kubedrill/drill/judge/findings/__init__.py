"""Checks that only some drills make, in addition to limits on downtime."""
