"""Tab completion for bash, zsh and fish. Start with `candidates.py`."""
