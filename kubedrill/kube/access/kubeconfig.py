"""Add and remove kubedrill's entries in the user's kubeconfig."""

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

PREFIX = "kubedrill-"
# Name of the extension of a context that lists the contexts that were current before it, the newest
# first. kubectl keeps extensions when it writes the file.
_EXTENSION = "kubedrill"


def path() -> Path:
    """Return the file that kubectl would write a new entry into."""
    return kubeconfig_files.default()


def merge(
    existing: str,
    cluster: str,
    admin: str,
    server: str,
    current: str | None = None,
    proxy: str = "",
) -> str:
    """Add the cluster, user and context `kubedrill-CLUSTER` to a kubeconfig,
    and make the context the current one.

    The context remembers which ones were current before it, for `without`. If it exists, it keeps
    its namespace, which users set with `kubectl config set-context`.

    Args:
        cluster: the name of the cluster, without the prefix.
        admin: the text of the admin.conf that kubeadm wrote.
        server: the URL of the API as seen from this machine. It replaces the URL in `admin`.
        current: the user's current context if it is to stay, or if another file names it. None: it
            is the one of this text, and changes.
        proxy: URL of the HTTP proxy through which this machine reaches the API; '' for none.

    Raises:
        BrokenKubeconfig: `existing` is no kubeconfig.
        KubedrillError: `admin` is no kubeconfig, or its current context is incomplete.
    """
    root = kubeconfig_yaml.parse(existing)
    name = PREFIX + cluster
    earlier = _earlier(root, name, _current(root) if current is None else current)
    namespace = (
        kubeconfig_yaml.scalar(kubeconfig_yaml.get(entry(root, "contexts", name), "namespace"))
        or ""
    )
    for key, new in _entries_from(admin, cluster, server, proxy, earlier, namespace).items():
        before = kubeconfig_yaml.items(root, key)
        first = next(
            (index for index, item in enumerate(before) if kubeconfig_yaml.name_of(item) == name),
            len(before),
        )
        after = [item for item in before[first:] if kubeconfig_yaml.name_of(item) != name]
        kubeconfig_yaml.put(root, key, kubeconfig_yaml.sequence([*before[:first], new, *after]))
    if current is None:
        kubeconfig_yaml.put(root, "current-context", kubeconfig_yaml.text(name))
    return kubeconfig_yaml.write(root)


def without(existing: str, cluster: str, current: str | None = None) -> str:
    """Remove the entries that `merge` added to a kubeconfig.

    Without such entries, the text stays exactly the same.

    If the removed context is the current one, the one that was current before it becomes current
    again, if it still exists. Another choice of the user is kept.

    Args:
        current: the context that becomes current instead, if other files decide that; '' for none.

    Raises:
        BrokenKubeconfig: `existing` is no kubeconfig.
    """
    root = kubeconfig_yaml.parse(existing)
    name = PREFIX + cluster
    found = False
    if _current(root) == name:
        found = True
        back = _context_before([root], name) if current is None else current
        kubeconfig_yaml.put(root, "current-context", kubeconfig_yaml.text(back))
    for key in kubeconfig_yaml.LISTS:
        items = kubeconfig_yaml.items(root, key)
        kept = [item for item in items if kubeconfig_yaml.name_of(item) != name]
        if len(kept) != len(items):
            found = True
            kubeconfig_yaml.put(root, key, kubeconfig_yaml.sequence(kept))
    return kubeconfig_yaml.write(root) if found else existing


@functools.lru_cache(maxsize=16)  # each client of the API begins with it
def standalone(cluster: str, admin: str, server: str, proxy: str = "") -> str:
    """Return a kubeconfig with this cluster alone. Arguments and errors are those of `merge`."""
    return merge("", cluster, admin, server, proxy=proxy)


def authority(cluster: str, text: str) -> str:
    """Return the CA certificate (PEM) of the only cluster in a kubeconfig."""
    try:
        first = next(iter(kubeconfig_yaml.items(kubeconfig_yaml.parse(text), "clusters")), None)
        data = kubeconfig_yaml.scalar(
            kubeconfig_yaml.get(kubeconfig_yaml.get(first, "cluster"), "certificate-authority-data")
        )
        certificate = base64.b64decode(data or "", validate=True).decode()
    except (BrokenKubeconfig, ValueError) as error:
        raise _bad_admin(cluster, str(error)) from None
    if not certificate:
        raise _bad_admin(cluster, "it contains no CA")
    return certificate


