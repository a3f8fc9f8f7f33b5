"""The implementations of the commands that `cli/tasks/` declares. They print their results."""
