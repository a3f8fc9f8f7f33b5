"""Ask a cluster ten times a second what its users would ask, and keep every answer.

A probe sends one kind of request, such as a read of the API. A sampler calls the probe on a fixed
schedule. A `ProbeInfo` holds a probe's name, title and interval.
"""
