"""Create nodes as VMs.

Start with `provider.py`.
"""
