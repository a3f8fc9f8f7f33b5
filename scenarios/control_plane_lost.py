"""The drill `control-plane-lost`: cut the power of all control planes while the workers serve.

`check_controllers` switches on the API's audit log, starts a sample application and measures the
healthy cluster. The object that it yields then waits for every controller to watch and react again
(`await_recovery`), and turns the results into pass/fail criteria (`require_recovery`). Times in an
`Interruption` are `since` (older watches are broken) and `zero` (controllers could watch again;
their recovery is timed from here). `is_silent` says that connections died without a TCP reset.

A drill breaks a cluster on purpose and judges the result. Its negative control is a variant that
must fail, to prove that the drill can detect a failure. `lab` is its handle on the cluster and the
report:
- `lab.fault` injects faults for a `with` block, and undoes them at its end. `role` labels the
  target in the report.
- A wait fails after `within` seconds. `predicted` is the expected time, for the log only.
- `lab.hold` waits while the probes run.
"""

from __future__ import annotations

from kubedrill.api import (
    Interruption,
    Lab,
    PowerOff,
    check_controllers,
    dns_placement,
    names,
    recovery,
    scenario,
)


@scenario(workers=2, controllers=True)
def control_plane_lost(lab: Lab, *, seconds: float = 60) -> None:
    """Kill all control-plane nodes for 60 s: Services and DNS must go on,
    and afterwards every controller must work.

    Its negative control ties CoreDNS to the control plane.
    """
    # Move CoreDNS to the workers, unless somebody has chosen its place on purpose. Otherwise its
    # random placement would decide the verdict.
    with dns_placement.move_to_workers(lab), check_controllers(lab) as controllers:
        # Note in the report which CoreDNS pods will die with the control plane, if any.
        dns_placement.note_place(lab)
        planes = tuple(names(lab.control_planes()))
        # One group of nodes, which all lose their power together. The undo starts them again.
        with lab.fault(PowerOff((planes,), orderly=False), role="the control plane"):
            died_at = lab.now()
            lab.hold(seconds)
        recovery.await_api(lab, within=180, predicted=10)
        controllers.await_recovery(Interruption(since=died_at, zero=lab.now(), is_silent=True))
        controllers.require_recovery()
