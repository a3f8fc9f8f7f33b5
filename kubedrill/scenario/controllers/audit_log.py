"""Switch on the audit log of the API servers, and read from it what controllers request."""

from __future__ import annotations

import contextlib
import json
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from typing import Any
from urllib.parse import parse_qs, urlsplit

from kubedrill.application.omissions import join_some
from kubedrill.errors import TimedOut
from kubedrill.faults import api_server, perform
from kubedrill.faults.injection import inject, require_no_clash
from kubedrill.faults.journal import Journal
from kubedrill.kube import namespaces
from kubedrill.kube.network import API_PORT
from kubedrill.providers.base import names
from kubedrill.scenario.controllers.demands import WITHIN
from kubedrill.scenario.lab import Lab
from kubedrill.system import live_line
from kubedrill.system.wait import CheckResult

KUBELET = "kubelet"
_PURPOSE = "watches"
_LOG = f"{api_server.name_directory(_PURPOSE)}/audit.log"
_FLAGS = (
    f"--audit-policy-file={api_server.name_directory(_PURPOSE)}/file",
    f"--audit-log-path={_LOG}",
    # A killed drill leaves the log on. It then takes at most twice this size, in megabytes.
    "--audit-log-maxsize=100",
    "--audit-log-maxbackup=1",
)
# The log has no content of any object: https://kubernetes.io/docs/tasks/debug/debug-cluster/audit/
_POLICY = {
    "apiVersion": "audit.k8s.io/v1",
    "kind": "Policy",
    "omitStages": ["RequestReceived"],
    "rules": [
        {"level": "None", "userGroups": ["system:masters", "kubeadm:cluster-admins"]},
        {"level": "Metadata", "verbs": ["watch", "list"]},
        {"level": "None", "userGroups": ["system:nodes"]},
        {
            "level": "Metadata",
            "verbs": ["create", "update", "patch"],
            "resources": [{"group": "coordination.k8s.io", "resources": ["leases"]}],
        },
    ],
}
_POD_NAME = "authentication.kubernetes.io/pod-name"
_STATIC_PODS = ("kube-controller-manager", "kube-scheduler")
# Without the watches of single objects: kubelets have some for each pod, and pods come and go.
_WATCH_GAUGE = re.compile(r',resource="([^"]+)",scope="(?:cluster|namespace)".*"WATCH".* (\d+)')


@dataclass(frozen=True)
class ApiRequest:
    """A request that the API has granted to a controller. Times are seconds of the run.

    Args:
        client: NAMESPACE/NAME of a pod, or 'kubelet of NODE'.
        resource: with its group: 'deployments.apps'.
        revision: the resourceVersion from which a watch goes on; 0 if it begins with all objects.
        end: None while a watch is open, or if its API server died.
    """

    client: str
    agent: str
    verb: str
    resource: str
    namespace: str
    name: str
    revision: int
    start: float
    end: float | None = None


def parse(lines: Iterable[str], node: str, zero: float) -> dict[str, ApiRequest]:
    """Return the requests of controllers by their IDs.

    Args:
        zero: the start of the run by the node's clock.
    """
    requests = {}
    for line in lines:
        try:
            entry = json.loads(line)
        except ValueError:  # the power failed in the middle of a line
            continue
        client = _name_client(entry, node)
        is_granted = entry.get("responseStatus", {}).get("code") in (101, 200, 201)
        if client and is_granted and "objectRef" in entry:
            requests[entry["auditID"]] = _read_request(entry, client, zero)
    return requests


def _name_client(entry: Mapping[str, Any], node: str) -> str:
    """Return '' for a person, and for kubedrill's probes."""
    user = entry["user"].get("username", "")
    program = entry.get("userAgent", "").partition("/")[0]
    pod = entry["user"].get("extra", {}).get(_POD_NAME)
    if user.startswith("system:node:"):
        return f"{KUBELET} of {user.removeprefix('system:node:')}"
    if not pod and program in _STATIC_PODS:  # each calls the API server of its own node
        return f"{namespaces.SYSTEM}/{program}-{node}"
    if pod and user.startswith("system:serviceaccount:"):
        namespace = user.split(":")[2]
        return "" if namespace == namespaces.PROBES else f"{namespace}/{pod[0]}"
    return ""


