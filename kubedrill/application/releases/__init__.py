"""The new version of an application, and the version that runs today. Start with `versions.py`."""
