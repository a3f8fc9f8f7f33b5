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
_KUBELET_SECONDS = 60


def has_any(spec: ClusterSpec) -> bool:
    """Return whether the user has set flags or files of components."""
    return bool(spec.extra_args or spec.imported.files)


def list_files(spec: ClusterSpec, existing: Mapping[str, Node]) -> list[File]:
    """Return the user's files for new control planes.

    Those of an existing one win: it may have rotated keys.

    Raises:
        KubedrillError: neither the configuration nor a control plane has their content.
    """
    contents = dict(spec.imported.contents)
    control_planes = [node for node in existing.values() if node.role == "control-plane"]
    if control_planes and spec.imported.files:
        paths = [path for path in spec.imported.files if not path.startswith("/var/log/")]
        current_files = text_files.read(control_planes[0], *paths)
        contents = dict.fromkeys(spec.imported.files, "")
        contents |= {path: data.decode() for path, data in current_files.items()}
    if spec.imported.files.keys() - contents.keys():
        raise KubedrillError(
            f"{spec.name} needs files that no node has any more",
            todo=[f"name the configuration again: invoke up --name {spec.name} --config FILE"],
        )
    return [File(path, text, 0o600) for path, text in contents.items()]


def add_lines(stored_spec: ClusterSpec, requested_spec: ClusterSpec) -> ClusterSpec:
    """Add the line numbers of the user's file to a stored spec, so that errors can name them."""
    imported = stored_spec.imported.model_copy(update={"lines": requested_spec.imported.lines})
    return stored_spec.model_copy(update={"imported": imported}) if imported.lines else stored_spec


def validate(context: BringUpContext, node: Node) -> None:
    """Let kubeadm check the user's fields, which `kubeadm init` would drop with a warning."""
    has_fields = bool({"kubeletConfig", "kubeProxy"} & context.spec.extra_args.keys())
    if not has_fields and not context.spec.imported.is_kubeadms:
        return
    command = ["kubeadm", "config", "validate", "--config", INIT_CONFIG]
    result = node.run(command, check=False, timeout=context.limit(60))
    output = context.console.redacted(result.output)
    problems = []
    for field in dict.fromkeys(_UNKNOWN_FIELD.findall(output)):
        top_field = re.split(r"[.\[]", field)[0]
        location = context.spec.imported.lines.get(top_field, "extraArgs")
        problems.append(f"{location}: Kubernetes {context.spec.version()} has no field {field}")
    if problems or result.status != 0:
        raise InvalidSpec(
            "kubeadm refuses the configuration",
            evidence=problems or output.splitlines()[-5:],
            todo=["correct the settings and run the command again"],
        )
    for warning in dict.fromkeys(_WARNING.findall(output)):
        context.console.say(f"kubeadm warns: {warning}")


def await_kubelets(context: BringUpContext, api: Kube, leader: Node) -> None:
    """Wait until `kubectl logs` works on each node.

    Approve the kubelets' requests for serving certificates.
    """
    if not has_any(context.spec):
        return
    nodes = [node_name(context.spec, key) for key in context.spec.node_keys()]
    unreached_nodes = list(nodes)

    def reach_kubelets() -> list[str]:
        if requests := _list_pending(api, nodes):
            leader.run(["kubectl", "certificate", "approve", *requests], check=False)
            context.console.say(
                "approving the serving certificates that kubelets have requested: "
                f"{' '.join(requests)}"
            )
        while unreached_nodes and api.kubelet_health(unreached_nodes[0]):
            del unreached_nodes[0]
        return unreached_nodes

    try:
        context.wait(
            reach_kubelets,
            _are_all_reached,
            within=_KUBELET_SECONDS,
            every=0.5,
            what="`kubectl logs` on each node",
            transient=(ApiUnavailable,),
        )
    except TimedOut as error:
        hint = (
            "kubelet-certificate-authority needs serverTLSBootstrap: true; "
            "also see the kubelets' authentication"
        )
        raise TimedOut(error.what, evidence=error.evidence, todo=[hint]) from error


def _are_all_reached(unreached: list[str]) -> tuple[bool, str]:
    return not unreached, ", ".join(unreached)


def _list_pending(api: Kube, nodes: list[str]) -> list[str]:
    """Return the names of the open requests for serving certificates by these nodes' kubelets."""
    users = {f"system:node:{node}" for node in nodes}
    requests = api.items(_REQUESTS, fieldSelector=_SERVING)
    return [
        item["metadata"]["name"]
        for item in requests
        if item["spec"]["username"] in users and not item["status"]
    ]
