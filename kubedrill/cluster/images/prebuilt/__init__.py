"""Fetch the parts of nodes from the official sites, conda-forge and Debian."""
