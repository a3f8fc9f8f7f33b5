"""Put the stored results of drills (planned failures) into sentences.

The terminal and the HTML report both show them. Start reading with `sentences.py`.
"""
