"""Say where CoreDNS runs, and move it off the control plane of a cluster for drills."""

from __future__ import annotations

import contextlib
import json
import shlex
from collections.abc import Iterator, Sequence

from kubedrill.faults.changes import Script
from kubedrill.faults.injection import inject
from kubedrill.faults.undo.journal import Journal
from kubedrill.kube.client import PodSnapshot
from kubedrill.providers.base import names
from kubedrill.scenario import pool
from kubedrill.scenario.lab import Lab
from kubedrill.system.wait import CheckResult

_ON_WORKERS = {"key": "node-role.kubernetes.io/control-plane", "operator": "DoesNotExist"}
_AFFINITY = {
    "requiredDuringSchedulingIgnoredDuringExecution": {
        "nodeSelectorTerms": [{"matchExpressions": [_ON_WORKERS]}]
    }
}


def _build_patch_command(affinity: object) -> str:
    patch = json.dumps({"spec": {"template": {"spec": {"affinity": {"nodeAffinity": affinity}}}}})
    return f"kubectl --namespace kube-system patch deployment coredns --patch {shlex.quote(patch)}"


def _list_dns_pods(lab: Lab) -> Sequence[PodSnapshot]:
    return lab.api.pods("kube-system", "k8s-app=kube-dns")


def note_place(lab: Lab) -> None:
    """Note the pods of CoreDNS that die with the control plane, if there are any."""
    pods = [pod for pod in lab.read(lambda: _list_dns_pods(lab)) if not pod.deleting]
    lab.fact("CoreDNS ran on", ", ".join(sorted({pod.node for pod in pods})))
    control_plane_hosts = [pod.node for pod in pods if pod.node in names(lab.control_planes())]
    if control_plane_hosts:
        nodes = ", ".join(sorted(set(control_plane_hosts)))
        lab.note(
            f"{len(control_plane_hosts)} of {len(pods)} pods of CoreDNS ran on {nodes}, "
            "and without an API nothing replaces them or takes them out of their Service; fix: "
            f"give CoreDNS a node affinity with `{_ON_WORKERS['key']} DoesNotExist`"
        )


@contextlib.contextmanager
def move_to_workers(lab: Lab) -> Iterator[None]:
    """Run CoreDNS on workers for the time of a block, if nobody has chosen its place.

    In a cluster that was made for a drill, chance decides where CoreDNS runs, and must not decide
    the verdict. In the user's cluster, that place is what the drill tests.
    """
    control_planes = names(lab.control_planes())

    def is_on_workers(pods: Sequence[PodSnapshot]) -> CheckResult:
        return all(
            pod.ready and pod.node not in control_planes for pod in pods
        ), "it is still moving"

    runs_on_workers, _ = is_on_workers(lab.read(lambda: _list_dns_pods(lab)))
    if (
        runs_on_workers
        or not pool.is_for_drills(lab.cluster.spec.name)
        or _has_placement_rules(lab)
    ):
        yield
        return
    lab.note("CoreDNS ran on the control plane of this new cluster, and was moved to workers")
    move = Script(control_planes[0], _build_patch_command(_AFFINITY), _build_patch_command(None))
    with inject(move, lab.cluster, Journal.of(lab.cluster.spec.name)):
        lab.assume("CoreDNS runs on workers", lambda: _list_dns_pods(lab), is_on_workers)
        yield


def _has_placement_rules(lab: Lab) -> bool:
    path = "/apis/apps/v1/namespaces/kube-system/deployments"
    deployments = lab.read(lambda: lab.api.items(path, fieldSelector="metadata.name=coredns"))
    pod_spec = deployments[0]["spec"]["template"]["spec"]
    selectors = pod_spec.get("nodeSelector", {}).keys() - {"kubernetes.io/os"}
    return bool(
        selectors or pod_spec.get("nodeName") or pod_spec.get("affinity", {}).get("nodeAffinity")
    )
