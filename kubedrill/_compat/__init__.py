"""Functions that only programs for older releases call. `_moved.py` leads here."""
