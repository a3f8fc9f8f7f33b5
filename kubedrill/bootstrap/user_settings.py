"""The steps of a bring-up that only a cluster with the user's own settings needs."""

from __future__ import annotations

import re
from collections.abc import Mapping

from kubedrill.bootstrap.context import BringUpContext
from kubedrill.bootstrap.kubeadm_config import INIT_CONFIG, node_name
from kubedrill.config.spec import ClusterSpec
from kubedrill.errors import InvalidSpec, KubedrillError, TimedOut
from kubedrill.kube.client import ApiUnavailable, Kube
from kubedrill.providers import text_files
from kubedrill.providers.base import File, Node

_UNKNOWN_FIELD = re.compile(r'unknown field \\?"([^"\\]+)')
# The beginning of a warning, as klog writes it.
_WARNING = re.compile(r"^W\d{4} .*?\] (.*)", re.MULTILINE)
_REQUESTS = "/apis/certificates.k8s.io/v1/certificatesigningrequests"
_SERVING = "spec.signerName=kubernetes.io/kubelet-serving"
_KUBELETS = 60


def has_any(spec: ClusterSpec) -> bool:
    """Return whether the user has set flags or files of components."""
    return bool(spec.extra_args or spec.imported.files)


def list_files(spec: ClusterSpec, existing: Mapping[str, Node]) -> list[File]:
    """Return the user's files for new control planes. An existing one has the truth, such as rotated keys.

    Raises:
        KubedrillError: neither the configuration nor a control plane has their content.
    """
    contents = dict(spec.imported.contents)
    planes = [node for node in existing.values() if node.role == "control-plane"]
    if planes and spec.imported.files:
        found = text_files.read(planes[0], *(path for path in spec.imported.files if not path.startswith("/var/log/")))
        contents = dict.fromkeys(spec.imported.files, "") | {path: found[path].decode() for path in found}
    if spec.imported.files.keys() - contents.keys():
        raise KubedrillError(
            f"{spec.name} needs files that no node has any more",
            todo=[f"name the configuration again: invoke up --name {spec.name} --config FILE"],
        )
    return [File(path, text, 0o600) for path, text in contents.items()]


def add_lines(stored: ClusterSpec, asked: ClusterSpec) -> ClusterSpec:
    """Return a cluster's settings with their lines in the user's file, which are not stored."""
    imported = stored.imported.model_copy(update={"lines": asked.imported.lines})
    return stored.model_copy(update={"imported": imported}) if imported.lines else stored


def validate(up: BringUpContext, node: Node) -> None:
    """Let kubeadm check the user's fields, which `kubeadm init` would drop with a warning.

    Raises:
        InvalidSpec: kubeadm refuses the configuration, or does not know a field.
    """
    if not (up.spec.imported.is_kubeadms or {"kubeletConfig", "kubeProxy"} & up.spec.extra_args.keys()):
        return
    result = node.run(["kubeadm", "config", "validate", "--config", INIT_CONFIG], check=False, timeout=up.limit(60))
    output = up.console.redacted(result.output)
    problems = []
    for field in dict.fromkeys(_UNKNOWN_FIELD.findall(output)):
        place = up.spec.imported.lines.get(re.split(r"[.\[]", field)[0], "extraArgs")
        problems.append(f"{place}: Kubernetes {up.spec.version()} has no field {field}")
    if problems or result.status != 0:
        raise InvalidSpec(
            "kubeadm refuses the configuration",
            evidence=problems or output.splitlines()[-5:],
            todo=["correct the settings and run the command again"],
        )
    for warning in dict.fromkeys(_WARNING.findall(output)):
        up.console.say(f"kubeadm warns: {warning}")


def await_kubelets(up: BringUpContext, api: Kube, leader: Node) -> None:
    """Wait until `kubectl logs` works on each node. Approve the kubelets' requests for serving certificates."""
    if not has_any(up.spec):
        return
    nodes = [node_name(up.spec, key) for key in up.spec.node_keys()]
    unreached = list(nodes)

    def reach_kubelets() -> list[str]:
        if pending := _list_pending(api, nodes):
            leader.run(["kubectl", "certificate", "approve", *pending], check=False)
            up.console.say(f"approving the serving certificates that kubelets have requested: {' '.join(pending)}")
        while unreached and api.kubelet_health(unreached[0]):
            del unreached[0]
        return unreached

    try:
        what = "`kubectl logs` on each node"
        up.wait(reach_kubelets, _are_all_reached, within=_KUBELETS, every=0.5, what=what, transient=(ApiUnavailable,))
    except TimedOut as error:
        hint = "kubelet-certificate-authority needs serverTLSBootstrap: true; also see the kubelets' authentication"
        raise TimedOut(error.what, evidence=error.evidence, todo=[hint]) from error


def _are_all_reached(unreached: list[str]) -> tuple[bool, str]:
    return not unreached, ", ".join(unreached)


def _list_pending(api: Kube, nodes: list[str]) -> list[str]:
    """Return the open requests of the cluster's own kubelets."""
    users = {f"system:node:{node}" for node in nodes}
    requests = api.items(_REQUESTS, fieldSelector=_SERVING)
    return [item["metadata"]["name"] for item in requests if item["spec"]["username"] in users and not item["status"]]
