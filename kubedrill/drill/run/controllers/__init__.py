"""Find out whether controllers work again after the control plane has failed.

Start with `controller_check.py`. docs/guides/operator.md explains the method.

A "habit" is a watch or a periodic list that a pod kept up before the fault. The pod, or its
replacement, must resume it afterwards; a pod that never does is "deaf". A "wait" is a one-off
watch, like that of `kubectl wait`, which need not come back. A "cut" is a fault or restart that
ends all watches of an API server at the same time. A "reaction" is a change with a check for its
effect: a new Service must resolve in DNS. A "row" is the result for one workload here. Pods and
workloads are named NAMESPACE/NAME.
"""
