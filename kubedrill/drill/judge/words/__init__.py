"""Put stored results into the sentences of the terminal and the report.

Begin with `sentences.py`. All words for a limit on requests, and for its figure, are in
`phrases.py`.
"""
