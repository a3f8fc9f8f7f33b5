"""Put stored results into the sentences of the terminal and the report. See `sentences.py`."""
