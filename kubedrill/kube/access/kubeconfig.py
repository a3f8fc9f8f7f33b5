"""Add and remove kubedrill's entries in the user's kubeconfig.

kubedrill adds a cluster, a user and a context, all called `kubedrill-NAME`. The context stores its
"history", the contexts that were current before it, so that deleting the cluster can switch back.
"""

from __future__ import annotations

import base64
import functools
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import yaml
from yaml.nodes import MappingNode, Node

from kubedrill.errors import BrokenKubeconfig, KubedrillError
from kubedrill.kube.access import kubeconfig_files, kubeconfig_yaml
from kubedrill.terminal.hints import name_flag

PREFIX = "kubedrill-"
# Name of the kubeconfig extension in which a context stores its history, the newest context first.
# kubectl keeps extensions when it writes the file.
_EXTENSION = "kubedrill"


def path() -> Path:
    """Return the file that kubectl would write a new entry into."""
    return kubeconfig_files.find_default_path()


def merge(
    existing: str,
    cluster: str,
    admin: str,
    server: str,
    current: str | None = None,
    proxy: str = "",
) -> str:
    """Add the cluster, user and context `kubedrill-CLUSTER`, and make that context current.

    Return the new text of the kubeconfig. The context stores its history, which `remove_entries`
    uses. If the context exists already, it keeps the namespace that the user may have set.

    Args:
        existing: the text of the user's kubeconfig; '' to start a new one.
        cluster: the name of the cluster, without the prefix.
        admin: the text of the admin.conf that kubeadm wrote.
        server: the URL of the API as seen from this machine. It replaces the URL in `admin`.
        current: None to make the new context current. Otherwise `current-context` is left alone,
            and the value names the user's current context, for the history. Pass it if the user's
            context must stay current, or if another file of $KUBECONFIG sets it.
        proxy: URL of the HTTP proxy through which this machine reaches the API; '' for none.

    Raises:
        BrokenKubeconfig: `existing` is no kubeconfig.
        KubedrillError: `admin` is no kubeconfig, or its current context is incomplete.
    """
    root = kubeconfig_yaml.parse(existing)
    name = PREFIX + cluster
    makes_context_current = current is None
    current_before = _read_current_context(root) if current is None else current
    history = _extend_history(root, name, current_before)
    namespace = _read_text(find_entry(root, "contexts", name), "namespace") or ""
    new_entries = _create_entries(admin, cluster, server, proxy, history, namespace)
    for key, new_entry in new_entries.items():
        _replace_entry(root, key, name, new_entry)
    if makes_context_current:
        _set_text(root, "current-context", name)
    return kubeconfig_yaml.write(root)


def remove_entries(existing: str, cluster: str, current: str | None = None) -> str:
    """Return the text of a kubeconfig without the entries that `merge` added for a cluster.

    If there are no such entries, the text stays exactly the same.

    If the removed context is current, the newest context of its history that still exists becomes
    current. If the user has switched to another context, that context stays current.

    Args:
        current: the context to switch to, overriding the history; '' for none. Callers pass it if
            $KUBECONFIG lists several files.

    Raises:
        BrokenKubeconfig: `existing` is no kubeconfig.
    """
    root = kubeconfig_yaml.parse(existing)
    name = PREFIX + cluster
    has_changed = False
    if _read_current_context(root) == name:
        has_changed = True
        next_context = _find_previous_context([root], name) if current is None else current
        _set_text(root, "current-context", next_context)
    for key in kubeconfig_yaml.LISTS:
        items = kubeconfig_yaml.items(root, key)
        other_items = [item for item in items if kubeconfig_yaml.name_of(item) != name]
        if len(other_items) != len(items):
            has_changed = True
            kubeconfig_yaml.put(root, key, kubeconfig_yaml.sequence(other_items))
    return kubeconfig_yaml.write(root) if has_changed else existing


@functools.lru_cache(maxsize=16)  # every new client of the API calls this function
def create_standalone(cluster: str, admin: str, server: str, proxy: str = "") -> str:
    """Return a kubeconfig with this cluster alone. Arguments and errors are those of `merge`."""
    return merge("", cluster, admin, server, proxy=proxy)


def read_ca_certificate(cluster: str, text: str) -> str:
    """Return the CA certificate (PEM) of the only cluster in a kubeconfig."""
    try:
        clusters = kubeconfig_yaml.items(kubeconfig_yaml.parse(text), "clusters")
        content = kubeconfig_yaml.get(clusters[0], "cluster") if clusters else None
        data = _read_text(content, "certificate-authority-data")
        certificate = base64.b64decode(data or "", validate=True).decode()
    except (BrokenKubeconfig, ValueError) as error:
        raise _bad_admin_conf_error(cluster, str(error)) from None
    if not certificate:
        raise _bad_admin_conf_error(cluster, "it contains no CA")
    return certificate


def merge_into(
    path: Path, cluster: str, admin: str, server: str, current: str | None = None, proxy: str = ""
) -> None:
    """Add a cluster to a kubeconfig file. A missing file is created. The mode becomes 0600.

    The errors are those of `merge` and of `kubeconfig_files.rewrite`.
    """
    kubeconfig_files.rewrite(path, lambda text: merge(text, cluster, admin, server, current, proxy))


