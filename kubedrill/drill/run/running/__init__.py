"""The stages of a run: `drill_call.py`, `wind_down.py`, `run_record.py` and `conclusion.py`."""
