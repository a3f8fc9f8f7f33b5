"""Read and write a "twin": settings saved from a running cluster, to create one like it."""
