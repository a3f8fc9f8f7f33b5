"""What is stored with a cluster: its settings, where its API is, and which tasks were interrupted.

Providers store strings. Released versions wrote the same keys and values, so their clusters need no
migration.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from typing import Literal

from kubedrill._renamed import old_parameters
from kubedrill.config.parts import Parts, from_json, to_json
from kubedrill.config.spec import ClusterSpec
from kubedrill.errors import OF_CONTAINERS, KubedrillError
from kubedrill.providers.base import Provider, Resizable

Task = Literal["install", "restore", "upgrade", "remove-node", "add-node"]

# Keys of the stored strings: settings as JSON, exact Kubernetes version, and what the first nodes
# were built from.
SPEC, VERSION, SOURCE = "spec", "version", "source"
# The parts of those nodes as JSON. Older releases neither write nor read it.
PARTS = "parts"
# The API as this machine reaches it. Without a host it is LOCALHOST. Pods have a proxy on the way.
PORT, HOST, PROXY = "api-port", "api-host", "api-proxy"
# Only of a cluster that got its load balancer later: the API before that, and the load balancer's
# port.
FIRST_PORT, FIRST_HOST, BALANCER_PORT = "first-api-port", "first-api-host", "balancer-api-port"
# 'yes' if nodes can be lost with their disks, and the cluster was ready once.
WAS_READY = "was-ready"
# Only while a task is unfinished: 'by hand' if a learner installs Kubernetes, the checkpoint, the
# new minor version, the node that leaves with the load balancer, the new node.
INSTALLING, RESTORING, UPGRADING, REMOVING, ADDING = (
    "installing",
    "restoring",
    "upgrading",
    "removing",
    "adding",
)

LOCALHOST = "127.0.0.1"
# For each task: its key, what is unfinished, and the command that continues. They must be continued
# in this order.
_TASKS: Mapping[Task, tuple[str, str, str]] = {
    "install": (INSTALLING, "installation {}", "course --check"),
    "restore": (RESTORING, "restore of the checkpoint {}", "restore {}"),
    "upgrade": (UPGRADING, "upgrade to Kubernetes {}", "upgrade --to {}"),
    "remove-node": (REMOVING, "removal of {}", "remove-node {}"),
    "add-node": (ADDING, "addition of {}", "add-node"),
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
        """Return the record without an interrupted task."""
        return replace(
            self,
            unfinished={detail: what for detail, what in self.unfinished.items() if detail != task},
        )

    def strings(self) -> dict[str, str]:
        """Return the strings that are stored."""
        first = self.first_api
        found = {
            SPEC: self.spec.to_json(),
            VERSION: self.spec.version(),
            SOURCE: self.source,
            PARTS: to_json(self.parts) if self.parts else "",
            PORT: str(self.api.port),
            HOST: _elsewhere(self.api.host),
            PROXY: self.api.proxy,
            FIRST_PORT: str(first.port) if first else "",
            FIRST_HOST: _elsewhere(first.host) if first else "",
            BALANCER_PORT: str(self.balancer_port or ""),
            WAS_READY: "yes" if self.was_ready else "",
            **{_TASKS[task][0]: what for task, what in self.unfinished.items()},
        }
        return {key: value for key, value in found.items() if value}


def _elsewhere(host: str) -> str:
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
    first = replace(
        api, port=int(stored.get(FIRST_PORT, 0)), host=stored.get(FIRST_HOST, LOCALHOST)
    )
    return ClusterRecord(
        ClusterSpec.of_metadata(stored),
        api,
        stored.get(SOURCE, ""),
        first if first.port else None,
        int(stored.get(BALANCER_PORT, 0)),
        WAS_READY in stored,
        {task: stored[key] for task, (key, _, _) in _TASKS.items() if stored.get(key)},
        from_json(stored.get(PARTS, "")),
    )


def changed(stored: Mapping[str, str], old: ClusterRecord, new: ClusterRecord) -> dict[str, str]:
    """Return the stored strings with the differences between two records.

    All others stay, also unknown ones.
    """
    before, after = old.strings(), new.strings()
    kept = {key: value for key, value in stored.items() if key not in before or key in after}
    return {**kept, **{key: value for key, value in after.items() if value != before.get(key)}}


def load(provider: Provider, name: str) -> ClusterRecord:
    """Return the record of an existing cluster."""
    return read(stored(provider, name), name)


def save(provider: Provider, old: ClusterRecord, new: ClusterRecord) -> ClusterRecord:
    """Store the differences between two records of a cluster, and return the new one."""
    name = new.spec.name
    change(provider, name, changed(stored(provider, name), old, new))
    return new


def stored(provider: Provider, name: str) -> Mapping[str, str]:
    """Return all strings that are stored with a cluster, including those of its provider.

    Raises:
        KubedrillError: the cluster's network is missing, and with it the strings.
    """
    found = provider.network(name)
    if found is None:
        raise KubedrillError(
            f"the network of {name} is gone", todo=[f"run: invoke down --name {name}"]
        )
    return found.metadata


@old_parameters(metadata="strings")
def change(provider: Provider, name: str, strings: Mapping[str, str]) -> None:
    """Replace all strings that are stored with a cluster."""
    if not isinstance(provider, Resizable):
        raise KubedrillError("this cluster cannot change its size or version", todo=[OF_CONTAINERS])
    provider.change(name, strings)


def require_finished(name: str, unfinished: Mapping[Task, str], but: Collection[Task] = ()) -> None:
    """Raise if a task of a cluster was interrupted."""
    for task, what in unfinished.items():
        if what and task not in but:
            half = task == "restore"
            raise KubedrillError(
                f"{name} has an unfinished {_TASKS[task][1].format(what)}",
                evidence=["nodes may be missing, or from different points in time"] if half else [],
                todo=[
                    f"continue: {resume_command(name, task, what)}",
                    *(
                        [f"or remove the cluster, and its checkpoints: invoke down --name {name}"]
                        if half
                        else []
                    ),
                ],
            )


def resume_command(name: str, task: Task, what: str) -> str:
    """Return the command that continues an interrupted task."""
    return f"invoke {_TASKS[task][2].format(what)} --name {name}"


def describe(name: str, task: Task, what: str) -> str:
    """Describe an interrupted task: 'unfinished removal of control-plane-2 (continue:
    invoke ...)'.
    """
    return (
        f"unfinished {_TASKS[task][1].format(what)} (continue: {resume_command(name, task, what)})"
    )


# Names of earlier releases.
again = resume_command
told = describe
