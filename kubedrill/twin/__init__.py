"""Read a running cluster through its API, and save what a twin of it needs: `--like`."""
