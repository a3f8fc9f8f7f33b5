"""Find what is lost, half made or crashing in a cluster, and repair it where possible."""
