"""Change entries in the text of a kubeconfig, and nothing else that kubectl reads."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Mapping

from kubedrill.cluster.kube.access import kubeconfig_values
from kubedrill.cluster.kube.access.kubeconfig_values import CURRENT_CONTEXT, Entry
from kubedrill.cluster.kube.network import to_yaml
from kubedrill.system.documents import parsing
from kubedrill.system.documents.limits import KUBECONFIG, Allowance, Unreadable


def edit(text: str, name: str, entries: Mapping[str, Entry | None], current: str | None) -> str:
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
