"""What a real cluster brings along. Begin with `endpoint/endpoint_swap.py`, the smallest extension.

`survey` reads its settings for a twin, `runbook` runs its playbooks, `endpoint` its load balancer,
and `shared` drills the cluster itself.
"""
