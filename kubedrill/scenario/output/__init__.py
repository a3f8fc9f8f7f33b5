"""What a drill prints: its event log, its result, and mistakes in its code."""
