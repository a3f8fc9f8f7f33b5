"""The summary of a run, which its page and the terminal both show. Start with `compose.py`."""