def _read_request(entry: Mapping[str, Any], client: str, zero: float) -> ApiRequest:
    def read_time(key: str) -> float:
        return datetime.fromisoformat(entry[key]).timestamp() - zero

    target = entry["objectRef"]
    query = parse_qs(urlsplit(entry["requestURI"]).query)
    version = query.get("resourceVersion", [""])[0]
    goes_on = version.isdecimal() and query.get("sendInitialEvents") != ["true"]
    return ApiRequest(
        client=client,
        agent=entry.get("userAgent", ""),
        verb=entry["verb"],
        resource=".".join(filter(None, [target.get("resource"), target.get("apiGroup")])),
        namespace=target.get("namespace", ""),
        name=target.get("name", ""),
        revision=int(version) if goes_on else 0,
        start=read_time("requestReceivedTimestamp"),
        end=None if entry["stage"] == "ResponseStarted" else read_time("stageTimestamp"),
    )


class AuditLog:
    """The audit logs of all API servers."""

    def __init__(self, lab: Lab) -> None:
        self._lab = lab
        self._lines_read: Counter[str] = Counter()
        self._requests: dict[str, ApiRequest] = {}

    def read(self) -> list[ApiRequest]:
        """Return all requests so far, in the order of their starts."""
        for node in self._lab.control_planes():
            script = f"date +%s.%N; tail -n +{self._lines_read[node.name] + 1} {_LOG}"
            asked = self._lab.now()
            output = node.run(["sh", "-c", script], show=False).stdout
            clock, *lines, _unfinished = output.split("\n")
            self._lines_read[node.name] += len(lines)
            for key, request in parse(lines, node.name, float(clock) - asked).items():
                start = self._requests.get(key, request).start
                self._requests[key] = replace(request, start=start)
        return sorted(self._requests.values(), key=lambda request: request.start)

    def rewind(self) -> None:
        """Read from the beginning again: after a power cut, a log may have lost its end."""
        self._lines_read.clear()


@contextlib.contextmanager
def switch_on(lab: Lab) -> Iterator[None]:
    """Let the API servers log watches for the time of a block, unless they do already."""
    if lab.controllers.is_audited:
        yield
        return
    nodes = tuple(names(lab.control_planes()))
    change = api_server.ApiServerFlags(nodes, _PURPOSE, _FLAGS, json.dumps(_POLICY), "audit-")
    lab.rollbacks.require_consent(change)
    require_no_clash(lab.cluster, change)
    before = lab.read(partial(_count_watches, lab))
    lab.say("restarting the API server with an audit log, which tells who watches what")
    with contextlib.ExitStack() as undoing, contextlib.ExitStack() as stack:
        journal = Journal.of(lab.cluster.spec.name)
        stack.enter_context(inject(change, lab.cluster, journal, note=lab.note))
        try:
            with live_line.running("the API server to restart"):
                for node in nodes:
                    for step in api_server.list_restart_steps(node):
                        perform.mend(lab.cluster, step)
            lab.say("waiting for all clients to open their watches again, which may take 2 minutes")
            with live_line.running("clients to open their watches again"):
                _await_watches(lab, before)
            lab.from_now()
            lab.controllers.is_audited = True
            yield
        finally:
            lab.controllers.is_audited = False
            lab.say("restarting the API server without its audit log")
            undoing.enter_context(live_line.running("the API server to restart without its log"))


def _count_watches(lab: Lab) -> Counter[str]:
    counts: Counter[str] = Counter()
    for node in lab.control_planes():
        script = f"kubectl --server=https://{node.address}:{API_PORT} get --raw /metrics"
        output = node.run(["sh", "-c", f"{script} | grep _longrunning_"], show=False).stdout
        for resource, count in _WATCH_GAUGE.findall(output):
            counts[resource] += int(count)
    return counts


def _await_watches(lab: Lab, before: Counter[str]) -> None:
    """The log has only those watches that are opened again, so tell of any other."""

    def are_open(now: Counter[str]) -> CheckResult:
        missing = before - now
        return not missing, join_some(sorted(missing))

    try:
        lab.expect_quietly(partial(_count_watches, lab), are_open, within=WITHIN, every=2)
    except TimedOut:
        if missing := are_open(lab.read(partial(_count_watches, lab)))[1]:
            lab.note(
                f"a controller may have no row: since the API server restarted for its audit log, "
                f"there are fewer watches of {missing}"
            )
