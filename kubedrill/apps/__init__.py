"""Whether a user's application survives. Begin with `rehearsal/steps.py`.

`checkup` reads the application's manifests, and `rehearsal` installs it and plays events.
"""
