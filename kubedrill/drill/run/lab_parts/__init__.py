"""How `Lab` keeps faults in place (`fault_block.py`), waits, and records a run."""
