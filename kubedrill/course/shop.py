"""The application whose clients a lab may hurt,
and the customer who notes when it does not respond.
"""

from __future__ import annotations

import bisect
import shlex
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

from kubedrill.course.tools import IN_IMAGES
from kubedrill.faults.changes import Objects, Script
from kubedrill.faults.model import ANY_CONTROL_PLANE, ClusterView, Command, Plan
from kubedrill.faults.perform import on_a_control_plane
from kubedrill.judge import outages
from kubedrill.kube.network import to_yaml
from kubedrill.probes import in_pod
from kubedrill.providers.base import ClusterNodes
from kubedrill.results.run import Gap, ProbeInfo, Sample
from kubedrill.scenario import workload
from kubedrill.system.wait import until

NAMESPACE, WEB, CUSTOMER = "shop", "web", "customer"
_INTERVAL = 0.2
_PROBE = ProbeInfo("web", "the shop", _INTERVAL, "service", "new")
# Seconds in which a request may still be open, whose line is not in the log yet.
_OPEN = 1.0
# Fewer late responses within some seconds, without a refused request, say more about the host than
# about a repair.
_MANY, _NEAR = 10, 5.0
_UNIT, _LOG = "kubedrill-customer", "/var/log/kubedrill-customer.log"
# The namespace controller waits 5 s before it begins, and then for each pod. If it has not begun,
# this script does its work. Volumes that were created for the shop go with it; of those made by
# hand, only the object.
_REMOVE = f"""set -e
k="kubectl --request-timeout=10s --namespace {NAMESPACE}"
since=$($k get namespace {NAMESPACE} --ignore-not-found --output jsonpath={{.metadata.creationTimestamp}})
[ -n "$since" ] || exit 0
$k get persistentvolumes --output json | jq -r --arg since "$since" '.items[]
    | select(.spec.claimRef.namespace == "{NAMESPACE}" and .metadata.creationTimestamp >= $since)
    | "\\(.metadata.name) \\(.metadata.annotations["pv.kubernetes.io/provisioned-by"] // "")"' |
    while read -r volume provisioner; do
        if [ -z "$provisioner" ]; then $k delete persistentvolume "$volume" --wait=false
        else $k patch persistentvolume "$volume" --patch '{{"spec": {{"persistentVolumeReclaimPolicy": "Delete"}}}}'; fi
    done
space=$($k delete --raw /api/v1/namespaces/{NAMESPACE})
kinds=$($k api-resources --namespaced --verbs=list,delete --output name | grep -v ^events | paste -s -d ,)
$k delete --raw /api/v1/namespaces/{NAMESPACE}/events >/dev/null
$k delete "$kinds" --all --ignore-not-found --wait=false --force --grace-period=0
left=$($k get "$kinds" --output name)
[ -z "$left" ]
deleted=$(date --date "$(printf %s "$space" | jq -r .metadata.deletionTimestamp)" +%s)
[ $(($(date +%s) - deleted)) -gt 3 ] ||
    printf %s "$space" | jq '.spec = {{}}' | $k replace --raw /api/v1/namespaces/{NAMESPACE}/finalize --filename -"""  # noqa: E501


@dataclass(frozen=True)
class _Shop(Objects):
    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        undo = (Command.shell(ANY_CONTROL_PLANE, _REMOVE, timeout=90),)
        return tuple(replace(plan, undo=undo) for plan in super().plans(cluster, mark))


def application() -> Objects:
    """Return the shop: two web servers behind a Service.

    The undo removes everything in its namespace.
    """
    made = [workload.deployment(WEB, 2), workload.service(WEB)]
    there = [{**item, "metadata": {**item["metadata"], "namespace": NAMESPACE}} for item in made]
    space: dict[str, Any] = {
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": {"name": NAMESPACE},
    }
    return _Shop(to_yaml([space, *there]))


def open_for_business(cluster: ClusterNodes) -> str:
    """Wait until the shop serves, and return the address of its Service."""
    where = f"kubectl --namespace {NAMESPACE}"
    script = (
        f"address=$({where} get service {WEB} --output jsonpath={{.spec.clusterIP}}) && "
        f"{where} rollout status deployment/{WEB} --timeout=120s >&2 && echo $address"
    )
    return on_a_control_plane(
        cluster, Command.shell(ANY_CONTROL_PLANE, script, timeout=130)
    ).stdout.strip()


def customer(node: str, address: str) -> Script:
    """Return a process that requests the shop five times a second, for a day at most.

    It is no pod, so it needs neither the API nor a kubelet, and no learner takes it for the cause.
    """
    host = f"[{address}]" if ":" in address else address
    arguments = shlex.join(in_pod.arguments([in_pod.PodProbe(_PROBE, f"http://{host}/")], _OPEN))
    end = f"! systemctl is-active --quiet {_UNIT} || systemctl stop {_UNIT}; rm -f {_LOG}"
    start = (
        f"systemd-run --quiet --collect --unit={_UNIT} --description='Measures downtime for "
        "kubedrill course' "
        "--property=RuntimeMaxSec=1d --property=KillSignal=SIGKILL "
        "--property=SuccessExitStatus=SIGKILL "
        f"--property=StandardOutput=append:{_LOG} $(ls {IN_IMAGES}/probe | tail -n 1) {arguments}"
    )
    return Script(node, f"{end}; touch {_LOG}; {start}", end)


def await_customer(cluster: ClusterNodes, node: str) -> None:
    """Wait until the customer's last three requests have succeeded."""
    until(
        lambda: _samples(cluster, node, 0.0)[-3:],
        lambda last: (
            len(last) == 3 and all(sample.outcome == "ok" for sample in last),
            "no response yet",
        ),
        within=60,
        every=0.1,
        what="a response to the shop's customer",
    )


def missed(cluster: ClusterNodes, node: str, since: float, end: float) -> tuple[Gap, ...]:
    """Return when the shop did not respond to its customer between two moments,
    in seconds since the first.

    Args:
        node: of the customer.
        since: the first moment, in seconds since 1970.
        end: the second one.

    Raises:
        KubedrillError: the customer has ended, or its node is not running.
    """
    last = end - since - _OPEN
    asked = [sample for sample in _samples(cluster, node, since) if 0 <= sample.start <= last]
    bad = [sample for sample in asked if sample.outcome != "ok"]
    starts = [sample.start for sample in bad]

    def counts(gap: Gap) -> bool:
        near = bad[
            bisect.bisect_left(starts, gap.since - _NEAR) : bisect.bisect_right(
                starts, gap.end + _NEAR
            )
        ]
        return len(near) >= _MANY or any(sample.outcome == "failed" for sample in near)

    return tuple(
        gap for gap in outages.gaps(asked, _INTERVAL, last, 0.0) if gap.bad and counts(gap)
    )


def _samples(cluster: ClusterNodes, node: str, since: float) -> Sequence[Sample]:
    """Return the customer's requests.

    In a lab that an older kubedrill began, the customer is a static pod.
    """
    script = (
        f"if [ -e {_LOG} ]; then systemctl is-active --quiet {_UNIT} && sed 's/^/- stdout "
        f"F /' {_LOG}; "
        f"else cat {in_pod.LOGS}/{NAMESPACE}_{CUSTOMER}-*/*/*.log; fi"
    )
    lines = (
        cluster.node(node)
        .run(["sh", "-c", script], show=False, timeout=60)
        .stdout.splitlines(keepends=True)
    )
    return in_pod.parse(lines, since).probes.get(_PROBE.name, ())
