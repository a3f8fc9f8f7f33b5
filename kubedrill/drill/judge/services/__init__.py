"""Judge the user's Services, in a drill as in a rehearsal. Begin with `services_judge.py`.

- A "row" is one request that a run keeps sending, or a workload whose pods it watches.
- An "event" is what happens to the rows: a rollout, say, or a whole drill.
- A "part" of an event is one of its faults with the recovery, such as the drain of one node.
- A "cell" is the group of requirements on one row during one event that has a name.
- A "client" is a program of the user's that measures a row instead of a probe.
- A "kept" connection is a keep-alive connection. A row may have a second probe that uses these.
"""
