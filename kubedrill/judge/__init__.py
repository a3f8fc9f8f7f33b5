"""The one judge of drills, `measure`, rehearsals and comparisons. All of it is pure.

The way from a sample to a verdict:

1. `outages.py`, `recoveries.py` and `writes.py` turn samples into figures. Each figure is a
   `Measurement`, whose bounds hold whatever the requests in doubt would have got.
2. `load.py` tells which delays an overloaded host may have caused, and `causes.py` which outages
   the cluster's observed history explains. The first only lowers lower bounds, so it leads to no
   pass.
3. `limits.py` holds a figure against its limit, and `requirements.py` makes a `Requirement` of it.
4. `verdict.py` derives the verdict from the requirements, and `words/` puts it into sentences.
"""
