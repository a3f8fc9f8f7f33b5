"""Find what would hurt the clients of an application, in files or in a cluster, and fix it."""
