"""What the API server and its controllers would do with objects that come from files."""
