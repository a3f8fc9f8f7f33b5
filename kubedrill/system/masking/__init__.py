"""Mask the values of secrets in all text that is shown or stored. Start at `masks`."""
