"""Find users' data on nodes, so that no command deletes it unasked."""
