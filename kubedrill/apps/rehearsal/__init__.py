"""The `rehearse` command: disrupt a user's application, and judge what its clients saw.

Its steps are plan, install, play, judge and report. The judge is that of all drills, and the other
steps are the subpackages. Start reading with `steps.py`, which runs them. `in_drills` lends the
first three to `scenario --apply`.

`drill/judge/services` defines rows, events, parts and cells. These terms are used, too:

- The "site" is the rehearsal's cluster. It is "borrowed" if the user names it with `--name`.
- "Prerequisites" are the objects of `--needs`. They are installed first, and are not judged.
- A "drill of controllers" disrupts the control plane, and reads the API server's audit log to check
  that the user's controllers resume their watches. Its run has `controllers.is_audited`.
- A "stub" is an object reduced to its apiVersion, kind, name and namespace.
"""
