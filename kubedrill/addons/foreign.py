"""Keep `invoke addons` away from a metrics-server that the user has installed."""

from __future__ import annotations

from kubedrill.clusters.add_ons import addon_manager, metrics_server
from kubedrill.clusters.add_ons import addon_manifests as manifests
from kubedrill.clusters.cluster import Cluster
from kubedrill.errors import KubedrillError
from kubedrill.providers.metadata import has_file
from kubedrill.providers.nodes import of_role


def require_no_other_metrics_server(cluster: Cluster, *, removing: bool) -> None:
    """Raise if a cluster without an add-on manager has objects with the names of the manager's
    metrics-server.

    Raises:
        KubedrillError: the manager would replace or delete them.
    """
    if any(has_file(node, manifests.DIRECTORY) for node in of_role(cluster.nodes, "control-plane")):
        return
    names = (f"deployment/{metrics_server.NAME}", f"apiservice/{metrics_server.API_SERVICE}")
    found = addon_manager.ask(
        cluster, "get", *names, "--namespace", "kube-system", "--ignore-not-found", "-o", "name"
    )
    if there := found.stdout.split():
        raise KubedrillError(
            f"{cluster.spec.name} has a metrics-server that `invoke addons` did not install; "
            "nothing was changed",
            evidence=there,
            todo=[
                "there is no add-on manager to remove"
                if removing
                else (
                    "to use the add-on manager, uninstall that metrics-server first, "
                    "with the tool that installed it"
                )
            ],
        )
