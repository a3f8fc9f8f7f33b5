"""The API servers' audit log for drills of controllers: its settings, and its reader."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace

from kubedrill.bootstrap import kubeadm_config
from kubedrill.config.spec import ClusterSpec
from kubedrill.faults.control_plane import api_server
from kubedrill.kube import namespaces
from kubedrill.providers.base import File
from kubedrill.scenario.controllers.api_requests import STATIC_PODS, WRITES, ApiRequest, parse
from kubedrill.scenario.controllers.workloads import ContainerRun
from kubedrill.scenario.lab import Lab

_PURPOSE = "watches"
_DIRECTORY = api_server.name_directory(_PURPOSE)
_PATCH = f"{kubeadm_config.PATCHES}/kube-apiserver-{_PURPOSE}+json.json"
# The time of the last fault that has cut all watches, by the node's clock.
_CUT = f"{_DIRECTORY}/cut"
_PREFIX = "audit-"
_FLAGS = (
    f"--audit-policy-file={_DIRECTORY}/file",
    f"--audit-log-path={_DIRECTORY}/audit.log",
    # A killed drill leaves the log on. It then takes at most twice this size, in megabytes.
    "--audit-log-maxsize=100",
    "--audit-log-maxbackup=1",
)
_ACCOUNTS = "system:serviceaccounts"
_UNLOGGED = ("system:masters", "kubeadm:cluster-admins", f"{_ACCOUNTS}:{namespaces.PROBES}")
# The log has no content of any object: https://kubernetes.io/docs/tasks/debug/debug-cluster/audit/
_POLICY = {
    "apiVersion": "audit.k8s.io/v1",
    "kind": "Policy",
    "omitStages": ["RequestReceived"],
    "rules": [
        {"level": "None", "userGroups": _UNLOGGED},
        {"level": "None", "resources": [{"resources": ["pods/exec"]}]},  # its URL has the command
        {"level": "Metadata", "verbs": ["watch", "list"]},
        {"level": "Metadata", "verbs": WRITES, "userGroups": [_ACCOUNTS]},
        {"level": "Metadata", "verbs": WRITES, "users": [f"system:{pod}" for pod in STATIC_PODS]},
    ],
}


def as_change(nodes: Sequence[str]) -> api_server.ApiServerFlags:
    """Return the change that gives running API servers the log."""
    return api_server.ApiServerFlags(tuple(nodes), _PURPOSE, _FLAGS, json.dumps(_POLICY), _PREFIX)


def as_files(spec: ClusterSpec, more_flags: Sequence[str] = ()) -> list[File]:
    """Return the files with which kubeadm gives new API servers the log, unless they have one."""
    if any(name.startswith(_PREFIX) for name in spec.extra_args.get("apiserver", {})):
        return []
    additions: list[tuple[str, object]] = [
        ("volumes", {"name": _PURPOSE, "hostPath": {"path": _DIRECTORY}}),
        ("containers/0/volumeMounts", {"name": _PURPOSE, "mountPath": _DIRECTORY}),
        *(("containers/0/command", flag) for flag in (*_FLAGS, *more_flags)),
    ]
    patch = [{"op": "add", "path": f"/spec/{path}/-", "value": value} for path, value in additions]
    return [File(f"{_DIRECTORY}/file", json.dumps(_POLICY)), File(_PATCH, json.dumps(patch))]


def is_built_in(lab: Lab) -> bool:
    """Return whether the cluster was created with `as_files`."""
    return not lab.control_planes()[0].run(["test", "-e", _PATCH], check=False, show=False).status


class AuditLog:
    """The audit logs of all API servers, as far as they concern the containers that run now."""

    def __init__(self, lab: Lab, containers: Sequence[ContainerRun]) -> None:
        self._lab = lab
        self._starts = {run.pod: run.start for run in sorted(containers, key=lambda run: run.start)}
        self._zeros: dict[str, float] = {}
        self._cuts: dict[str, float] = {}
        self._files: dict[str, str] = {}
        self._lines_read: Counter[str] = Counter()
        self._requests: dict[str, ApiRequest] = {}
        for node in lab.control_planes():
            asked = lab.now()
            script = f"date +%s.%N; cat {_CUT} || true"
            clock, *cuts = map(float, node.run(["sh", "-c", script], show=False).stdout.split())
            zero = self._zeros[node.name] = clock - asked
            server = self._starts[f"{namespaces.SYSTEM}/kube-apiserver-{node.name}"]
            self._cuts[node.name] = max([server, *(cut - zero for cut in cuts)])

    def read(self) -> list[ApiRequest]:
        """Return all requests so far, in the order of their starts."""
        for node in self._lab.control_planes():
            name = node.name
            script = f"cd {_DIRECTORY} && echo audit*.log && cat audit*.log"
            script += f" | tail -n +{self._lines_read[name] + 1}"
            output = node.run(["env", "LC_ALL=C", "sh", "-c", script], show=False).stdout
            files, *lines, _unfinished = output.split("\n")
            self._lines_read[name] += len(lines)
            if self._files.get(name, files) != files:  # a rotation may have deleted the first lines
                self._lines_read[name] = 0
            self._files[name] = files
            cut = self._cuts[name]
            for key, request in parse(lines, name, self._zeros[name]).items():
                is_cut = request.is_open_at(cut)
                self._requests[key] = replace(request, end=cut, is_cut=True) if is_cut else request
        current = filter(self._is_current, self._requests.values())
        return sorted(current, key=lambda request: request.start)

    def _is_current(self, request: ApiRequest) -> bool:
        """A leader may have restarted as a standby, and owes none of its old watches."""
        started = self._starts.get(request.client)
        last_seen = request.start if request.is_cut else request.end
        return started is None or last_seen is None or last_seen > started

    def rewind(self) -> None:
        """Read from the beginning again: after a power cut, a log may have lost its end."""
        self._lines_read.clear()

    def mark_cut(self, moment: float) -> None:
        """Tell later drills that no watch has outlived a moment. The log may never show its end."""
        for node in self._lab.control_planes():
            node.write([File(_CUT, f"{moment + self._zeros[node.name]:f}\n")])
