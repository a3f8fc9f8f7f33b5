"""The drill `kernel-panic`: crash a control plane's kernel, reset the VM, and lose no write.

After the panic, the machine stays on, responds to nothing, and does not reboot by itself. The drill
needs a VM (the provider `vagrant`), because a container shares its kernel with the host.

A drill breaks a cluster on purpose and judges the result. Its negative control is a variant that
must fail, to prove that the drill can detect a failure. `hello` is the sample web application that
it deploys. `lab` is its handle on the cluster and the report:
- `lab.fault` injects faults for a `with` block, and undoes them at its end (unless they are wrapped
  in `NotUndone`).
- `lab.baseline` starts the probes, clients that send requests continuously, and `lab.verify` stops
  them. The probe `api-read` reads from the API.
- `lab.require_seen` polls a function until a check of its result passes, for up to `within`
  seconds.
- Each `lab.require...` call adds a pass/fail criterion. `require_writes` checks that no
  acknowledged API write was lost.
"""

from __future__ import annotations

from kubedrill.api import Fault, KernelPanic, Lab, NotUndone, recovery, scenario, workload


@scenario(workers=0, provider="vagrant")
def kernel_panic(lab: Lab, *, healed: bool = True) -> None:
    """Let a control plane's kernel panic: it hangs until it is reset,
    and then no acknowledged write is lost.

    Its negative control does not reset the VM.
    """
    plane = lab.control_planes()[0]
    workload.run_hello(lab, replicas=1)
    lab.baseline(seconds=4)
    panic: Fault = KernelPanic(plane.name)
    with lab.fault(panic if healed else NotUndone(panic)):
        # `silent_for` is the time since the probe's last success. `recovery.silent` checks that
        # this is longer than it ever is with a working API.
        lab.require_seen(
            "the API is silent",
            lambda: lab.monitor.silent_for("api-read"),
            recovery.silent(lab),
            within=60,
        )
        lab.require_seen(
            "the serial console shows the panic",
            plane.console,
            lambda text: ("Kernel panic" in text, text[-100:]),
            within=60,
        )
        lab.require("the VM is still on", plane.state() == "running", plane.state())
    # The undo has reset the VM. Require that API reads and writes succeed again within 120 s.
    is_api_back = recovery.require(lab, within=120)
    if is_api_back:  # checking the writes needs a working API
        lab.verify()
        lab.require_writes()
