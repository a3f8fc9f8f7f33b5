"""All that exists only for programs which were written for earlier releases.

Only `_moved.py` and `api.py` import this package. `modules.py` and `names.py` list the old names,
and `aliases.py` makes them work. `signatures.py` does both for changed parameters and lost members.
The other modules hold what has no successor.
"""
