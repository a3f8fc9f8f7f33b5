"""How `Lab` waits, keeps faults in place, and excuses missed requirements."""
