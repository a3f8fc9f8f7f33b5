"""What a twin has in addition to its source, or lacks of it, as the omissions of its runs."""
