"""What any program needs: errors, processes, waits, files and output. Begin with `shell.py`.

Users' files come in through `documents`, and text goes out through `terminal` and `masking`.
Only `shell` calls subprocess, only `wait` sleeps and retries, and `parallel` makes thread pools.
"""
