"""Install and remove the add-on manager: `invoke addons`."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

import yaml

from kubedrill.addons import manifests, metrics_server
from kubedrill.addons.fault import CREDENTIALS, ManageAddOns
from kubedrill.bootstrap.kubeadm_config import INIT_CONFIG
from kubedrill.clusters import spare_images
from kubedrill.clusters.cluster import Cluster
from kubedrill.errors import CommandFailed, KubedrillError, NotFound
from kubedrill.faults.model import ANY_CONTROL_PLANE, Command, Plan
from kubedrill.faults.perform import mend, on_a_control_plane, perform, verify
from kubedrill.kube.network import to_yaml
from kubedrill.providers.base import File, Node
from kubedrill.providers.metadata import has_file
from kubedrill.shell import Result
from kubedrill.wait import until

Say = Callable[[str], None]
# Path of the manager's static pod manifest during a pause. The manager and the kubelet ignore names that start with a
# dot.
PAUSED = f"{manifests.DIRECTORY}/.{manifests.NAME}.yaml"


def change(cluster: Cluster, *, managed: bool = True) -> ManageAddOns:
    """Return the fault that puts the add-ons of a running cluster under a manager.

    Raises:
        KubedrillError: the API does not answer, or an object that kubeadm creates is missing.
    """
    found = survey(cluster)
    files = {name: manifests.manifest(items) for name, items in found.items()}
    files[metrics_server.FILE] = manifests.manifest(metrics_server.objects())
    everything = [manifests.as_found(item) for items in found.values() for item in items]
    control_planes = tuple(node.name for node in _control_planes(cluster))
    return ManageAddOns(control_planes, tuple(files.items()), to_yaml(everything), managed)


def bring_image(cluster: Cluster, say: Say) -> None:
    """Load the image of metrics-server into the nodes that lack it. A new cluster does not have the image.

    Raises:
        BuildFailed: the image could not be built.
        KubedrillError: a node refused the image.
    """
    spare_images.bring(cluster, spare_images.METRICS_SERVER, say)


def install(cluster: Cluster, say: Say) -> None:
    """Put CoreDNS, kube-proxy and metrics-server under a manager on all control planes. Another call does no harm.

    Raises:
        KubedrillError: a control plane is not running, or `kubectl top` does not answer in time.
    """
    bring_image(cluster, say)
    done = change(cluster)
    for action in _plan(cluster, done).inject:
        perform(cluster, action)
    say(f"wrote {', '.join(name for name, _ in done.files)} to {manifests.DIRECTORY} on {done.subject}")
    until(
        lambda: ask(cluster, "top", "nodes", check=False),
        lambda result: (result.status == 0, result.output.strip()[-200:]),
        within=180,
        what="kubectl top nodes",
        every=1,
        transient=(CommandFailed,),
    )
    say("kubectl top works")


def remove(cluster: Cluster, say: Say) -> None:
    """Remove the manager and metrics-server. CoreDNS and kube-proxy stay, with the changes that users made in them.

    Raises:
        KubedrillError: a control plane is not running, or a part could not be removed in time.
    """
    plan = _plan(cluster, change(cluster))
    for action in plan.undo:
        mend(cluster, action)
    for check in plan.healed:
        verify(cluster, check)
    say(f"removed the add-on manager and metrics-server from {cluster.spec.name}; CoreDNS and kube-proxy stay")


def pause(cluster: Cluster) -> None:
    """Stop the manager on all control planes, so that others may change its add-ons. `resume` starts it again.

    Nothing happens if the cluster has no manager.

    Raises:
        TimedOut: a manager did not end.
    """
    for node in _control_planes(cluster):
        if has_file(node, manifests.STATIC_POD):
            node.run(["mv", "-f", manifests.STATIC_POD, PAUSED])
        if has_file(node, PAUSED):
            until(
                partial(node.run, ["pgrep", "-x", manifests.NAME], check=False, show=False),
                lambda found: (found.status == 1, found.output.strip()),
                within=60,
                every=0.5,
                what=f"the shutdown of the add-on manager on {node.name}",
            )


def resume(cluster: Cluster, say: Say) -> None:
    """Start the managers that `pause` stopped. Their manifests are updated to the add-ons as they are now.

    Raises:
        KubedrillError: the API does not answer, or an add-on is missing.
    """
    paused = [node for node in _control_planes(cluster) if has_file(node, PAUSED)]
    if not paused:
        return
    bring_image(cluster, say)
    files = dict(change(cluster).files)
    for node in paused:
        there = node.run(["ls", manifests.DIRECTORY]).stdout.split()  # a user may have removed some
        node.write([File(f"{manifests.DIRECTORY}/{name}", files[name], 0o600) for name in files if name in there])
    for node in paused:
        node.run(["mv", "-f", PAUSED, manifests.STATIC_POD])
    say(f"restarted the add-on manager on {', '.join(node.name for node in paused)}, with the current add-ons")


def renew(cluster: Cluster, say: Say) -> None:
    """Give managers new credentials if theirs have expired, or if the API has another address since.

    Nothing happens if the cluster has no manager.

    Raises:
        KubedrillError: the API does not answer, or a manager did not end.
    """
    certificate = f"sed -n 's/^ *client-certificate-data: //p' {manifests.KUBECONFIG} | base64 -d"
    server = "sed -n 's/^ *server: //p'"
    valid = (
        f"{certificate} | openssl x509 -noout -checkend 0 && "
        f'[ "$({server} {manifests.KUBECONFIG})" = "$({server} /etc/kubernetes/admin.conf)" ]'
    )
    expired = [
        node
        for node in _control_planes(cluster)
        if has_file(node, manifests.STATIC_POD) and node.run(["sh", "-c", valid], check=False, show=False).status
    ]
    if not expired:
        return
    pause(cluster)
    for node in expired:
        node.run(["sh", "-c", f"rm -f {manifests.KUBECONFIG}; {CREDENTIALS}"])
    resume(cluster, say)


def spread(cluster: Cluster, say: Say = lambda _: None) -> None:
    """Install the manager on control planes that lack it, with the manifests of one that has it.

    All nodes get the image of metrics-server. Nothing happens if no control plane has the manager. The manager works on
    the node whose controller manager holds the lease, and this may be any control plane.

    Raises:
        KubedrillError: a control plane is not running, or the API does not answer.
    """
    planes = _control_planes(cluster)
    having = [node for node in planes if has_file(node, manifests.STATIC_POD)]
    lacking = tuple(node.name for node in planes if node not in having)
    if having:
        bring_image(cluster, say)
    if not having or not lacking:
        return
    names = having[0].run(["ls", manifests.DIRECTORY]).stdout.split()
    files = tuple((name, having[0].run(["cat", f"{manifests.DIRECTORY}/{name}"], show=False).stdout) for name in names)
    for action in _plan(cluster, ManageAddOns(lacking, files, "")).inject:
        perform(cluster, action)


def survey(cluster: Cluster) -> Mapping[str, list[dict[str, Any]]]:
    """Return the objects that the manager takes over, by file.

    If an object was deleted from the cluster, the result has the copy in the manager's directory.

    Raises:
        KubedrillError: the API does not answer, or an object is missing in both places.
    """
    found: dict[str, list[dict[str, Any]]] = {}
    for file, wanted in manifests.ADOPTED.items():
        kept = _kept(cluster, file)
        found[file] = [_object(cluster, kind, name) or _of(kept, kind, name) for kind, name in wanted]
    return found


def ask(cluster: Cluster, *arguments: str, check: bool = True) -> Result:
    """Run kubectl on the first control plane on which it works.

    Raises:
        CommandFailed: with `check`, kubectl failed on all control planes. Without it, kubectl did not end.
    """
    command = Command(ANY_CONTROL_PLANE, ("kubectl", "--request-timeout=20s", *arguments))
    return on_a_control_plane(cluster, command, check=check)


def _control_planes(cluster: Cluster) -> list[Node]:
    return [node for node in cluster.nodes if node.role == "control-plane"]


def _plan(cluster: Cluster, done: ManageAddOns) -> Plan:
    return done.plans(cluster, "")[0]


def _object(cluster: Cluster, kind: str, name: str) -> dict[str, Any] | None:
    text = ask(cluster, "get", kind, name, "--namespace", "kube-system", "--ignore-not-found", "-o", "json").stdout
    item: dict[str, Any] | None = json.loads(text) if text.strip() else None
    return item


def _kept(cluster: Cluster, file: str) -> list[dict[str, Any]]:
    """Return the objects in a file of the manager's directory, or none if there is no manager."""
    node = _control_planes(cluster)[0]
    try:
        text = node.run(["cat", f"{manifests.DIRECTORY}/{file}"], check=False, show=False)
    except NotFound:
        return []
    return [item for item in yaml.safe_load_all(text.stdout) if item] if text.status == 0 else []


def _of(kept: list[dict[str, Any]], kind: str, name: str) -> dict[str, Any]:
    for item in kept:
        if item["kind"].lower() == kind and item["metadata"]["name"] == name:
            return item
    raise KubedrillError(
        f"there is no {kind} {name}, which kubeadm creates",
        todo=[
            f"on the first control plane: kubeadm init phase addon all --config {INIT_CONFIG}",
            "or run: invoke heal",
        ],
    )
