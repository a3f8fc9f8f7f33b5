"""Docker's daemon and its host: find it, start it, and learn what it can do."""
