"""Keep a drill (a failure test) from harming the user's pods, data and secrets."""
