"""Play failures on a user's application, and judge what its clients saw. Start with `steps.py`."""
