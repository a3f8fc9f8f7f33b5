"""Compile the parts of nodes from Go modules."""
