"""Add and remove kubedrill's entries in the user's kubeconfig.

kubedrill adds a cluster, a user and a context, all called `kubedrill-NAME`. The context stores its
"history", the contexts that were current before it, so that deleting the cluster can switch back.
"""

import base64
import contextlib
import functools
import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from kubedrill.cluster.kube.access import kubeconfig_files, kubeconfig_values
from kubedrill.cluster.kube.access.kubeconfig_values import (
    CURRENT_CONTEXT,
    LISTS,
    Entry,
    find_entry,
    list_items,
    list_names,
    read_text,
)
from kubedrill.cluster.kube.network import to_yaml
from kubedrill.system import generated_yaml
from kubedrill.system.documents import parsing
from kubedrill.system.documents.limits import KUBECONFIG, Allowance, Unreadable
from kubedrill.system.errors import BrokenKubeconfig, KubedrillError
from kubedrill.system.terminal.hints import name_flag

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
    root = kubeconfig_values.parse(existing)
    name = PREFIX + cluster
    makes_context_current = current is None
    current_before = _read_current_context(root) if current is None else current
    history = _extend_history(root, name, current_before)
    namespace = read_text(find_entry(root, "contexts", name), "namespace")
    new_entries = _create_entries(admin, cluster, server, proxy, history, namespace)
    return _edit(existing, root, name, new_entries, name if makes_context_current else None)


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
    root = kubeconfig_values.parse(existing)
    name = PREFIX + cluster
    next_context = None
    if _read_current_context(root) == name:
        next_context = _find_previous_context([root], name) if current is None else current
    elif cluster not in _list_our_clusters(root):
        return existing
    return _edit(existing, root, name, dict.fromkeys(LISTS), next_context)


def _edit(
    text: str, root: Entry, name: str, entries: Mapping[str, Entry | None], current: str | None
) -> str:
    """Return a changed kubeconfig. `root` is the parsed `text`; for the rest, see the editor."""
    if root:
        return edit_text(text, name, entries, current)
    comments = [f"{line}\n" for line in text.splitlines() if line.lstrip().startswith("#")]
    lists = {key: [entry] for key, entry in entries.items()}
    content = {**kubeconfig_values.create_empty(), **lists, CURRENT_CONTEXT: current or ""}
    return "".join(comments) + to_yaml([content])


@functools.lru_cache(maxsize=16)  # every new client of the API calls this function
def create_standalone(cluster: str, admin: str, server: str, proxy: str = "") -> str:
    """Return a kubeconfig with this cluster alone. Arguments and errors are those of `merge`."""
    return merge("", cluster, admin, server, proxy=proxy)


def read_ca_certificate(cluster: str, text: str) -> str:
    """Return the CA certificate (PEM) of the only cluster in a kubeconfig."""
    try:
        clusters = list_items(kubeconfig_values.parse(text), "clusters")
        content = clusters[0].get("cluster") if clusters else None
        data = read_text(content, "certificate-authority-data")
        certificate = base64.b64decode(data, validate=True).decode()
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
        kubeconfig_values.parse(text)  # raises if the text is no kubeconfig

    kubeconfig_files.rewrite(path, check)


def set_current_context(path: Path, cluster: str) -> None:
    """Set a file's `current-context` to a cluster's context, which another file may define.

    The errors are those of `merge_into`.
    """

    def change(text: str) -> str:
        name = PREFIX + cluster
        return _edit(text, kubeconfig_values.parse(text), name, {}, name)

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
    return read_text(find_entry(root, "clusters", PREFIX + cluster), "server")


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


def _list_our_clusters(root: Entry) -> list[str]:
    names = []
    for key in LISTS:
        names += list_names(root, key)
    clusters = [name.removeprefix(PREFIX) for name in names if name.startswith(PREFIX)]
    return list(dict.fromkeys(clusters))


def _read_current_context(root: Entry) -> str:
    return read_text(root, CURRENT_CONTEXT)


def _find_previous_context(roots: Sequence[Entry], name: str) -> str:
    """Return the newest context in a context's history that still exists; '' if none does."""
    existing_contexts: set[str] = set()
    for root in roots:
        existing_contexts.update(list_names(root, "contexts"))
    for root in roots:
        for context in _read_history(root, name):
            if context != name and context in existing_contexts:
                return context
    return ""


