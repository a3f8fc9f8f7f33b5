"""The FORWARD chain of iptables drops packets: traffic between nodes stops,
although all nodes stay Ready.

The course calls this a trap.
"""

from __future__ import annotations

from kubedrill.api import DropForward, Fault, Lab, names, scenario, workload


@scenario(workers=2, kernel=["iptables"])
def pod_network(lab: Lab) -> None:
    """Let the workers' FORWARD chain drop packets: pods on different nodes lose contact,
    while all nodes stay Ready.
    """
    run(lab, DropForward(tuple(names(lab.workers()))))


def run(lab: Lab, fault: Fault) -> None:
    """Run the drill.

    Its fault is an argument, so that the negative control can leave out the undo.
    """
    first, second = workload.run_hello(lab, 2)
    ask = f"curl -sS -m 2 -o /dev/null http://{second.ip}:{workload.PORT}/healthz"
    lab.assume_true(
        "pod reaches pod before the fault",
        lab.in_pod(first.name, ask, check=False).status == 0,
        ask,
    )
    lab.baseline(5, inside=first.node)

    with lab.fault(fault):
        lab.expect(
            "pod no longer reaches pod",
            lambda: lab.in_pod(first.name, ask, check=False),
            lambda result: (result.status != 0, f"status {result.status}"),
            within=15,
            predicted=1,
        )
        nodes = lab.api.nodes()
        ready = [node.name for node in nodes if node.ready]
        lab.require(
            "all nodes stay Ready: Kubernetes does not notice the fault",
            len(ready) == len(nodes),
            f"{len(ready)} of {len(nodes)}",
        )
        _diagnose(lab, first.node, second.ip, first.name, ask)
    lab.expect(
        "pod reaches pod again",
        lambda: lab.in_pod(first.name, ask, check=False),
        lambda result: (result.status == 0, f"status {result.status}"),
        within=30,
        predicted=1,
    )
    lab.hold(3)
    lab.verify()
    felt = lab.figures("pod-service")
    bad = felt.failed + felt.unknown
    lab.require(
        "pods notice the fault: their requests to the Service fail",
        bad > 0,
        f"{bad} bad responses, longest outage {felt.longest:.1f} s",
    )


def _diagnose(lab: Lab, node: str, address: str, pod: str, ask: str) -> None:
    """Find the cause as a person would: is there a route, does the packet leave through VXLAN,
    and who drops it?
    """
    host = lab.node(node)
    route = host.run(["ip", "route", "get", address]).stdout.split("\n")[0].strip()
    lab.say(f"1. is there a route on {node}? {route}")
    if lab.cluster.spec.has_flannel:
        sent = _counter(host.run(["ip", "-s", "link", "show", "flannel.1"], check=False).stdout)
        lab.in_pod(pod, ask, check=False)
        after = _counter(host.run(["ip", "-s", "link", "show", "flannel.1"], check=False).stdout)
        lab.say(
            f"2. does a packet leave through VXLAN? flannel.1 sent {sent} packets before a "
            f"request, {after} after it"
        )
    else:
        lab.say("2. does a packet leave the node? Your network plugin decides through which device")
    rules = host.run(["iptables", "-L", "FORWARD", "-n", "-v"]).stdout.splitlines()
    lab.say(f"3. who drops it? {rules[0].strip()}")
    dropping = [line.split() for line in rules if "DROP" in line]
    lab.require(
        "the counters of FORWARD show which rule drops the packets",
        bool(dropping),
        " / ".join(" ".join(line) for line in dropping)[:160],
    )


def _counter(text: str) -> int:
    lines = [line.split() for line in text.splitlines()]
    index = next((number for number, line in enumerate(lines) if line[:1] == ["TX:"]), None)
    return int(lines[index + 1][1]) if index is not None else 0
