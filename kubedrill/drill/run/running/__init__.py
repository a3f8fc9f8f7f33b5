"""The stages of `runner.measure`, in order: `drill_call.py`, `wind_down.py`, `run_record.py`."""
