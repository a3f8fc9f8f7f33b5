"""Send test requests to a cluster during a drill (a planned failure), and record each result.

A *probe* sends one kind of request, such as a read of the API. A *sampler* calls the probe on a
fixed schedule, usually ten times a second. Each request with its result is a *sample*. A
`ProbeInfo` holds a probe's name, title and interval.
"""
