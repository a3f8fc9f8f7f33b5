"""Add clusters to the user's kubeconfig, and remove them from it.

$KUBECONFIG may list several files. As with kubectl, an entry is changed in the file that has it. A
new entry and the current context go to the default file.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

from kubedrill.errors import KubedrillError
from kubedrill.kube.access import kubeconfig, kubeconfig_files

if TYPE_CHECKING:
    from kubedrill.clusters.cluster import Cluster


def publisher(
    cluster: Cluster, merge: bool, unwritten: list[KubedrillError]
) -> Callable[[str], str]:
    """Return a function that turns admin.conf into a kubeconfig for this machine.

    If `merge` is set, that function also adds the cluster to the user's kubeconfig. If the file
    cannot be changed, it adds the error to `unwritten` instead of raising.
    """

    def publish(admin_conf: str) -> str:
        if merge:
            try:
                add(cluster.spec.name, admin_conf, cluster.server, cluster.proxy)
            except KubedrillError as error:  # no reason to give up the cluster
                unwritten.append(error)
        return kubeconfig.standalone(cluster.spec.name, admin_conf, cluster.server, cluster.proxy)

    return publish


def not_updated(name: str, error: KubedrillError) -> KubedrillError:
    """Return the error that says how to update the user's kubeconfig later.

    The cluster itself works.
    """
    return KubedrillError(
        f"{name} is up, but your kubeconfig could not be updated: {error.what}",
        evidence=error.evidence,
        todo=[*error.todo, f"then: invoke kubeconfig --merge --name {name}"],
    )


def require_writable(name: str) -> None:
    """Raise if a cluster could not be added to the user's kubeconfig.

    Call this before work that would be in vain.
    """
    for path in dict.fromkeys([_find_file_with(name) or kubeconfig.path(), kubeconfig.path()]):
        kubeconfig.require_writable(path)


def add(name: str, admin: str, server: str, proxy: str = "") -> Path:
    """Add a cluster to the user's kubeconfig, or update its entry. Make its context current.

    Args:
        admin: the text of admin.conf.
    """
    default = kubeconfig.path()
    path = _find_file_with(name) or default
    if path == default:
        kubeconfig.merge_into(path, name, admin, server, proxy=proxy)
    else:
        current = kubeconfig.current_context(kubeconfig_files.listed())
        kubeconfig.merge_into(path, name, admin, server, current, proxy)
        kubeconfig.use(default, name)
    return path


def republish(cluster: Cluster, *, renewed: bool = False) -> None:
    """Update the API's address in the user's kubeconfig, if it has this cluster.

    The current context stays.

    The address changes when a load balancer is added or removed. The old address is read from the
    file, because a process that continues an interrupted task no longer knows it.

    Args:
        renewed: whether the file needs the administrator's new certificate, even if the address is
            the same.
    """
    name = cluster.spec.name
    path = _find_file_with(name)
    if path is None:
        return
    if renewed or kubeconfig.server(path, name) not in ("", cluster.server):
        current = kubeconfig.current_context(kubeconfig_files.listed())
        admin_conf = cluster.admin_conf()
        kubeconfig.merge_into(path, name, admin_conf, cluster.server, current, cluster.proxy)


def remove(name: str) -> bool:
    """Remove a cluster from the user's kubeconfig.

    The context that was current before the cluster's becomes current.

    Returns:
        Whether the kubeconfig had the cluster.
    """
    paths = kubeconfig_files.listed()
    previous_context = kubeconfig.context_before(paths, name)
    were_removed = [kubeconfig.remove_from(path, name, previous_context) for path in paths]
    return any(were_removed)


def published() -> list[str]:
    """Return the names of the clusters that the user's kubeconfig has."""
    names: list[str] = []
    for path in kubeconfig_files.listed():
        names += kubeconfig.entries(path)
    return list(dict.fromkeys(names))


def _find_file_with(name: str) -> Path | None:
    """Return the first of the user's kubeconfigs that has an entry of a cluster."""
    for path in kubeconfig_files.listed():
        if name in kubeconfig.entries(path):
            return path
    return None
