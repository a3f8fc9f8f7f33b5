"""The drill `maintenance`: run the user's own maintenance procedure, and judge its effects.

A runbook is an Ansible playbook or a script, such as one that patches and reboots all nodes.
`RunbookCheck` prepares the nodes for it, runs it, and provides the pass/fail criteria.

A drill breaks a cluster on purpose and judges the result. Its negative control is a variant that
must fail, to prove that the drill can detect a failure. `hello` is the sample web application that
it deploys. `lab` is its handle on the cluster and the report:
- A probe is a client that sends requests continuously. The probe `api-write` writes to the API;
  `pod-service` calls the Service from a pod.
"""

from __future__ import annotations

from kubedrill.api import EXAMPLE_RUNBOOK, Lab, Runbook, RunbookCheck, scenario, workload

# Seconds for which writes may pause: an election of etcd, and the load balancer's checks.
WRITE_PAUSE_LIMIT_SECONDS = 6
# Seconds for which an evicted pod keeps serving, so that every kube-proxy stops using it first.
LINGER_SECONDS = 10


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
        # Tell the evaluation for how long an evicted pod is known to keep serving.
        lab.probe_limits.hello_linger_seconds = LINGER_SECONDS
        check.measure_baseline()
        check.run_runbook()
        # Wait for everything that recovers by itself, and require that no damage is left.
        check.await_whole_cluster()

    lab.verify()
    check.require_quorum()
    # Limit each probe's longest outage, in seconds. Writes are limited only with several API
    # servers, because a single one is down whenever it restarts.
    has_spare_servers = len(lab.control_planes()) > 1
    if has_spare_servers:
        check.require_limits({"api-write": WRITE_PAUSE_LIMIT_SECONDS, "pod-service": 0})
    else:
        check.require_limits({"pod-service": 0})
    # Do not pass a runbook that skipped hosts or did nothing.
    check.require_evidence()
    check.sum_up()
