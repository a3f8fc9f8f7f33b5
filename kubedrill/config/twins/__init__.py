"""Read and write saved twins."""
