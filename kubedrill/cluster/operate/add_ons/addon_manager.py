"""Keep an installed add-on manager working while its cluster grows, restarts or is upgraded.

In a cluster without a manager, pausing, resuming, renewing and copying do nothing.
"""

import json
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from kubedrill.cluster.kube.access import kubeconfig
from kubedrill.cluster.kube.network import to_yaml
from kubedrill.cluster.kubeadm.kubeadm_config import INIT_CONFIG
from kubedrill.cluster.nodes.base import File, Node
from kubedrill.cluster.nodes.control_planes import run_on_any, running_control_planes
from kubedrill.cluster.nodes.metadata import has_file
from kubedrill.cluster.nodes.nodes import filter_by_role
from kubedrill.cluster.operate.add_ons import addon_manifests as manifests
from kubedrill.cluster.operate.add_ons import metrics_server
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.cluster.operate.container_images import spare_images
from kubedrill.system import dry_run, generated_yaml
from kubedrill.system.errors import KubedrillError, NotFound
from kubedrill.system.shell import Result
from kubedrill.system.wait import until

Say = Callable[[str], None]
# Kubernetes objects, by the name of their file in the manager's directory.
ObjectsByFile = Mapping[str, list[dict[str, Any]]]

KUBECTL = "kubectl --request-timeout=20s"
# Path of the manager's static pod manifest during a pause. The manager and the kubelet ignore names
# that start with a dot.
PAUSED = f"{manifests.DIRECTORY}/.{manifests.NAME}.yaml"
_PRINT_KUBECONFIG = kubeconfig.build_new_user_command(
    manifests.USER, group=manifests.GROUP, kubectl=KUBECTL
)
# Shell script that creates the manager's kubeconfig on a control plane that lacks it.
CREDENTIALS = (
    f"test -e {manifests.KUBECONFIG} || {{ umask 077; "
    f"{_PRINT_KUBECONFIG} >{manifests.KUBECONFIG}.new && "
    f"mv {manifests.KUBECONFIG}.new {manifests.KUBECONFIG}; }}"
)
# Seconds for one command in a node.
_TIMEOUT = 60


def bring_image(cluster: Cluster, say: Say) -> None:
    """Load the image of metrics-server into the nodes that lack it. A new cluster lacks it."""
    spare_images.load_into_nodes(cluster, spare_images.METRICS_SERVER, say)


def pause(cluster: Cluster) -> None:
    """Stop the manager on all control planes, so that it does not revert changes to add-ons."""
    for node in _control_planes(cluster):
        if has_file(node, manifests.STATIC_POD):
            node.run(["mv", "-f", manifests.STATIC_POD, PAUSED])
        if has_file(node, PAUSED):
            until(
                partial(node.run, ["pgrep", "-x", manifests.NAME], check=False, show=False),
                # pgrep exits with 1 if no process has that name.
                lambda result: (result.status == 1, result.output.strip()),
                within=60,
                every=0.5,
                what=f"the shutdown of the add-on manager on {node.name}",
            )


def resume(cluster: Cluster, say: Say) -> None:
    """Start the managers that `pause` stopped.

    First rewrite their manifests from the cluster's current objects. Otherwise the managers would
    revert the changes that were made during the pause.
    """
    paused = [node for node in _control_planes(cluster) if has_file(node, PAUSED)]
    if not paused:
        return
    bring_image(cluster, say)
    texts = render_files(survey(cluster))
    for node in paused:
        # Do not bring back files that the user has removed from the directory.
        existing_files = _list_files(node)
        names = [name for name in texts if name in existing_files]
        node.write([File(f"{manifests.DIRECTORY}/{name}", texts[name], 0o600) for name in names])
    for node in paused:
        node.run(["mv", "-f", PAUSED, manifests.STATIC_POD])
    nodes = ", ".join(node.name for node in paused)
    say(f"restarted the add-on manager on {nodes}, with the current add-ons")


def renew(cluster: Cluster, say: Say) -> None:
    """Replace a manager's kubeconfig if its certificate has expired or the API address changed."""
    outdated = [node for node in _nodes_with_manager(cluster) if not _has_valid_credentials(node)]
    if not outdated:
        return
    dry_run.stop_before_change("give the add-on manager new credentials")
    pause(cluster)
    for node in outdated:
        node.run(["sh", "-c", f"rm -f {manifests.KUBECONFIG}; {CREDENTIALS}"])
    resume(cluster, say)


def copy_to_new_nodes(cluster: Cluster, say: Say = lambda _: None) -> None:
    """Copy the manager to control planes that lack it, and metrics-server's image to all nodes.

    Every control plane needs a manager, because only the manager beside the leading
    kube-controller-manager is active, and any control plane may become the leader.
    """
    managed = _nodes_with_manager(cluster)
    if not managed:
        return
    bring_image(cluster, say)
    for node in _control_planes(cluster):
        if node not in managed:
            _copy_manager(cluster, source=managed[0], target=node)


