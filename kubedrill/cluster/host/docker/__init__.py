"""Find the Docker daemon, start it, and inspect the host on which it runs."""
