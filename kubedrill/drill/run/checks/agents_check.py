"""Check that the agents of the user's network plugin still reach the API after a node dies.

An agent is a pod of the plugin's DaemonSet, such as Cilium's. If the agents are configured with the
address of one API server, they lose the API when that control plane dies. The evidence comes from
`ss` on the nodes: each agent's TCP connections to the API, and when they last received data.
"""

import contextlib
import re
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

from kubedrill.cluster.kube import plugins
from kubedrill.cluster.kube.network import API_PORT
from kubedrill.drill.judge.findings import lost_agents
from kubedrill.drill.judge.verdict import Inconclusive, Unmet
from kubedrill.drill.probes.api_from_pod import PING_AFTER, PING_TIMEOUT
from kubedrill.system import live_line
from kubedrill.system.errors import TimedOut

if TYPE_CHECKING:
    from kubedrill.drill.run.lab import Lab

# Seconds after a node's death within which agents must reconnect. client-go first gives up the
# silent connection, and then backs off for up to 30 s.
_RECONNECT_SECONDS = PING_AFTER + PING_TIMEOUT + 30
# The setting with which a plugin's agents are tied to one API server.
_API_HOST_SETTINGS = {plugins.CILIUM: "k8sServiceHost"}
_USUAL_API_HOST_SETTING = "KUBERNETES_SERVICE_HOST"
# Prints the cgroup file of each process in the agents' pods, and then the node's connections to the
# API. $0 is a regular expression for the pods' UIDs.
_LIST_CONNECTIONS = f"""\
grep -lE "pod($0)" /proc/[0-9]*/cgroup 2>/dev/null
ss --no-header --oneline --tcp --numeric --processes --info \
    state established '( dport = :{API_PORT} or dport = :443 )'"""


@dataclass(frozen=True)
class ApiConnection:
    """An open connection of an agent. `silent_seconds` have passed since it last got data."""

    server: str
    silent_seconds: float


class AgentsCheck:
    """Records which agents are connected to the API, and checks them again after a fault.

    Create it before the fault.

    On kubedrill's own flannel, it checks nothing.

    Attributes:
        only_server: the control plane to which all agents are connected directly; '' if there is
            none.
    """

    def __init__(self, lab: Lab) -> None:
        self._lab = lab
        self._plugin = None if lab.cluster.spec.has_flannel else lab.read(lab.api.plugin)
        self._pod_ids = self._list_pod_ids()
        self._connected_nodes: list[str] = []
        servers: set[str] = set()
        for node in self._pod_ids:
            connections = lab.read(partial(self._read_connections, node))
            if connections:
                self._connected_nodes.append(node)
            servers.update(connection.server for connection in connections)
        # At most one control plane matches: the one whose address is the only server in use.
        sole_planes = [plane.name for plane in lab.control_planes() if servers == {plane.address}]
        self.only_server = sole_planes[0] if sole_planes else ""
        if self._plugin and not self._connected_nodes:
            lab.note(
                f"the agents of {self._plugin.name} were not checked: "
                "none has a connection to the API"
            )

    @contextlib.contextmanager
    def requiring_api_without(self, dead_node: str) -> Iterator[None]:
        """Require that the agents receive data from the API during a block with a dead node.

        The check runs at the end of the block. It also runs if a wait in the block has failed,
        since the agents may be the cause of that failure.
        """
        died_at = self._lab.now()
        try:
            yield
        except Unmet, Inconclusive:
            self._require_api(dead_node, died_at)
            raise
        self._require_api(dead_node, died_at)

    def _require_api(self, dead_node: str, died_at: float) -> None:
        lab = self._lab
        surviving_nodes = [node for node in self._connected_nodes if node != dead_node]
        if not self._plugin or not surviving_nodes:
            return
        plugin_name = self._plugin.name
        silent_nodes = self._await_data(plugin_name, surviving_nodes, died_at)

        are_tied_to_dead_node = dead_node == self.only_server
        setting_at_fault = ""
        if are_tied_to_dead_node:
            setting_at_fault = _API_HOST_SETTINGS.get(plugin_name, _USUAL_API_HOST_SETTING)
        requirement = lost_agents.require_none(
            plugin_name, dead_node, silent_nodes, len(surviving_nodes), setting_at_fault
        )
        # An overloaded host can excuse a slow reconnection, but not agents that are configured with
        # the dead server.
        excusable_windows = [] if are_tied_to_dead_node else [(died_at, lab.now())]
        lab.record.add_requirement(requirement, excusable_windows)

    def _await_data(self, plugin_name: str, nodes: list[str], died_at: float) -> list[str]:
        """Wait until the nodes' agents get data from the API. Return the nodes that got none."""
        lab = self._lab
        silent_nodes = list(nodes)

        def update_silent_nodes() -> list[str]:
            for node in list(silent_nodes):
                if self._has_data_since(node, died_at):
                    silent_nodes.remove(node)
            return silent_nodes

        # Wait for the rest of the reconnection time, but at least 5 s.
        seconds_left = max(5.0, died_at + _RECONNECT_SECONDS - lab.now())
        # This first read raises if a node cannot be examined. In the wait below, such an error
        # would be suppressed, and look like a silent agent.
        lab.read(update_silent_nodes)
        with (
            contextlib.suppress(TimedOut),
            live_line.waiting_for(f"the agents of {plugin_name} to reach the API"),
        ):
            lab.poll(
                update_silent_nodes,
                lambda remaining: (not remaining, ", ".join(remaining)),
                within=seconds_left,
                every=2,
            )
        return silent_nodes

    def _has_data_since(self, node: str, moment: float) -> bool:
        """Return whether a node's agent has received data from the API since a moment."""
        elapsed = self._lab.now() - moment
        connections = self._read_connections(node)
        return any(connection.silent_seconds < elapsed for connection in connections)

    def _list_pod_ids(self) -> dict[str, list[str]]:
        """Return the uids of the agents' pods on each node."""
        pod_ids: dict[str, list[str]] = {}
        agents = self._plugin.agents if self._plugin else ()
        for agent in agents:
            for pod in self._lab.read(partial(self._lab.api.pods, agent.namespace)):
                if pod.owner == f"DaemonSet/{agent.name}":
                    pod_ids.setdefault(pod.node, []).append(pod.uid)
        return pod_ids

    def _read_connections(self, node: str) -> list[ApiConnection]:
        # With systemd's cgroups, a pod's ID has underscores.
        pattern = "|".join(self._pod_ids[node]).replace("-", "[-_]")
        result = self._lab.node(node).run(["sh", "-c", _LIST_CONNECTIONS, pattern], show=False)
        return parse_connections(result.stdout)


def parse_connections(output: str) -> list[ApiConnection]:
    """Return the connections of the listed processes, from the output of _LIST_CONNECTIONS."""
    agent_pids = set(re.findall(r"^/proc/(\d+)/cgroup$", output, re.MULTILINE))
    connections = []
    for line in output.splitlines():
        if agent_pids.isdisjoint(re.findall(r"\bpid=(\d+)", line)):
            continue
        peer = line.split()[3]  # such as 10.0.0.1:6443, or [::ffff:10.0.0.1]:6443
        server = peer.rpartition(":")[0].strip("[]").removeprefix("::ffff:")
        # ss omits `lastrcv` if it is 0 ms. If no data ever arrived, `lastrcv` is only the age of
        # the connection, so such connections are skipped.
        silence = re.search(r"\blastrcv:(\d+)", line)
        if "bytes_received:" in line:
            silent_seconds = int(silence[1]) / 1000 if silence else 0
            connections.append(ApiConnection(server, silent_seconds))
    return connections
