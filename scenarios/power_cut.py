"""A control plane loses its power without a shutdown."""

from __future__ import annotations

from kubedrill.api import Lab, PowerCut, recovery, scenario, workload

SYNCED, CARELESS = "/var/lib/kubedrill/power-cut-synced", "/var/lib/kubedrill/power-cut-careless"


@scenario(workers=0, provider="vagrant")
def power_cut(lab: Lab, *, sync: bool = True) -> None:
    """Cut a control plane's power: every acknowledged write and every synced file survives.

    Its negative control does not sync the file that must survive.
    """
    leader = lab.control_planes()[0]
    lab.say(
        "prediction: etcd syncs a write to disk before it acknowledges it, "
        "so only data that nobody synced is lost"
    )
    workload.run_hello(lab, 1)
    lab.baseline(4)
    careful = f"echo kept >{SYNCED}" + (f" && sync {SYNCED}" if sync else "")
    leader.run(
        ["sh", "-c", f"rm -f {SYNCED} {CARELESS}; sync; {careful}; echo lost >{CARELESS}"],
        timeout=120,
    )
    with lab.fault(PowerCut(leader.name)):
        lab.expect(
            "the API is silent",
            lambda: lab.monitor.silent_for("api-read"),
            recovery.silent(lab),
            within=60,
        )
    serves = recovery.require(lab, within=120)
    there = leader.run(["cat", SYNCED], check=False, timeout=60).stdout.strip()
    lab.require("the synced file survives", there == "kept", there or "nothing")
    careless = leader.run(["cat", CARELESS], check=False, timeout=60).stdout.strip()
    lab.require(
        "the file that was not synced is lost, as after a real power cut",
        careless != "lost",
        careless or "nothing",
    )
    if serves:  # without the API nobody can read the writes back
        lab.verify()
        lab.require_writes()
