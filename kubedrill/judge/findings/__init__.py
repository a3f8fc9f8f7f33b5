"""Findings that only some drills make, about controllers, failovers, agents and settings."""
