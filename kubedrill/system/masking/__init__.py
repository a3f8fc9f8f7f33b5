"""Mask secrets in all text that is shown or stored.

`masks` hides the values that kubedrill holds, and `redaction` recognizes others by their pattern.
"""
