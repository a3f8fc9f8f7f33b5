"""Turn samples and requirements into a verdict. Start with `run_verdict.py`."""
