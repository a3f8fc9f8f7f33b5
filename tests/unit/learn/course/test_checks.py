"""What the checks of labs accept, and what they say that they saw."""

import json
import os
import shlex
import shutil
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest

from kubedrill.learn.course import catalogue, steps
from kubedrill.learn.course.questions import describe_failure
from kubedrill.system import shell
from kubedrill.system.shell import Result

needs_jq = pytest.mark.skipif(shutil.which("jq") is None, reason="checks need jq")
HOSTNAME = "kubernetes.io/hostname"
SILENT = "the API server does not respond"
LOGS = 'Error from server: Get "https://10.0.0.3:10250/containerLogs/a/b/c": connection refused'


@pytest.mark.parametrize(
    ("errors", "seen"),
    [
        (
            "The connection to the server lab:6443 was refused - did you specify the right "
            "host or port?",
            SILENT,
        ),
        (
            'error: error validating "STDIN": error validating data: failed to download openapi: '
            'Get "https://lab:6443/openapi/v2?timeout=3s": dial tcp: connection refused; '
            "if you choose to ignore these errors, turn validation off with --validate=false",
            SILENT,
        ),
        ("Unable to connect to the server: EOF\nits pod needs a scheduler", SILENT),
        (
            "Unable to connect to the server: tls: failed to verify certificate: "
            "x509: certificate has expired or is not yet valid",
            "kubectl cannot use the API server: a certificate has expired",
        ),
        (LOGS, LOGS),
        ('Error from server (NotFound): pods "orders" not found', 'pods "orders" not found'),
    ],
)
def test_errors_of_kubectl(errors: str, seen: str) -> None:
    assert describe_failure(Result(1, "phase: none\n", errors)) == seen


def fake(directory: Path, name: str, replies: Mapping[str, object]) -> None:
    """Write a command that prints the first reply whose key is among its arguments."""
    lines = ["#!/bin/sh", 'case " $* " in']
    for arguments, reply in replies.items():
        text = reply if isinstance(reply, str) else json.dumps(reply)
        lines.append(f"*' {arguments} '*) printf %s {shlex.quote(text)} ;;")
    lines += ['*) echo "unexpected: $*" >&2; exit 1 ;;', "esac"]
    (directory / name).write_text("\n".join(lines))
    (directory / name).chmod(0o755)


def run(directory: Path, script: str) -> Result:
    """Run a script as a check does, with the commands of a directory."""
    whole = f"{steps.read_prelude()}\n{catalogue.expand_node_names(script, '')}"
    path = f"{directory}:{os.environ['PATH']}"
    return shell.run(["sh", "-c", whole], env={"PATH": path}, check=False)


def saw(directory: Path, lab: str, number: int) -> str:
    """Return what a check of a lab saw; '' if it passes."""
    result = run(directory, catalogue.find_lab(lab).ask[number - 1].run)
    return describe_failure(result) if result.status else ""


@pytest.mark.parametrize(
    ("status", "error", "seen"),
    [
        (6, "Could not resolve host: node", "found no address for that name"),
        (7, "Failed to connect to node port 80", "could not connect"),
        (22, "The requested URL returned error: 404", "got the status 404"),
        (28, "Connection timed out after 1501 milliseconds", "got no response in time"),
        (52, "Empty reply from server", "failed: Empty reply from server"),
    ],
)
def test_a_failed_request_is_named_without_its_token(
    tmp_path: Path, status: int, error: str, seen: str
) -> None:
    curl = f"curl() {{ echo 'curl: ({status}) {error}' >&2; return {status}; }}"
    headers = "--header 'Host: a.example' --header 'X-Canary: ' --header 'Authorization: secret'"
    result = run(tmp_path, f"{curl}; fetch {headers} http://node/orders")
    assert result.status == status
    assert describe_failure(result) == f"GET http://node/orders (Host: a.example) {seen}"


def only_on(*nodes: str) -> dict[str, Any]:
    term = {"matchExpressions": [{"key": HOSTNAME, "operator": "In", "values": nodes}]}
    return {"nodeSelectorTerms": [term]}


