"""Patch night with the user's own playbook or script, judged by what happens to the cluster."""

from __future__ import annotations

from kubedrill.api import EXAMPLE_RUNBOOK, Lab, Runbook, RunbookCheck, scenario, workload

# Seconds for which writes may pause: an election of etcd, and the load balancer's checks.
WRITES = 6
# Seconds for which an evicted pod serves on, so that each kube-proxy drops it first.
LINGER = 10


@scenario(control_planes=3, workers=2, endpoint=True, runbook=True)
def maintenance(lab: Lab, runbook: Runbook = EXAMPLE_RUNBOOK) -> None:
    """Run the playbook or script of --runbook: etcd must keep its quorum,
    and the cluster be whole afterwards.

    Without that flag, it runs kubedrill's example. Its negative control is a playbook without
    `serial`.
    """
    with RunbookCheck(lab, runbook) as check:
        lab.apply(workload.budget("hello", 1))
        workload.run_hello(lab, 2, linger=f"{LINGER}s", grace=2 * LINGER)
        lab.probe_limits.linger = LINGER
        check.measure_baseline()
        check.run_runbook()
        check.await_whole_cluster()

    lab.verify()
    check.require_quorum()
    # The only API server is down whenever it restarts.
    has_spare_servers = len(lab.control_planes()) > 1
    check.require_limits(
        {"api-write": WRITES, "pod-service": 0} if has_spare_servers else {"pod-service": 0}
    )
    check.require_evidence()
    check.sum_up()