def _extend_history(root: Entry, name: str, current: str) -> list[str]:
    """Return the history to store in the context `name`, the newest context first.

    The history of the `current` context is included, because `current` may belong to a cluster that
    is deleted before this one.
    """
    existing_contexts = list_names(root, "contexts")
    candidates = [current, *_read_history(root, current), *_read_history(root, name)]
    history = []
    for context in dict.fromkeys(candidates):
        was_removed = context.startswith(PREFIX) and context not in existing_contexts
        if context not in ("", name) and not was_removed:
            history.append(context)
    return history


def _read_history(root: Entry, name: str) -> list[str]:
    """Return the contexts that were current before a context, the newest first."""
    for item in list_items(find_entry(root, "contexts", name), "extensions"):
        if read_text(item, "name") == _EXTENSION:
            return [str(context) for context in list_items(item.get("extension"), "previous")]
    return []


def _create_entries(
    admin: str, cluster_name: str, server: str, proxy: str, history: Sequence[str], namespace: str
) -> dict[str, Entry]:
    """Turn an admin.conf into one new entry each for 'clusters', 'contexts' and 'users'."""
    name = PREFIX + cluster_name
    cluster, user = _read_cluster_and_user(admin, cluster_name)
    cluster["server"] = server
    # Verify the server as "kubernetes": kubeadm puts this name into every API server certificate,
    # whereas 127.0.0.1 is only there if it was configured.
    cluster["tls-server-name"] = "kubernetes"
    if proxy:
        cluster["proxy-url"] = proxy
    context = _create_context(name, history, namespace)
    return {
        "clusters": {"cluster": cluster, "name": name},
        "contexts": {"context": context, "name": name},
        "users": {"name": name, "user": user},
    }


def _read_cluster_and_user(admin: str, cluster_name: str) -> tuple[Entry, Entry]:
    """Return the cluster and the user of an admin.conf's current context."""
    try:
        root = kubeconfig_values.parse(admin)
    except BrokenKubeconfig as error:
        raise _bad_admin_conf_error(cluster_name, error.evidence[0]) from None
    current = read_text(root, CURRENT_CONTEXT)
    context = find_entry(root, "contexts", current)
    cluster = find_entry(root, "clusters", read_text(context, "cluster"))
    user = find_entry(root, "users", read_text(context, "user"))
    if cluster is None or user is None:
        why = f"the cluster or the user of its current context '{current}' is missing"
        raise _bad_admin_conf_error(cluster_name, why)
    return cluster, user


def _create_context(name: str, history: Sequence[str], namespace: str) -> Entry:
    context: Entry = {"cluster": name, "user": name}
    if namespace:
        context["namespace"] = namespace
    if history:
        context["extensions"] = [{"extension": {"previous": list(history)}, "name": _EXTENSION}]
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
    user: dict[str, Any] = generated_yaml.load(kubeconfig)["users"][0]["user"]
    return "".join(
        base64.b64decode(user[key]).decode()
        for key in ("client-certificate-data", "client-key-data")
    )


def edit_text(
    text: str, name: str, entries: Mapping[str, Entry | None], current: str | None
) -> str:
    """Return a kubeconfig in which kubectl reads the same as before, but for these changes.

    If ruamel.yaml would change any other value, the file is written without comments, as kubectl
    writes it.

    Args:
        text: a kubeconfig that `kubeconfig_values.parse` has accepted.
        entries: for each list, the entry that replaces those called `name`; None removes them.
        current: the new current context; None keeps it.
    """
    wanted = _read_as_kubectl(text)
    is_plain = to_yaml([wanted]) == text
    for key, entry in entries.items():
        names = kubeconfig_values.list_names(wanted, key)
        items = [item for index, item in enumerate(wanted.get(key) or ()) if names[index] != name]
        if entry is not None:
            items.insert(names.index(name) if name in names else len(items), entry)
        if names or items:
            wanted[key] = items
    if current is not None:
        wanted[CURRENT_CONTEXT] = current
    # A plain file has nothing to keep. With 2000 contexts, ruamel.yaml takes 9 s longer.
    if not is_plain:
        from kubedrill.cluster.kube.access import kubeconfig_round_trip

        edited = kubeconfig_round_trip.edit(text, name, entries, current)
        with contextlib.suppress(Unreadable):
            if edited and _read_as_kubectl(edited) == wanted:
                return edited
    return to_yaml([wanted])


def _read_as_kubectl(text: str) -> Entry:
    root = parsing.parse(text, Allowance("the kubeconfig", KUBECONFIG))[0].value
    return dict(json.loads(json.dumps(root)))  # plain values, of which aliases share none
