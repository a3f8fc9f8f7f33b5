"""Record what is up and what is down while a run samples. Start with `recorder.py`."""
