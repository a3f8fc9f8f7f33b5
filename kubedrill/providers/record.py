"""What is stored with a cluster: its settings, where its API is, and which tasks were interrupted.

Providers store strings. Released versions wrote the same keys and values, so their clusters need no
migration.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from typing import Literal, NamedTuple

from kubedrill._renamed import old_parameters
from kubedrill.config.parts import Parts, from_json, to_json
from kubedrill.config.spec import ClusterSpec
from kubedrill.errors import OF_CONTAINERS, KubedrillError
from kubedrill.providers.base import Provider, Resizable

Task = Literal["install", "restore", "upgrade", "remove-node", "add-node"]

# Keys of the stored strings.
SPEC = "spec"  # the settings, as JSON
VERSION = "version"  # the exact Kubernetes version
SOURCE = "source"  # what the first nodes were built from
PARTS = "parts"  # the parts of those nodes, as JSON; older releases neither write nor read it

# The API endpoint as this machine reaches it.
PORT = "api-port"
HOST = "api-host"  # missing for LOCALHOST
PROXY = "api-proxy"  # an HTTP proxy on the way, as clusters in pods have

# Only for a cluster that got its load balancer later: the earlier API endpoint, and the load
# balancer's port.
FIRST_PORT = "first-api-port"
FIRST_HOST = "first-api-host"
BALANCER_PORT = "balancer-api-port"

# 'yes' if nodes can be lost with their disks, and the cluster was ready once.
WAS_READY = "was-ready"

# Keys that exist only while a task is unfinished. The value is the task's subject:
INSTALLING = "installing"  # 'by hand', if a learner installs Kubernetes
RESTORING = "restoring"  # the checkpoint
UPGRADING = "upgrading"  # the new minor version
REMOVING = "removing"  # the node that leaves with the load balancer
ADDING = "adding"  # the new node

LOCALHOST = "127.0.0.1"


class _TaskWords(NamedTuple):
    """Stored key of an unfinished task, its description, and the command that continues it.

    `{}` stands for the task's subject.
    """

    key: str
    description: str
    command: str


# Unfinished tasks must be continued in this order.
_TASKS: Mapping[Task, _TaskWords] = {
    "install": _TaskWords(INSTALLING, "installation {}", "course --check"),
    "restore": _TaskWords(RESTORING, "restore of the checkpoint {}", "restore {}"),
    "upgrade": _TaskWords(UPGRADING, "upgrade to Kubernetes {}", "upgrade --to {}"),
    "remove-node": _TaskWords(REMOVING, "removal of {}", "remove-node {}"),
    "add-node": _TaskWords(ADDING, "addition of {}", "add-node"),
}


@dataclass(frozen=True)
class Endpoint:
    """Where this machine reaches the API.

    `proxy` is the URL of an HTTP proxy on the way; '' for none.
    """

    port: int
    host: str = LOCALHOST
    proxy: str = ""


@dataclass(frozen=True)
class ClusterRecord:
    """What is stored with a cluster.

    Args:
        source: 'modules' or 'packages', from which the first nodes were built; '' if that was not
            recorded.
        first_api: the API before the cluster got its load balancer; None if it never got one.
        balancer_port: the port of that load balancer.
        was_ready: stored only if nodes can be lost with their disks.
        unfinished: interrupted tasks, each with its checkpoint, version or node.
        parts: those of the first nodes, with what upgrades have replaced. Empty if an older release
            made the cluster.
    """

    spec: ClusterSpec
    api: Endpoint
    source: str = ""
    first_api: Endpoint | None = None
    balancer_port: int = 0
    was_ready: bool = False
    unfinished: Mapping[Task, str] = field(default_factory=dict)
    parts: Parts = ()

    def ended(self, task: Task) -> ClusterRecord:
        """Return a copy of the record in which a task is no longer unfinished."""
        unfinished = dict(self.unfinished)
        unfinished.pop(task, None)
        return replace(self, unfinished=unfinished)

    def strings(self) -> dict[str, str]:
        """Return the strings that are stored."""
        first_api = self.first_api
        strings = {
            SPEC: self.spec.to_json(),
            VERSION: self.spec.version(),
            SOURCE: self.source,
            PARTS: to_json(self.parts) if self.parts else "",
            PORT: str(self.api.port),
            HOST: _unless_localhost(self.api.host),
            PROXY: self.api.proxy,
            FIRST_PORT: str(first_api.port) if first_api else "",
            FIRST_HOST: _unless_localhost(first_api.host) if first_api else "",
            BALANCER_PORT: str(self.balancer_port or ""),
            WAS_READY: "yes" if self.was_ready else "",
        }
        for task, subject in self.unfinished.items():
            strings[_TASKS[task].key] = subject
        return {key: value for key, value in strings.items() if value}


def _unless_localhost(host: str) -> str:
    return "" if host == LOCALHOST else host


def read(stored: Mapping[str, str], name: str = "") -> ClusterRecord:
    """Return the record of a cluster, from the strings of any released version.

    Raises:
        KubedrillError: the cluster was not created by `up`.
    """
    if not {SPEC, PORT} <= stored.keys():
        raise KubedrillError(
            f"the cluster '{name}' was not created by `invoke up`",
            evidence=[f"metadata of its network: {', '.join(stored) or 'none'}"],
            todo=[f"remove it: invoke down --name {name}"],
        )
    api = Endpoint(int(stored[PORT]), stored.get(HOST, LOCALHOST), stored.get(PROXY, ""))
    first_port = int(stored.get(FIRST_PORT, 0))
    first_api = replace(api, port=first_port, host=stored.get(FIRST_HOST, LOCALHOST))
    unfinished = {
        task: stored[words.key] for task, words in _TASKS.items() if stored.get(words.key)
    }
    return ClusterRecord(
        spec=ClusterSpec.of_metadata(stored),
        api=api,
        source=stored.get(SOURCE, ""),
        first_api=first_api if first_port else None,
        balancer_port=int(stored.get(BALANCER_PORT, 0)),
        was_ready=WAS_READY in stored,
        unfinished=unfinished,
        parts=from_json(stored.get(PARTS, "")),
    )


def changed(stored: Mapping[str, str], old: ClusterRecord, new: ClusterRecord) -> dict[str, str]:
    """Return the stored strings after applying the differences between two records.

    All other strings stay, including unknown ones.
    """
    before = old.strings()
    after = new.strings()
    removed_keys = before.keys() - after.keys()
    kept = {key: value for key, value in stored.items() if key not in removed_keys}
    updated = {key: value for key, value in after.items() if value != before.get(key)}
    return kept | updated


def load(provider: Provider, name: str) -> ClusterRecord:
    """Return the record of an existing cluster."""
    return read(stored(provider, name), name)


def save(provider: Provider, old: ClusterRecord, new: ClusterRecord) -> ClusterRecord:
    """Store the differences between two records of a cluster, and return the new one."""
    name = new.spec.name
    strings = changed(stored(provider, name), old, new)
    change(provider, name, strings)
    return new


def stored(provider: Provider, name: str) -> Mapping[str, str]:
    """Return all strings that are stored with a cluster, including those of its provider.

    Raises:
        KubedrillError: the cluster's network is missing, and with it the strings.
    """
    network = provider.network(name)
    if network is None:
        raise KubedrillError(
            f"the network of {name} is gone", todo=[f"run: invoke down --name {name}"]
        )
    return network.metadata


@old_parameters(metadata="strings")
def change(provider: Provider, name: str, strings: Mapping[str, str]) -> None:
    """Replace all strings that are stored with a cluster."""
    if not isinstance(provider, Resizable):
        raise KubedrillError("this cluster cannot change its size or version", todo=[OF_CONTAINERS])
    provider.change(name, strings)


def require_finished(name: str, unfinished: Mapping[Task, str], but: Collection[Task] = ()) -> None:
    """Raise if a task of a cluster was interrupted, unless `but` lists that task."""
    for task, subject in unfinished.items():
        if not subject or task in but:
            continue
        evidence = []
        todo = [f"continue: {resume_command(name, task, subject)}"]
        if task == "restore":
            evidence.append("nodes may be missing, or from different points in time")
            todo.append(f"or remove the cluster, and its checkpoints: invoke down --name {name}")
        description = _TASKS[task].description.format(subject)
        raise KubedrillError(
            f"{name} has an unfinished {description}", evidence=evidence, todo=todo
        )


def resume_command(name: str, task: Task, what: str) -> str:
    """Return the command that continues an interrupted task. `what` is the task's subject."""
    command = _TASKS[task].command.format(what)
    return f"invoke {command} --name {name}"


def describe(name: str, task: Task, what: str) -> str:
    """Describe an interrupted task. `what` is the task's subject.

    Example: 'unfinished removal of control-plane-2 (continue: invoke ...)'.
    """
    description = _TASKS[task].description.format(what)
    return f"unfinished {description} (continue: {resume_command(name, task, what)})"


# Names of earlier releases.
again = resume_command
told = describe
