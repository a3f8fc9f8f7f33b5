"""Mask secrets in all text that is shown or stored.

`user_data` finds the secrets in what a user brings. `masks` hides these, and each password that
`logins` knows by its form. `redaction` serves the settings of Kubernetes' own components.
"""
