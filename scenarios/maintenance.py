"""The drill `maintenance`: run the user's own maintenance procedure, and judge its effects."""

from __future__ import annotations

from kubedrill.api import (
    EXAMPLE_RUNBOOK,
    POD_SERVICE_PROBE,
    Lab,
    Runbook,
    RunbookCheck,
    scenario,
    workload,
)


@scenario(control_planes=3, workers=2, endpoint=True, runbook=True)
def maintenance(lab: Lab, runbook: Runbook = EXAMPLE_RUNBOOK) -> None:
    """Run the playbook or script of --runbook: etcd must keep its quorum,
    and the cluster be whole afterwards.

    Without that flag, it runs kubedrill's example. Its negative control is a playbook without
    `serial`.
    """
    with RunbookCheck(lab, runbook) as check:
        lab.apply(workload.budget("hello", at_least=1))
        workload.run_hello(lab, replicas=2, linger=f"{LINGER_SECONDS}s", grace=2 * LINGER_SECONDS)
        lab.probe_limits.hello_linger_seconds = LINGER_SECONDS
        check.measure_baseline()
        check.run_runbook()
        check.await_whole_cluster()

    lab.verify()
    check.require_quorum()
    # A single API server is down whenever it restarts, so its writes have no limit.
    has_spare_servers = len(lab.control_planes()) > 1
    if has_spare_servers:
        check.require_limits({"api-write": WRITE_PAUSE_LIMIT_SECONDS, POD_SERVICE_PROBE: 0})
    else:
        check.require_limits({POD_SERVICE_PROBE: 0})
    check.require_evidence()
    check.sum_up()


# Seconds for which writes may pause: an election of etcd, and the load balancer's checks.
WRITE_PAUSE_LIMIT_SECONDS = 6
# Seconds for which an evicted pod keeps serving, so that every kube-proxy stops using it first.
LINGER_SECONDS = 10
