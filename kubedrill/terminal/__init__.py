"""Output for people: the console, safe text, and the program's name in hints."""
