"""The drill `api-outage`: stop all API servers for a minute, and check the controllers.

OpenShift requires every operator to survive such an outage.

`check_controllers` switches on the API's audit log, starts a sample application and measures the
healthy cluster. The object that it yields then waits for every controller to watch and react again
(`await_recovery`), and turns the results into pass/fail criteria (`require_recovery`). Times in an
`Interruption` are `since` (older watches are broken) and `zero` (controllers could watch again;
their recovery is timed from here).

A drill breaks a cluster on purpose and judges the result. Its negative control is a variant that
must fail, to prove that the drill can detect a failure. `lab` is its handle on the cluster and the
report:
- `lab.fault` injects faults for a `with` block, and undoes them at its end. `role` labels the
  target in the report.
- A probe is a client that sends requests continuously. The probe `api-read` reads from the API.
- `lab.expect` polls a function until a check of its result passes, for up to `within` seconds.
  `predicted` is the expected time, for the log only.
- `lab.hold` waits while the probes run.
"""

from __future__ import annotations

from functools import partial

from kubedrill.api import (
    Interruption,
    Lab,
    RemoveStaticPod,
    check_controllers,
    names,
    recovery,
    scenario,
)


@scenario(workers=2, controllers=True)
def api_outage(lab: Lab, *, seconds: float = 60) -> None:
    """Stop every API server for 60 s: traffic and DNS must go on,
    and afterwards every controller must work again.

    Its negative control adds a controller that gives up after half a minute.
    """
    with check_controllers(lab) as controllers:
        faults = [RemoveStaticPod(node, "kube-apiserver") for node in names(lab.control_planes())]
        with lab.fault(*faults, role="runs an API server"):
            # `silent_for` is the time since the probe's last success. `recovery.silent` checks that
            # this is longer than it ever is with a working API.
            lab.expect(
                "the API is down",
                partial(lab.monitor.silent_for, "api-read"),
                recovery.silent(lab),
                within=60,
            )
            down_at = lab.now()
            # The API has been down for a while already. Wait for the rest of `seconds`.
            lab.hold(seconds - lab.monitor.silent_for("api-read"))
        recovery.await_api(lab, within=120, predicted=5)
        controllers.await_recovery(Interruption(since=down_at, zero=lab.now()))
        controllers.require_recovery()
