"""Patch night with the user's own playbook or script, judged by what happens to the cluster."""

from __future__ import annotations

from kubedrill.api import EXAMPLE_RUNBOOK, Lab, Runbook, RunbookCheck, scenario, workload

# Seconds for which writes may pause: an election of etcd, and the load balancer's checks.
WRITE_PAUSE_LIMIT = 6
# Seconds for which an evicted pod serves on, so that each kube-proxy drops it first.
LINGER_SECONDS = 10


@scenario(control_planes=3, workers=2, endpoint=True, runbook=True)
def maintenance(lab: Lab, runbook: Runbook = EXAMPLE_RUNBOOK) -> None:
    """Run the playbook or script of --runbook: etcd must keep its quorum,
    and the cluster be whole afterwards.

    Without that flag, it runs kubedrill's example. Its negative control is a playbook without
    `serial`.
    """
    with RunbookCheck(lab, runbook) as check:
        lab.apply(workload.budget("hello", 1))
        workload.run_hello(lab, 2, linger=f"{LINGER_SECONDS}s", grace=2 * LINGER_SECONDS)
        lab.probe_limits.linger = LINGER_SECONDS
        check.measure_baseline()
        check.run_runbook()
        check.await_whole_cluster()

    lab.verify()
    check.require_quorum()
    # The only API server is down whenever it restarts.
    has_spare_servers = len(lab.control_planes()) > 1
    if has_spare_servers:
        check.require_limits({"api-write": WRITE_PAUSE_LIMIT, "pod-service": 0})
    else:
        check.require_limits({"pod-service": 0})
    check.require_evidence()
    check.sum_up()