def remove_from(path: Path, cluster: str, current: str | None = None) -> bool:
    """Remove a cluster from a kubeconfig file. Return whether the file had any of its entries.

    The errors are those of `kubeconfig_files.rewrite`.
    """
    root = kubeconfig_files.load(path)
    has_entries = cluster in _list_our_clusters(root)
    if not has_entries and _read_current_context(root) != PREFIX + cluster:
        return False  # a file that need not change may be read-only or locked
    kubeconfig_files.rewrite(path, lambda text: remove_entries(text, cluster, current))
    return True


def require_writable(path: Path) -> None:
    """Raise the errors of `merge_into` if a kubeconfig cannot be changed. Nothing is written."""

    def check(text: str) -> None:
        kubeconfig_yaml.parse(text)  # raises if the text is no kubeconfig

    kubeconfig_files.rewrite(path, check)


def set_current_context(path: Path, cluster: str) -> None:
    """Set a file's `current-context` to a cluster's context, which another file may define.

    The errors are those of `merge_into`.
    """

    def change(text: str) -> str:
        root = kubeconfig_yaml.parse(text)
        _set_text(root, "current-context", PREFIX + cluster)
        return kubeconfig_yaml.write(root)

    kubeconfig_files.rewrite(path, change)


def list_clusters(path: Path) -> list[str]:
    """Return the names, without the prefix, of kubedrill's clusters that have an entry in a file.

    Raises:
        BrokenKubeconfig: the file is no kubeconfig.
    """
    return _list_our_clusters(kubeconfig_files.load(path))


def read_server_url(path: Path, cluster: str) -> str:
    """Return the URL of the API in a file's entry `kubedrill-CLUSTER`; '' if the file has none.

    Raises:
        BrokenKubeconfig: the file is no kubeconfig.
    """
    root = kubeconfig_files.load(path)
    return _read_text(find_entry(root, "clusters", PREFIX + cluster), "server") or ""


def current_context(paths: Sequence[Path]) -> str:
    """Return the current context of the first file that names one; '' if none does.

    Raises:
        BrokenKubeconfig: a file is no kubeconfig.
    """
    for path in paths:
        context = _read_current_context(kubeconfig_files.load(path))
        if context:
            return context
    return ""


def find_previous_context(paths: Sequence[Path], cluster: str) -> str:
    """Return the context that was current before a cluster's context; '' if it no longer exists.

    Raises:
        BrokenKubeconfig: a file is no kubeconfig.
    """
    return _find_previous_context([kubeconfig_files.load(path) for path in paths], PREFIX + cluster)


def find_entry(root: MappingNode, key: str, name: str | None) -> MappingNode | None:
    """Return the content of an entry, such as a cluster's server and CA; None if it is missing.

    Args:
        key: the list to search: 'clusters', 'contexts' or 'users'.
    """
    for item in kubeconfig_yaml.items(root, key):
        content = kubeconfig_yaml.get(item, kubeconfig_yaml.LISTS[key])
        if kubeconfig_yaml.name_of(item) == name and isinstance(content, MappingNode):
            return content
    return None


def _read_text(node: Node | None, key: str) -> str | None:
    return kubeconfig_yaml.scalar(kubeconfig_yaml.get(node, key))


def _set_text(node: MappingNode, key: str, value: str) -> None:
    kubeconfig_yaml.put(node, key, kubeconfig_yaml.text(value))


def _replace_entry(root: MappingNode, key: str, name: str, new_entry: Node) -> None:
    """Replace the entries called `name` in the list `key` by one new entry, or append it."""
    names = _list_names(root, key)
    position = names.index(name) if name in names else len(names)
    old_items = kubeconfig_yaml.items(root, key)
    items = [item for item in old_items if kubeconfig_yaml.name_of(item) != name]
    items.insert(position, new_entry)
    kubeconfig_yaml.put(root, key, kubeconfig_yaml.sequence(items))


def _list_our_clusters(root: MappingNode) -> list[str]:
    names = []
    for key in kubeconfig_yaml.LISTS:
        names += _list_names(root, key)
    clusters = [name.removeprefix(PREFIX) for name in names if name.startswith(PREFIX)]
    return list(dict.fromkeys(clusters))


def _list_names(root: MappingNode, key: str) -> list[str]:
    return [kubeconfig_yaml.name_of(item) or "" for item in kubeconfig_yaml.items(root, key)]


def _read_current_context(root: MappingNode) -> str:
    return _read_text(root, "current-context") or ""


def _find_previous_context(roots: Sequence[MappingNode], name: str) -> str:
    """Return the newest context in a context's history that still exists; '' if none does."""
    existing_contexts: set[str] = set()
    for root in roots:
        existing_contexts.update(_list_names(root, "contexts"))
    for root in roots:
        for context in _read_history(root, name):
            if context != name and context in existing_contexts:
                return context
    return ""


