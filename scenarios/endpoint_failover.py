"""The load balancer or the floating address of the API suffers one fault after the other."""

from __future__ import annotations

import contextlib
from collections.abc import Collection

from kubedrill.api import FailoverCheck, Harm, KubedrillError, Lab, scenario, workload

# Seconds. A controller gives its Lease up after so long without the API
# (--leader-elect-renew-deadline).
RECOVERY_LIMIT = 10


@scenario(control_planes=3, workers=1, endpoint=True)
def endpoint_failover(lab: Lab, *, harms: Collection[Harm] = tuple(Harm)) -> None:
    """Break the API's load balancer or floating address in several ways:
    clients must recover within 10 s.

    `--endpoint` chooses the set-up. Its negative control is a floating address without a check.
    """
    workload.run_hello(lab, 1)
    lab.baseline(5, inside=None)
    check = FailoverCheck(lab, within=RECOVERY_LIMIT)
    if lab.endpoint.layout.is_local:
        lab.note("each worker's proxy is a single point of failure for that worker")
    elif not lab.endpoint.floats:
        lab.note("the only load balancer is a single point of failure, so its loss has no limit")
    if len(harms) < len(Harm):
        lab.note("not all faults were played")
    with check.judging():
        play_faults(lab, check, harms)
    remove_hello(lab)


def play_faults(lab: Lab, check: FailoverCheck, harms: Collection[Harm]) -> None:
    """Play each of these faults that the set-up can have."""
    layout = lab.endpoint.layout
    has_standby = lab.endpoint.floats
    if Harm.POWER in harms:
        active_node = check.active_node()
        # A local proxy dies together with its only clients.
        if not layout.is_local:
            check.play(
                "the active node loses its power", Harm.POWER, active_node, is_limited=has_standby
            )
        if active_node not in [lab.node(server).name for server in layout.planes]:
            check.play("a control plane loses its power", Harm.POWER, check.active_server())
    if Harm.API_STOPS in harms:
        check.play("an API server stops", Harm.API_STOPS, check.active_server())
    if Harm.API_HANGS in harms:
        check.play("an API server hangs", Harm.API_HANGS, check.active_server())
    if Harm.PROXY_DIES in harms and layout.proxy:
        title = "the proxy stays down"
        check.play(title, Harm.PROXY_DIES, check.active_node(), is_limited=has_standby)
        lab.note(
            "the drill keeps the proxy down; "
            "after a mere crash, systemd or the kubelet may restart it"
        )
    if Harm.CUT_OFF in harms and has_standby:
        check.play("the holder loses its peers", Harm.CUT_OFF, check.active_node())


def remove_hello(lab: Lab) -> None:
    """Delete the pod of hello without waiting for the drill's clean-up.

    Once the endpoint is swapped back, the pod's kubelet needs 10 s to find the API again.
    """
    flags = (
        f"--namespace={lab.namespace}",
        "--all",
        "--now",
        "--wait=false",
        "--request-timeout=5s",
    )
    # The endpoint may be broken, and the clean-up follows.
    with contextlib.suppress(KubedrillError):
        lab.kubectl("delete", "deployments,replicasets,pods", *flags, timeout=10)
