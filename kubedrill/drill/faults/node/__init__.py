"""Faults of single nodes: their power, processes, memory and scheduling."""
