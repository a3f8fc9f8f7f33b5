"""The directory of a saved twin, and the settings that it gives. Start with `twin_settings.py`."""