def merge_into(
    path: Path, cluster: str, admin: str, server: str, current: str | None = None, proxy: str = ""
) -> None:
    """Apply `merge` to a file. The file is created if it is missing, and its mode becomes 0600.

    Raises:
        BrokenKubeconfig: the file is no kubeconfig; it was left as it is.
        Busy: another program kept the file locked.
        KubedrillError: the file cannot be written, or `admin` is no kubeconfig.
    """
    kubeconfig_files.rewrite(path, lambda text: merge(text, cluster, admin, server, current, proxy))


def remove_from(path: Path, cluster: str, current: str | None = None) -> bool:
    """Apply `without` to a file, unless it has nothing of the cluster. Return whether it had.

    Raises:
        BrokenKubeconfig: the file is no kubeconfig; it was left as it is.
        Busy: another program kept the file locked.
        KubedrillError: the file cannot be written.
    """
    root = kubeconfig_files.load(path)
    if cluster not in _clusters(root) and _current(root) != PREFIX + cluster:
        return False  # a file that need not change may be read-only or locked
    kubeconfig_files.rewrite(path, lambda text: without(text, cluster, current))
    return True


def require_writable(path: Path) -> None:
    """Raise if a kubeconfig cannot be changed. The errors are those of `merge_into`."""

    def check(text: str) -> None:
        kubeconfig_yaml.parse(text)

    kubeconfig_files.rewrite(path, check)


def use(path: Path, cluster: str) -> None:
    """Make a cluster's context the current one in a file that may lack its entry.

    The errors are those of `merge_into`.
    """

    def change(text: str) -> str:
        root = kubeconfig_yaml.parse(text)
        kubeconfig_yaml.put(root, "current-context", kubeconfig_yaml.text(PREFIX + cluster))
        return kubeconfig_yaml.write(root)

    kubeconfig_files.rewrite(path, change)


def entries(path: Path) -> list[str]:
    """Return the names, without the prefix, of kubedrill's clusters that have an entry in a file.

    Raises:
        BrokenKubeconfig: the file is no kubeconfig.
    """
    return _clusters(kubeconfig_files.load(path))


def server(path: Path, cluster: str) -> str:
    """Return the URL of the API in a file's entry `kubedrill-CLUSTER`; '' if the file has none.

    Raises:
        BrokenKubeconfig: the file is no kubeconfig.
    """
    root = kubeconfig_files.load(path)
    return (
        kubeconfig_yaml.scalar(
            kubeconfig_yaml.get(entry(root, "clusters", PREFIX + cluster), "server")
        )
        or ""
    )


def current_context(paths: Sequence[Path]) -> str:
    """Return the current context of several files, of which the first one that names any wins;
    '' if none does.

    Raises:
        BrokenKubeconfig: a file is no kubeconfig.
    """
    return next(filter(None, (_current(kubeconfig_files.load(path)) for path in paths)), "")


def context_before(paths: Sequence[Path], cluster: str) -> str:
    """Return the context that was current before a cluster's own one,
    if one of several files still has it; else ''.

    Raises:
        BrokenKubeconfig: a file is no kubeconfig.
    """
    return _context_before([kubeconfig_files.load(path) for path in paths], PREFIX + cluster)


def entry(root: MappingNode, key: str, name: str | None) -> MappingNode | None:
    """Return the content of an entry, such as the server and CA of a cluster;
    None if there is no such entry.

    Args:
        key: the list with the entry, one of kubeconfig_yaml.LISTS.
    """
    for item in kubeconfig_yaml.items(root, key):
        found = kubeconfig_yaml.get(item, kubeconfig_yaml.LISTS[key])
        if kubeconfig_yaml.name_of(item) == name and isinstance(found, MappingNode):
            return found
    return None


def _clusters(root: MappingNode) -> list[str]:
    names = [name for key in kubeconfig_yaml.LISTS for name in _names(root, key)]
    return list(
        dict.fromkeys(name.removeprefix(PREFIX) for name in names if name.startswith(PREFIX))
    )


def _names(root: MappingNode, key: str) -> list[str]:
    return [kubeconfig_yaml.name_of(item) or "" for item in kubeconfig_yaml.items(root, key)]


def _current(root: MappingNode) -> str:
    return kubeconfig_yaml.scalar(kubeconfig_yaml.get(root, "current-context")) or ""


def _context_before(roots: Sequence[MappingNode], name: str) -> str:
    known = {context for root in roots for context in _names(root, "contexts")} - {name}
    return next(
        (context for root in roots for context in _remembered(root, name) if context in known), ""
    )


def _earlier(root: MappingNode, name: str, current: str) -> list[str]:
    """Return the contexts that a context has to remember, the newest first.

    The current one may be that of a cluster that is removed earlier, so those that it remembers
    follow.
    """
    known = _names(root, "contexts")
    found = dict.fromkeys([current, *_remembered(root, current), *_remembered(root, name)])
    return [
        entry
        for entry in found
        if entry not in ("", name) and (entry in known or not entry.startswith(PREFIX))
    ]