ANYWHERE = {"hostPath": {"path": "/mnt/orders"}}
PINNED = {"nodeAffinity": {"required": only_on("worker-1")}}
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
LOST = (
    "the data is in /mnt/orders on worker-1, but no node affinity of the volume disk "
    "keeps the next pod from starting on worker-2"
)


@needs_jq
@pytest.mark.thorough
@pytest.mark.parametrize(
    ("volume", "pod", "seen"),
    [
        (ANYWHERE, {}, LOST),
        (ANYWHERE | {"nodeAffinity": {"required": only_on("worker-1", "worker-2")}}, {}, LOST),
        (ANYWHERE, {"nodeSelector": {"kubernetes.io/os": "linux"}}, LOST),
        (
            PINNED | {"local": {"path": "/tmp/orders"}},
            {},
            "the volume disk is in /tmp/orders, which a node may empty when it boots",
        ),
        (PINNED | ANYWHERE, {}, ""),
        (PINNED | {"local": {"path": "/tmpdata"}}, {}, ""),
        (ANYWHERE, {"nodeSelector": {HOSTNAME: "worker-1"}}, ""),
        (ANYWHERE, {"affinity": {"nodeAffinity": {REQUIRED: only_on("worker-1")}}}, ""),
        (ANYWHERE, {"nodeName": "worker-1"}, ""),
        ({"nfs": {"server": "files", "path": "/tmp"}}, {}, ""),
    ],
)
def test_data_must_outlive_the_pod(
    tmp_path: Path, volume: dict[str, Any], pod: dict[str, Any], seen: str
) -> None:
    labels = [
        {HOSTNAME: "control-plane-1", "node-role.kubernetes.io/control-plane": ""},
        {HOSTNAME: "worker-1", "kubernetes.io/os": "linux"},
        {HOSTNAME: "worker-2", "kubernetes.io/os": "linux"},
    ]
    nodes = [{"metadata": {"name": node[HOSTNAME], "labels": node}} for node in labels]
    written: dict[str, Any] = {"fieldsV1": {"f:spec": {f"f:{key}": {} for key in pod}}}
    spec = {
        "nodeName": "worker-1",
        "containers": [{"volumeMounts": [{"name": "a", "mountPath": "/data"}]}],
        "volumes": [{"name": "a", "persistentVolumeClaim": {"claimName": "orders"}}],
    }
    objects = {
        "pod/orders": {"metadata": {"managedFields": [written]}, "spec": spec | pod},
        "pvc/orders": {"spec": {"volumeName": "disk"}, "status": {"phase": "Bound"}},
        "persistentvolume/disk": {"spec": volume},
        "nodes": {"items": nodes},
    }
    fake(tmp_path, "kubectl", objects)
    assert saw(tmp_path, "disk-wanted", 2) == seen


@needs_jq
@pytest.mark.parametrize(
    ("stored", "listed", "seen"),
    [
        ("configmap/mistake", "mistake", "the ConfigMap mistake, which is newer than the snapshot"),
        ("", "mistake", "etcd is restored, but the API server serves its old cache"),
        ("", "prices", ""),
    ],
)
def test_a_stale_cache_is_distinguished_from_a_missing_restore(
    tmp_path: Path, stored: str, listed: str, seen: str
) -> None:
    everything = {"items": [{"metadata": {"name": listed}}]}
    fake(tmp_path, "kubectl", {"configmap mistake": stored, "configmaps": everything})
    found = saw(tmp_path, "etcd-restore", 2)
    assert found.startswith(seen)
    assert bool(found) == bool(seen)


@needs_jq
@pytest.mark.parametrize(
    ("quota", "seen"),
    [
        (
            "2.097152e+06",
            "writes work for now, but etcd will soon be full again: "
            "it uses 696 kB, and its quota is 2097 kB",
        ),
        ("2.147483648e+09", ""),
        ("-1", ""),
    ],
)
def test_etcd_needs_room(tmp_path: Path, quota: str, seen: str) -> None:
    metrics = f"etcd_mvcc_db_total_size_in_bytes 696320\netcd_server_quota_backend_bytes {quota}\n"
    fake(tmp_path, "kubectl", {"annotate": ""})
    fake(tmp_path, "curl", {"https://127.0.0.1:2379/metrics": metrics})
    assert saw(tmp_path, "only-reads", 1) == seen
