"""Read, write and push container images."""
