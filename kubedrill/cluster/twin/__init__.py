"""Twins: clusters with the settings of a running cluster, their source (`--like CONTEXT`).

Read in the order in which a twin is made:

1. `production/survey/saving.py` reads the source through its API, and writes a directory.
2. `saved/twin_settings.py` turns that directory into settings, for `loading`.
3. `running/hand_edits.py` finishes the cluster, at the end of `up`.

`components/` knows kubeadm's defaults, against which the first and the last step compare.

Each of these packages has its own layer, so this file must import nothing. Two things lie outside:
`cluster/config/edits.py` is a part of `ClusterSpec`, and
`production/runbook/checks/settings_check.py` needs a `Lab`.
"""
