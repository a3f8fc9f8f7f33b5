"""What a runbook is doing while it runs: its output, its tasks, and drains that are blocked."""
