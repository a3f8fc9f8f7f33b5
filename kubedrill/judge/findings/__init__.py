"""Checks that only some drills (planned failures) make, in addition to limits on downtime.

They cover controllers, failovers of the API endpoint, a network plugin's agents, and the settings
that an upgrade must keep.
"""