def _extend_history(root: MappingNode, name: str, current: str) -> list[str]:
    """Return the history to store in the context `name`, the newest context first.

    The history of the `current` context is included, because `current` may belong to a cluster that
    is deleted before this one.
    """
    existing_contexts = _list_names(root, "contexts")
    candidates = [current, *_read_history(root, current), *_read_history(root, name)]
    history = []
    for context in dict.fromkeys(candidates):
        was_removed = context.startswith(PREFIX) and context not in existing_contexts
        if context not in ("", name) and not was_removed:
            history.append(context)
    return history


def _read_history(root: MappingNode, name: str) -> list[str]:
    """Return the contexts that were current before a context, the newest first."""
    for item in kubeconfig_yaml.items(find_entry(root, "contexts", name), "extensions"):
        if kubeconfig_yaml.name_of(item) == _EXTENSION:
            extension = kubeconfig_yaml.get(item, "extension")
            previous = kubeconfig_yaml.items(extension, "previous")
            return [kubeconfig_yaml.scalar(context) or "" for context in previous]
    return []


def _create_entries(
    admin: str, cluster_name: str, server: str, proxy: str, history: Sequence[str], namespace: str
) -> dict[str, Node]:
    """Turn an admin.conf into one new entry each for 'clusters', 'contexts' and 'users'."""
    name = PREFIX + cluster_name
    cluster, user = _read_cluster_and_user(admin, cluster_name)
    _set_text(cluster, "server", server)
    # Verify the server as "kubernetes": kubeadm puts this name into every API server certificate,
    # whereas 127.0.0.1 is only there if it was configured.
    _set_text(cluster, "tls-server-name", "kubernetes")
    if proxy:
        _set_text(cluster, "proxy-url", proxy)
    context = _create_context(name, history, namespace)
    return {
        "clusters": kubeconfig_yaml.mapping(cluster=cluster, name=kubeconfig_yaml.text(name)),
        "contexts": kubeconfig_yaml.mapping(context=context, name=kubeconfig_yaml.text(name)),
        "users": kubeconfig_yaml.mapping(name=kubeconfig_yaml.text(name), user=user),
    }


def _read_cluster_and_user(admin: str, cluster_name: str) -> tuple[MappingNode, MappingNode]:
    """Return the cluster and the user of an admin.conf's current context."""
    try:
        root = kubeconfig_yaml.parse(admin)
    except BrokenKubeconfig as error:
        raise _bad_admin_conf_error(cluster_name, error.evidence[0]) from None
    current = _read_text(root, "current-context")
    context = find_entry(root, "contexts", current)
    cluster = find_entry(root, "clusters", _read_text(context, "cluster"))
    user = find_entry(root, "users", _read_text(context, "user"))
    if cluster is None or user is None:
        why = f"the cluster or the user of its current context '{current}' is missing"
        raise _bad_admin_conf_error(cluster_name, why)
    return cluster, user


def _create_context(name: str, history: Sequence[str], namespace: str) -> MappingNode:
    context = kubeconfig_yaml.mapping(
        cluster=kubeconfig_yaml.text(name), user=kubeconfig_yaml.text(name)
    )
    if namespace:
        _set_text(context, "namespace", namespace)
    if history:
        previous = kubeconfig_yaml.sequence([kubeconfig_yaml.text(earlier) for earlier in history])
        extension = kubeconfig_yaml.mapping(
            extension=kubeconfig_yaml.mapping(previous=previous),
            name=kubeconfig_yaml.text(_EXTENSION),
        )
        kubeconfig_yaml.put(context, "extensions", kubeconfig_yaml.sequence([extension]))
    return context


def _bad_admin_conf_error(name: str, why: str) -> KubedrillError:
    return KubedrillError(
        f"the admin.conf for {name} cannot be used",
        evidence=[why],
        todo=[
            "see the file: kubedrill exec control-plane-1 'cat /etc/kubernetes/admin.conf'"
            f"{name_flag(name)}"
        ],
    )


def build_new_user_command(user: str, *, group: str = "", kubectl: str = "kubectl") -> str:
    """Return a shell command that prints a new kubeconfig for `user`, signed by the cluster's CA.

    Run the command on a control plane node. It passes the cluster's configuration to kubeadm, so
    that the kubeconfig points at the cluster's API endpoint. With several control planes this is
    the load balancer, which survives the failure of one API server. Without the configuration, the
    kubeconfig would point at this node alone.
    """
    group_flag = f" --org={group}" if group else ""
    return (
        f"settings=$({kubectl} --namespace kube-system get configmap kubeadm-config "
        "--output 'jsonpath={.data.ClusterConfiguration}') && "
        "printf '%s\\n' \"$settings\" | kubeadm kubeconfig user --config=/dev/stdin "
        f"--client-name={user}{group_flag}"
    )


def pem_of(kubeconfig: str) -> str:
    """Return a kubeconfig's client certificate and then its key, as a kubelet stores them."""
    user: dict[str, Any] = yaml.safe_load(kubeconfig)["users"][0]["user"]
    return "".join(
        base64.b64decode(user[key]).decode()
        for key in ("client-certificate-data", "client-key-data")
    )
