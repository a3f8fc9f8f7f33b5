"""A drill of your own, which ../drills.yaml runs. docs/guides/write-a-drill.md explains it."""

from kubedrill.api import NODE_PORT_PROBE, Drain, Lab, scenario, workload


@scenario(pod_nodes=2)
def empty_a_worker(lab: Lab) -> None:
    """Drain a worker; no request to the Service may fail."""
    workload.run_hello(lab, 2)
    lab.baseline(5)
    with lab.fault(Drain(lab.pod_nodes()[0].name)):
        lab.hold(10)
    lab.verify()
    lab.require_no_failure(NODE_PORT_PROBE)
