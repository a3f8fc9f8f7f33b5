"""Turn the measurements of a run into a verdict. The package does no I/O.

A run only fills a record (`record.py`), and `run_judge.py` makes the verdict of that:

- `outages.py`, `recoveries.py` and `writes.py` turn samples into figures. Each figure is a
  `Measurement` with a lower and an upper bound, which hold whatever the outcome of skipped or
  uncertain requests would have been.
- `load.py` tells which delays an overloaded host may have caused. That only reduces lower bounds,
  so it never makes a run pass. `excuses.py` applies it to waits. `causes.py` tells which outages
  the observed state of the cluster explains.
- `limits.py` compares a figure with its limit, and `requirements.py` stores the result as a
  `Requirement`.
- `services/` makes the requirements on the user's Services, and groups them into cells.
- `run_doubts.py` lists what cannot count. `verdict.py` derives the verdict from requirements and
  doubts, and `words/` puts it into sentences.

A "proven" failure, such as a lost write, cannot be excused. A request is
"skipped" if it was due but never sent, as happens on a busy host. Moments are in seconds since the
start of the run.
"""
