"""Create nodes as containers.

Start with `provider.py`.
"""
