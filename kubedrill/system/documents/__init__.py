"""The one way in for the documents that users bring.

`reading` turns a file into text. `parsing` reads that text as kubectl does, and `loading` reads it
as settings. Both first call `measuring`, so no value is built from a text that exceeds `limits`.
"""
