"""Protect a metrics-server that the user has installed from the `addons` command.

Installing or removing the add-on manager would replace or delete objects of the same names.
"""

from __future__ import annotations

from kubedrill.cluster.nodes.metadata import has_file
from kubedrill.cluster.nodes.nodes import filter_by_role
from kubedrill.cluster.operate.add_ons import addon_manager, metrics_server
from kubedrill.cluster.operate.add_ons import addon_manifests as manifests
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.system.errors import KubedrillError


def require_no_other_metrics_server(cluster: Cluster, *, removing: bool) -> None:
    """Raise if the cluster has a metrics-server that does not belong to the add-on manager.

    Args:
        removing: whether the command is to remove the manager. This only changes the advice.
    """
    control_planes = filter_by_role(cluster.nodes, "control-plane")
    # If the manager is installed, the metrics-server is its own.
    if any(has_file(node, manifests.DIRECTORY) for node in control_planes):
        return
    names = (f"deployment/{metrics_server.NAME}", f"apiservice/{metrics_server.API_SERVICE}")
    flags = ("--namespace", "kube-system", "--ignore-not-found", "-o", "name")
    existing_objects = addon_manager.run_kubectl(cluster, "get", *names, *flags).stdout.split()
    if not existing_objects:
        return
    if removing:
        advice = "there is no add-on manager to remove"
    else:
        advice = (
            "to use the add-on manager, uninstall that metrics-server first, "
            "with the tool that installed it"
        )
    raise KubedrillError(
        f"{cluster.spec.name} has a metrics-server that `kubedrill addons` did not install; "
        "nothing was changed",
        evidence=existing_objects,
        todo=[advice],
    )
