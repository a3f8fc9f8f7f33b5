"""Read and write a twin: the saved settings of a running cluster."""
