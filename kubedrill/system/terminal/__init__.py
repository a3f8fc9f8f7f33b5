"""Print output for the user: progress, tables, wrapped text, and suggested commands."""
