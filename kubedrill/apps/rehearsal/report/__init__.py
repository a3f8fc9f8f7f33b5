"""Step 5 of a rehearsal: write and print the result. See `result_files.py`."""
