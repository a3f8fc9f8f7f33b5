"""The web shop that runs in every lab, and the customer process that measures its downtime."""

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
from kubedrill.system.wait import CheckResult, until

NAMESPACE = "shop"
WEB = "web"
CUSTOMER = "customer"
_INTERVAL = 0.2
_PROBE = ProbeInfo("web", "the shop", _INTERVAL, "service", "new")
# Seconds in which a request may still be open, whose line is not in the log yet.
_OPEN_REQUEST_SECONDS = 1.0
# An outage counts if a request near it was refused, or if many were late. A few late responses say
# more about the host than about a repair.
_MANY_REQUESTS = 10
_NEAR_SECONDS = 5.0
_UNIT = "kubedrill-customer"
_LOG = "/var/log/kubedrill-customer.log"
# The namespace controller waits 5 s before it begins, and then for each pod. If it has not begun,
# this script does its work. Volumes that were created for the shop go with it; of those made by
# hand, only the object.
_REMOVE_SHOP = f"""set -e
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
    """The shop's objects, with an undo that is faster than deleting the namespace."""

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        undo = (Command.shell(ANY_CONTROL_PLANE, _REMOVE_SHOP, timeout=90),)
        return tuple(replace(plan, undo=undo) for plan in super().plans(cluster, mark))


def application() -> Objects:
    """Return the shop: two web servers behind a Service.

    The undo removes everything in its namespace.
    """
    objects: list[dict[str, Any]] = [
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}}
    ]
    for item in (workload.deployment(WEB, 2), workload.service(WEB)):
        metadata = {**item["metadata"], "namespace": NAMESPACE}
        objects.append({**item, "metadata": metadata})
    return _Shop(to_yaml(objects))


def open_for_business(cluster: ClusterNodes) -> str:
    """Wait until the shop serves, and return the address of its Service."""
    kubectl = f"kubectl --namespace {NAMESPACE}"
    script = (
        f"address=$({kubectl} get service {WEB} --output jsonpath={{.spec.clusterIP}}) && "
        f"{kubectl} rollout status deployment/{WEB} --timeout=120s >&2 && echo $address"
    )
    command = Command.shell(ANY_CONTROL_PLANE, script, timeout=130)
    return on_a_control_plane(cluster, command).stdout.strip()


def customer(node: str, address: str) -> Script:
    """Return a process that requests the shop five times a second, for a day at most.

    It is no pod, so it needs neither the API nor a kubelet, and no learner takes it for the cause.
    """
    host = f"[{address}]" if ":" in address else address
    probe = in_pod.PodProbe(_PROBE, f"http://{host}/")
    arguments = shlex.join(in_pod.arguments([probe], _OPEN_REQUEST_SECONDS))
    stop = f"! systemctl is-active --quiet {_UNIT} || systemctl stop {_UNIT}; rm -f {_LOG}"
    start = (
        f"systemd-run --quiet --collect --unit={_UNIT} "
        "--description='Measures downtime for kubedrill course' "
        "--property=RuntimeMaxSec=1d --property=KillSignal=SIGKILL "
        "--property=SuccessExitStatus=SIGKILL "
        f"--property=StandardOutput=append:{_LOG} $(ls {IN_IMAGES}/probe | tail -n 1) {arguments}"
    )
    return Script(node, f"{stop}; touch {_LOG}; {start}", stop)


def await_customer(cluster: ClusterNodes, node: str) -> None:
    """Wait until the customer's last three requests have succeeded."""

    def have_three_succeeded(samples: Sequence[Sample]) -> CheckResult:
        outcomes = [sample.outcome for sample in samples[-3:]]
        return outcomes == ["ok", "ok", "ok"], "no response yet"

    until(
        lambda: _read_samples(cluster, node, 0.0),
        have_three_succeeded,
        within=60,
        every=0.1,
        what="a response to the shop's customer",
    )


def missed(cluster: ClusterNodes, node: str, since: float, end: float) -> tuple[Gap, ...]:
    """Return the shop's outages between two moments. Their times are seconds after `since`.

    Args:
        node: where the customer runs.
        since: the first moment, in seconds since 1970.
        end: the second one.

    Raises:
        KubedrillError: the customer has ended, or its node is not running.
    """
    last_start = end - since - _OPEN_REQUEST_SECONDS
    all_samples = _read_samples(cluster, node, since)
    samples = [sample for sample in all_samples if 0 <= sample.start <= last_start]
    bad_samples = [sample for sample in samples if sample.outcome != "ok"]
    bad_starts = [sample.start for sample in bad_samples]

    def is_real_outage(gap: Gap) -> bool:
        first = bisect.bisect_left(bad_starts, gap.since - _NEAR_SECONDS)
        last = bisect.bisect_right(bad_starts, gap.end + _NEAR_SECONDS)
        nearby_samples = bad_samples[first:last]
        has_refusal = any(sample.outcome == "failed" for sample in nearby_samples)
        return has_refusal or len(nearby_samples) >= _MANY_REQUESTS

    gaps = outages.gaps(samples, _INTERVAL, last_start, 0.0)
    return tuple(gap for gap in gaps if gap.bad and is_real_outage(gap))


def _read_samples(cluster: ClusterNodes, node: str, since: float) -> Sequence[Sample]:
    """Return the customer's requests.

    In a lab that an older kubedrill began, the customer is a static pod.
    """
    # sed gives each line the prefix that it would have in a container's log.
    script = (
        f"if [ -e {_LOG} ]; then "
        f"systemctl is-active --quiet {_UNIT} && sed 's/^/- stdout F /' {_LOG}; "
        f"else cat {in_pod.LOGS}/{NAMESPACE}_{CUSTOMER}-*/*/*.log; fi"
    )
    log = cluster.node(node).run(["sh", "-c", script], show=False, timeout=60).stdout
    return in_pod.parse(log.splitlines(keepends=True), since).probes.get(_PROBE.name, ())
