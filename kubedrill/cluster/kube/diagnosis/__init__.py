"""Find out why pods are missing, objects are refused, or a Service does not respond.

An explanation in the form of an error is returned, not raised. If it is `Hopeless`, waiting cannot
help, and the wait ends early. Any other error is shown only if the wait times out.
"""
