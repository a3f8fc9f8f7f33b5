"""Keep a drill from harming the user's pods, data and secrets."""
