"""Add-ons under a manager: it restores what its manifests say,
and leaves users' own settings alone.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

import yaml

from kubedrill.api import (
    CheckResult,
    Lab,
    ManageAddOns,
    Unmet,
    WorkloadSnapshot,
    addon_manifests,
    metrics_server,
    scenario,
    targets,
    workload,
)
from kubedrill.api import addon_manager as manager

# Seconds: the manager checks every 5 s, and its calls of kubectl take one more. On average a
# restore takes half of that.
PUT_BACK = addon_manifests.PERIOD + 1
# Seconds. A manager that takes ten times as long is not slow: it does not work.
AT_MOST = 10 * PUT_BACK
# Seconds. metrics-server starts, and needs two samples of each kubelet.
TOP = 10 + 2 * metrics_server.RESOLUTION
COMMENT = "# written by kubedrill's drill\n"
UNLABELLED = (
    "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: unlabelled, namespace: kube-system}\n"
)


@scenario(control_planes=1, workers=1, reuse=False)
def addon_manager(lab: Lab, *, managed: bool = True) -> None:
    """Put add-ons under a manager and change them by hand: it restores its manifests,
    and keeps users' settings.

    Its negative control applies the same manifests once, without a manager.
    """
    # The manager deletes what has its label and no file.
    lab.assume_true("no object has the manager's label yet", *_unlabelled(lab))
    workload.run_hello(lab, 2, spread=False)
    lab.change("load the image of metrics-server on nodes without it")
    manager.bring_image(lab.cluster, lambda _: None)
    change = manager.change(lab.cluster, managed=managed)
    lab.baseline(5)

    with lab.fault(change, role="the add-ons"), _the_log(lab):
        for what in ("nodes", "pods"):
            lab.expect(
                f"kubectl top {what} responds",
                partial(_top, lab, what),
                lambda said: (bool(said), said or "nothing"),
                within=120,
                predicted=TOP,
            )
        lab.fact("kubectl top nodes", _top(lab, "nodes"))
        _coredns_is_deleted(lab)
        _fields_are_put_back(lab)
        _settings_are_the_users(lab, change)
        _files_come_and_go(lab)
        _the_manager_itself(lab)
    lab.expect(
        "CoreDNS and kube-proxy are as before the drill",
        partial(_found, lab),
        _same(change),
        within=60,
        predicted=1,
    )
    lab.require("no object carries the manager's label", *_unlabelled(lab))
    lab.hold(3)
    lab.verify()
    lab.require_downtime("pod-dns", 15)
    lab.require_downtime("service", 2)


def _coredns_is_deleted(lab: Lab) -> None:
    before = _get(lab, "deployment", "coredns")
    lab.change("delete the Deployment of CoreDNS")
    lab.kubectl("--namespace", "kube-system", "delete", "deployment", "coredns")
    began = lab.now()
    lab.expect(
        "the Deployment of CoreDNS is restored",
        partial(_get, lab, "deployment", "coredns"),
        lambda found: (_uid(found) not in ("", _uid(before)), f"uid {_uid(found) or 'none'}"),
        within=AT_MOST,
        predicted=PUT_BACK,
    )
    there = lab.now()
    lab.expect(
        "CoreDNS serves again",
        lambda: lab.api.cluster().coredns,
        _serves,
        within=60,
        predicted=PUT_BACK + 4,
    )
    lab.fact("CoreDNS put back after", f"{there - began:.1f} s")
    lab.fact("CoreDNS serves again after", f"{lab.now() - began:.1f} s")


def _fields_are_put_back(lab: Lab) -> None:
    """Check that changed fields of a Deployment and a DaemonSet are restored.

    Neither change creates a new pod of kube-proxy.
    """
    path = ("spec", "updateStrategy", "rollingUpdate", "maxUnavailable")
    patch = {"spec": {"updateStrategy": {"rollingUpdate": {"maxUnavailable": 3}}}}
    before = _at(_get(lab, "daemonset", "kube-proxy"), path)
    for kind, name, change, where, wanted in (
        ("deployment", metrics_server.NAME, {"spec": {"replicas": 0}}, ("spec", "replicas"), 1),
        ("daemonset", "kube-proxy", patch, path, before),
    ):
        lab.change(f"patch the {kind} {name}: {json.dumps(change)}")
        lab.kubectl(
            "--namespace", "kube-system", "patch", kind, name, "--patch", json.dumps(change)
        )
        began = lab.now()
        lab.expect(
            f"{'.'.join(where)} of {name} is {wanted} again",
            partial(_get, lab, kind, name),
            partial(_is, where, wanted),
            within=AT_MOST,
            predicted=PUT_BACK,
        )
        lab.fact(f"{kind} {name} put back after", f"{lab.now() - began:.1f} s")


def _settings_are_the_users(lab: Lab, change: ManageAddOns) -> None:
    """Check that the manager creates a missing ConfigMap, but never changes an existing one."""
    path = ("data", "Corefile")
    documents = yaml.safe_load_all(dict(change.files)["coredns.yaml"])
    original = next(
        _at(document, path) for document in documents if document["kind"] == "ConfigMap"
    )
    mine = COMMENT + original
    lab.change("write a comment into CoreDNS's ConfigMap, and wait for three checks")
    lab.kubectl(
        "--namespace",
        "kube-system",
        "patch",
        "configmap",
        "coredns",
        "--patch",
        json.dumps({"data": {"Corefile": mine}}),
    )
    lab.hold(3 * PUT_BACK)
    stays, seen = _is(path, mine, _get(lab, "configmap", "coredns"))
    lab.require("a user's change of an EnsureExists object stays", stays, seen)
    lab.change("delete CoreDNS's ConfigMap")
    lab.kubectl("--namespace", "kube-system", "delete", "configmap", "coredns")
    lab.expect(
        "the manager creates the ConfigMap again from its file",
        partial(_get, lab, "configmap", "coredns"),
        partial(_is, path, original),
        within=AT_MOST,
        predicted=PUT_BACK,
    )


def _files_come_and_go(lab: Lab) -> None:
    lab.change("add a manifest without the label, and remove the manifest of metrics-server")
    for node in lab.control_planes():
        node.run(
            ["sh", "-c", f"cat >{addon_manifests.DIRECTORY}/unlabelled.yaml"], stdin=UNLABELLED
        )
        node.run(["rm", f"{addon_manifests.DIRECTORY}/{metrics_server.FILE}"])
    for kind, name in (
        ("deployment", metrics_server.NAME),
        ("apiservice", metrics_server.API_SERVICE),
    ):
        lab.expect(
            f"the {kind} {name} is pruned",
            partial(_get, lab, kind, name),
            lambda found: (found is None, _uid(found) or "gone"),
            within=AT_MOST,
            predicted=PUT_BACK,
        )
    lab.expect(
        "kubectl top no longer responds",
        partial(_top, lab, "nodes"),
        lambda said: (not said, said or "nothing"),
        within=AT_MOST,
        predicted=PUT_BACK,
    )
    refused = _get(lab, "configmap", "unlabelled") is None
    lab.require(
        "a manifest without the label is not applied",
        refused,
        "no ConfigMap" if refused else "the ConfigMap exists",
    )


def _the_manager_itself(lab: Lab) -> None:
    """Check the manager's log, and delete its pod.

    The manager is a static pod, so kubectl can delete only its mirror pod.
    """
    holder = lab.target(
        lab.read(lambda: targets.lease_holder(lab.cluster, "kube-controller-manager"))
    )
    pod = f"{addon_manifests.NAME}-{holder.node}"
    log = _logs(lab)
    for wanted in (
        "put back: deployment.apps/coredns",
        f"put back: deployment.apps/{metrics_server.NAME}",
        "put back: daemonset.apps/kube-proxy",
        "created: ConfigMap kube-system/coredns",
        f"pruned: Deployment kube-system/{metrics_server.NAME}",
        "refused: ConfigMap kube-system/unlabelled",
    ):
        line = next((line for line in log.splitlines() if wanted in line), "")
        lab.require(f"the manager logs '{wanted}'", bool(line), line or "no such line")
    before = _uid(_get(lab, "pod", pod))
    lab.change(f"delete the pod {pod}")
    lab.kubectl("--namespace", "kube-system", "delete", "pod", pod, "--wait=false")
    lab.expect(
        "the kubelet has created the manager's mirror pod again",
        partial(_get, lab, "pod", pod),
        lambda found: (
            _uid(found) not in ("", before) and _at(found, ("status", "phase")) == "Running",
            _uid(found),
        ),
        # The mirror pod returns when the kubelet next syncs the pod, 60 to 90 s after the last
        # time.
        within=120,
        predicted=45,
    )


@contextlib.contextmanager
def _the_log(lab: Lab) -> Iterator[None]:
    """Show the end of the manager's log if the block fails.

    The kubelet removes the log together with the static pod.
    """
    try:
        yield
    except Unmet:
        for line in _logs(lab).splitlines()[-12:]:
            lab.say(f"the manager's log: {line}")
        raise


def _logs(lab: Lab) -> str:
    """Return the logs of the managers on all control planes."""
    directory = f"/var/log/pods/kube-system_{addon_manifests.NAME}-*/{addon_manifests.NAME}"
    nodes = lab.control_planes()
    return "".join(
        node.run(["sh", "-c", f"cat {directory}/*.log"], check=False).stdout for node in nodes
    )


def _top(lab: Lab, what: str) -> str:
    """Return the output of `kubectl top` for all nodes, or for all pods;
    empty while it is incomplete.
    """
    result = lab.kubectl(
        "top", what, "--no-headers", *(["--all-namespaces"] if what == "pods" else []), check=False
    )
    lines = result.stdout.splitlines() if result.status == 0 else []
    known = {line.split()[0] for line in lines if "<unknown>" not in line}
    namespaces = (
        {"kube-system", "kube-flannel"} if lab.cluster.spec.has_flannel else {"kube-system"}
    )
    wanted = {node.name for node in lab.api.nodes()} if what == "nodes" else namespaces
    return "; ".join(" ".join(line.split()) for line in lines) if wanted <= known else ""


def _get(lab: Lab, kind: str, name: str) -> dict[str, Any] | None:
    text = lab.kubectl(
        "--namespace", "kube-system", "get", kind, name, "--ignore-not-found", "-o", "json"
    ).stdout
    found: dict[str, Any] | None = json.loads(text) if text.strip() else None
    return found


def _found(lab: Lab) -> str:
    return manager.change(lab.cluster).found


def _same(change: ManageAddOns) -> Callable[[str], CheckResult]:
    return lambda found: (
        found == change.found,
        "the same" if found == change.found else "not the same yet",
    )


def _unlabelled(lab: Lab) -> tuple[bool, str]:
    kinds = "deployments,daemonsets,services,configmaps,clusterroles,apiservices"
    left = lab.kubectl(
        "get", kinds, "--all-namespaces", "--selector", addon_manifests.MODE, "-o", "name"
    ).stdout.split()
    return not left, ", ".join(left) or "none"


def _serves(coredns: WorkloadSnapshot | None) -> CheckResult:
    if coredns is None:
        return False, "no Deployment"
    return (
        coredns.available == coredns.desired > 0,
        f"{coredns.available} of {coredns.desired} pods available",
    )


def _uid(found: dict[str, Any] | None) -> str:
    return str(found["metadata"]["uid"]) if found else ""


def _at(found: dict[str, Any] | None, path: tuple[str, ...]) -> Any:
    value: Any = found or {}
    for key in path:
        value = value.get(key) or {} if key != path[-1] else value.get(key)
    return value


def _is(path: tuple[str, ...], wanted: object, found: dict[str, Any] | None) -> CheckResult:
    value = _at(found, path)
    return value == wanted, f"{'.'.join(path)} is {str(value).splitlines()[0]}"
