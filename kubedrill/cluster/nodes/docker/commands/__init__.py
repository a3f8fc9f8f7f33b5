"""Run commands in containers, and read their output."""
