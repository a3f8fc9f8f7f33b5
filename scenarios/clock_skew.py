"""A node's clock is far ahead, so all certificates seem to have expired and no
client is accepted.
"""

from __future__ import annotations

from kubedrill.api import Fault, Lab, NotUndone, SkewClock, recovery, scenario, workload

# Seconds, longer than kubeadm's certificates are valid (365 days). Its CA is valid for ten years.
AHEAD = 400 * 24 * 3600


@scenario(workers=0, provider="vagrant")
def clock_skew(lab: Lab, *, healed: bool = True) -> None:
    """Set a control plane's clock 400 days ahead:
    its API server refuses all clients until the clock is right again.

    Its negative control leaves the clock wrong.
    """
    leader = lab.control_planes()[0]
    lab.say(
        "prediction: the API server checks certificates against its own clock, "
        "so all client certificates seem expired"
    )
    workload.run_hello(lab, 1)
    lab.baseline(4)
    skew: Fault = SkewClock(leader.name, AHEAD)
    with lab.fault(skew if healed else NotUndone(skew)):
        lab.require_seen(
            "reads are refused while the clock is wrong",
            lambda: lab.monitor.works("api-read"),
            lambda works: (not works, "reads succeed"),
            within=60,
        )
        told = leader.run(
            ["sh", "-c", "kubectl get --raw /readyz 2>&1 | tail -n 1"], check=False, timeout=120
        )
        lab.fact("what a client on the node is told", told.stdout.strip()[:200])
    serves = recovery.require(lab, within=60, when="once the clock is right")
    if serves:  # without the API nobody can read the writes back
        lab.verify()
        lab.require_writes()