def survey(cluster: Cluster) -> ObjectsByFile:
    """Read the CoreDNS and kube-proxy objects that the manager maintains, grouped by file name.

    If an object was deleted from the cluster, use its copy in the manager's directory instead.
    """
    objects: dict[str, list[dict[str, Any]]] = {}
    for file, adopted in manifests.ADOPTED.items():
        copies = _read_copies(cluster, file)
        objects[file] = []
        for kind, name in adopted:
            objects[file].append(_get_object(cluster, kind, name) or _find_copy(copies, kind, name))
    return objects


def render_files(objects: ObjectsByFile) -> dict[str, str]:
    """Return {file name: YAML text} for the manager's directory: `objects` and metrics-server."""
    texts = {name: manifests.manifest(items) for name, items in objects.items()}
    texts[metrics_server.FILE] = manifests.manifest(metrics_server.objects())
    return texts


def script_to_write(path: str) -> str:
    """Return a shell script that atomically writes its standard input to `path`.

    The temporary file's name starts with a dot, so that the manager and the kubelet ignore it.
    """
    directory, _, name = path.rpartition("/")
    hidden = f"{directory}/.{name}"
    return f"umask 077; mkdir -p {directory}; cat >{hidden} && mv {hidden} {path}"


def run_kubectl(cluster: Cluster, *arguments: str, check: bool = True) -> Result:
    """Run kubectl with these arguments, trying each running control plane until it succeeds.

    Raises:
        CommandFailed: with `check`, kubectl failed on all control planes. Without `check`, kubectl
            timed out.
    """
    command = [*KUBECTL.split(), *arguments]
    return run_on_any(running_control_planes(cluster), command, timeout=_TIMEOUT, check=check)


def _control_planes(cluster: Cluster) -> list[Node]:
    return filter_by_role(cluster.nodes, "control-plane")


def _nodes_with_manager(cluster: Cluster) -> list[Node]:
    return [node for node in _control_planes(cluster) if has_file(node, manifests.STATIC_POD)]


def _list_files(node: Node) -> list[str]:
    return node.run(["ls", manifests.DIRECTORY]).stdout.split()


def _has_valid_credentials(node: Node) -> bool:
    """Return whether the manager's kubeconfig is unexpired and names admin.conf's API server."""
    print_certificate = (
        f"sed -n 's/^ *client-certificate-data: //p' {manifests.KUBECONFIG} | base64 -d"
    )
    print_server = "sed -n 's/^ *server: //p'"
    script = (
        f"{print_certificate} | openssl x509 -noout -checkend 0 && "
        f'[ "$({print_server} {manifests.KUBECONFIG})" = '
        f'"$({print_server} /etc/kubernetes/admin.conf)" ]'
    )
    return node.run(["sh", "-c", script], check=False, show=False).status == 0


def _copy_manager(cluster: Cluster, source: Node, target: Node) -> None:
    """Copy the manager from one control plane to another.

    Write the static pod's manifest last, because its presence marks the copy as complete.
    """
    timeout = cluster.limit(_TIMEOUT)

    def write(path: str, text: str) -> None:
        target.run(["sh", "-c", script_to_write(path)], stdin=text or None, timeout=timeout)

    for name in _list_files(source):
        path = f"{manifests.DIRECTORY}/{name}"
        write(path, source.run(["cat", path], show=False).stdout)
    target.run(["sh", "-c", CREDENTIALS], timeout=timeout)
    apply = ["sh", "-c", f"{KUBECTL} apply -f -"]
    binding = to_yaml([manifests.binding()])
    run_on_any(running_control_planes(cluster), apply, stdin=binding, timeout=timeout)
    write(manifests.STATIC_POD, manifests.static_pod())


def _get_object(cluster: Cluster, kind: str, name: str) -> dict[str, Any] | None:
    flags = ("--namespace", "kube-system", "--ignore-not-found", "-o", "json")
    text = run_kubectl(cluster, "get", kind, name, *flags).stdout
    item: dict[str, Any] | None = json.loads(text) if text.strip() else None
    return item


def _read_copies(cluster: Cluster, file: str) -> list[dict[str, Any]]:
    """Return the objects in a file of the manager's directory, or none if there is no manager."""
    node = _control_planes(cluster)[0]
    try:
        result = node.run(["cat", f"{manifests.DIRECTORY}/{file}"], check=False, show=False)
    except NotFound:
        return []
    if result.status != 0:
        return []
    return [item for item in generated_yaml.load_all(result.stdout) if item]


def _find_copy(copies: list[dict[str, Any]], kind: str, name: str) -> dict[str, Any]:
    for item in copies:
        if item["kind"].lower() == kind and item["metadata"]["name"] == name:
            return item
    raise KubedrillError(
        f"there is no {kind} {name}, which kubeadm creates",
        todo=[
            f"on the first control plane: kubeadm init phase addon all --config {INIT_CONFIG}",
            "or run: kubedrill heal",
        ],
    )
