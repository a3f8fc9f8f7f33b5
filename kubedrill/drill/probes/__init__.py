"""The probes: send requests to a cluster, and record each result.

A *sampler* calls a probe on a fixed schedule. To *ask* is to send a request and read its response,
the *answer*. A *login* is the user's credentials. Probes inside the cluster are run by the Go
program `probe` (cmd/probe), in the *probe pod*.

Begin with `Probe` in base.py, and with sampler.py.
"""
