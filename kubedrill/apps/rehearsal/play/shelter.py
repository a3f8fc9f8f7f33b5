"""Take all that is not the application off a control plane, before an event takes it down.

The probe pod, Traefik, the user's clients and CoreDNS run on control planes. If they died with one,
the application would get the blame.
"""

import contextlib
from collections.abc import Sequence
from dataclasses import replace

from kubedrill.apps.rehearsal.install import adjustments
from kubedrill.apps.rehearsal.play.application import Application
from kubedrill.cluster.kube.client import PodSnapshot
from kubedrill.drill.faults.node.scheduling import Cordon
from kubedrill.drill.judge.services.record import RowKind
from kubedrill.drill.run.lab import Lab, names
from kubedrill.system.wait import CheckResult

DNS_LABEL = ("k8s-app", "kube-dns")


def clear_nodes(lab: Lab, app: Application, lost: Sequence[str]) -> None:
    _move_dns(lab, lost)
    if adjustments.find_undisturbed_node(lab).name not in lost:
        return
    node = [name for name in names(lab.control_planes()) if name not in lost][-1]
    lab.say(f"kubedrill's own pods move to {node}")
    lab.spared_node = node
    app.move_helpers(node)
    if lab.monitor.pod_node:
        millicores = adjustments.choose_probe_millicores(lab)
        lab.monitor.pod_tuning = replace(lab.monitor.pod_tuning, millicores=millicores)
        rows = [row for row in app.rows.all if row.name in app.rows.probe_pod_requests]
        quick_probes = [row.probe_name for row in rows if row.kind is not RowKind.SLOW]
        lab.monitor.move_pod(node, working=quick_probes)


def _move_dns(lab: Lab, lost: Sequence[str]) -> None:
    """Replace the pods of CoreDNS on some nodes, one at a time, with pods on other nodes."""

    def list_pods() -> list[PodSnapshot]:
        return [pod for pod in lab.api.pods("kube-system", "=".join(DNS_LABEL)) if not pod.deleting]

    pods = lab.read(list_pods)
    exposed = [pod for pod in pods if pod.node in lost]
    if not exposed:
        return

    def are_ready(living: Sequence[PodSnapshot]) -> CheckResult:
        return sum(pod.ready for pod in living) >= len(pods), "CoreDNS is still moving"

    lab.say(f"CoreDNS leaves {', '.join(lost)}, so that the event hits only your pods")
    with contextlib.ExitStack() as cordons:
        for node in names(lab.pod_nodes()):
            if node in lost:
                cordons.enter_context(adjustments.apply_with_undo(lab, Cordon(node)))
        for pod in exposed:
            flags = ("--namespace=kube-system", "--ignore-not-found", "--wait=false")
            lab.kubectl_retrying("delete", "pod", *flags, pod.name)
            lab.poll(list_pods, are_ready, within=60, what="CoreDNS to move")