def _remembered(root: MappingNode, name: str) -> list[str]:
    """Return the contexts that a context remembers, the newest first."""
    for item in kubeconfig_yaml.items(entry(root, "contexts", name), "extensions"):
        if kubeconfig_yaml.name_of(item) == _EXTENSION:
            content = kubeconfig_yaml.get(item, "extension")
            return [
                kubeconfig_yaml.scalar(entry) or ""
                for entry in kubeconfig_yaml.items(content, "previous")
            ]
    return []


def _entries_from(
    admin: str, cluster_name: str, server: str, proxy: str, earlier: Sequence[str], namespace: str
) -> dict[str, Node]:
    """Return an admin.conf's cluster, context and user under a new name,
    by the keys of kubeconfig_yaml.LISTS.
    """
    name = PREFIX + cluster_name
    try:
        root = kubeconfig_yaml.parse(admin)
    except BrokenKubeconfig as error:
        raise _bad_admin(cluster_name, error.evidence[0]) from None
    current = kubeconfig_yaml.scalar(kubeconfig_yaml.get(root, "current-context"))
    context = entry(root, "contexts", current)
    cluster = entry(
        root, "clusters", kubeconfig_yaml.scalar(kubeconfig_yaml.get(context, "cluster"))
    )
    user = entry(root, "users", kubeconfig_yaml.scalar(kubeconfig_yaml.get(context, "user")))
    if cluster is None or user is None:
        why = f"the cluster or the user of its current context '{current}' is missing"
        raise _bad_admin(cluster_name, why)
    kubeconfig_yaml.put(cluster, "server", kubeconfig_yaml.text(server))
    # kubeadm certifies this name for every API server, but 127.0.0.1 only if its configuration says
    # so.
    kubeconfig_yaml.put(cluster, "tls-server-name", kubeconfig_yaml.text("kubernetes"))
    if proxy:
        kubeconfig_yaml.put(cluster, "proxy-url", kubeconfig_yaml.text(proxy))
    ours = kubeconfig_yaml.mapping(
        cluster=kubeconfig_yaml.text(name), user=kubeconfig_yaml.text(name)
    )
    if namespace:
        kubeconfig_yaml.put(ours, "namespace", kubeconfig_yaml.text(namespace))
    if earlier:
        previous = kubeconfig_yaml.sequence([kubeconfig_yaml.text(entry) for entry in earlier])
        extension = kubeconfig_yaml.mapping(
            extension=kubeconfig_yaml.mapping(previous=previous),
            name=kubeconfig_yaml.text(_EXTENSION),
        )
        kubeconfig_yaml.put(ours, "extensions", kubeconfig_yaml.sequence([extension]))
    return {
        "clusters": kubeconfig_yaml.mapping(cluster=cluster, name=kubeconfig_yaml.text(name)),
        "contexts": kubeconfig_yaml.mapping(context=ours, name=kubeconfig_yaml.text(name)),
        "users": kubeconfig_yaml.mapping(name=kubeconfig_yaml.text(name), user=user),
    }


def _bad_admin(name: str, why: str) -> KubedrillError:
    return KubedrillError(
        f"the admin.conf for {name} cannot be used",
        evidence=[why],
        todo=[
            "see the file: invoke exec control-plane-1 'cat /etc/kubernetes/admin.conf' "
            f"--name {name}"
        ],
    )


def script(user: str, *, group: str = "", kubectl: str = "kubectl") -> str:
    """Return the shell command that prints a kubeconfig for a user,
    with a certificate of the cluster's CA.

    kubeadm reads the cluster's own configuration, so the kubeconfig's server is the API endpoint.
    With several control planes this is the load balancer, and the user still reaches the API if the
    API server on the same node fails. Without the configuration, kubeadm would name this node
    alone.
    """
    return (
        f"settings=$({kubectl} --namespace kube-system get configmap kubeadm-config "
        "--output 'jsonpath={.data.ClusterConfiguration}') && "
        "printf '%s\\n' \"$settings\" | kubeadm kubeconfig user --config=/dev/stdin "
        f"--client-name={user}{f' --org={group}' if group else ''}"
    )


def pem_of(kubeconfig: str) -> str:
    """Return the certificate and the key in a kubeconfig, one after the other,
    as a kubelet stores them.
    """
    user: dict[str, Any] = yaml.safe_load(kubeconfig)["users"][0]["user"]
    return "".join(
        base64.b64decode(user[key]).decode()
        for key in ("client-certificate-data", "client-key-data")
    )
