"""The `checkup` command: find settings that cause downtime, and write patches for them.

Start with `declaration.py`, which shows how a rule is written, and then open the package `rules`.
These terms are used throughout:

- The "subject" of a finding is the object that has the problem.
- A "change" is a partial object, as in a strategic merge patch, or a whole new one. It becomes a
  "patch" only if it is safe.
- The user "accepts" a finding to silence it, and "allows" a change whose safety only they can
  confirm. Until then, that change is "held back".
- A "release" is the upgrade from the old version that `--from` names.
- A "team" is all workloads behind one Service.
"""
