"""Step 5: write and print the result. Start with `result_files.py`."""
