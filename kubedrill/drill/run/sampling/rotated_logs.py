"""Copy the rotated parts of the probe pods' logs from their nodes, before the kubelet deletes them.

The kubelet renames a full N.log to N.log.TIME. At later rotations it compresses that part, and in
the end deletes it. Each part is copied once, so between rotations a poll only lists a directory.
"""

import contextlib
import threading
from collections.abc import Callable, Iterable

from kubedrill.cluster.nodes.base import Node
from kubedrill.drill.probes import in_pod
from kubedrill.drill.probes.manifest import NAMESPACE
from kubedrill.system.errors import KubedrillError

# By default, the kubelet rotates a log every 10 s at most, and it keeps at least one rotated part.
_POLL_SECONDS = 4
# Prints the size and the path of each rotated part. $1 is the directory of all pods' logs.
_LIST_SCRIPT = f"""\
stat --format='%s %n' "$1"/{NAMESPACE}_*/probe/*.log.*[0-9z] 2>/dev/null || true"""


class RotatedLogs:
    """The rotated parts of logs that have been copied during a run."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._stop = threading.Event()
        # By node, and then by the path that a part has before its compression.
        self._parts: dict[str, dict[str, bytes]] = {}

    def start(self, list_nodes: Callable[[], Iterable[Node]]) -> None:
        """Poll the nodes of the probe pods in a thread, until `stop`."""
        threading.Thread(
            target=self._poll, args=(list_nodes,), name="rotated-logs", daemon=True
        ).start()

    def stop(self) -> None:
        self._stop.set()

    def copy_new_parts(self, node: Node) -> None:
        command = ["sh", "-c", _LIST_SCRIPT, "sh", in_pod.POD_LOGS_DIRECTORY]
        for line in node.run(command, show=False, timeout=10).stdout.splitlines():
            size, _, path = line.partition(" ")
            part = path.removesuffix(".gz")
            copy = self._list_parts(node).get(part)
            # The runtime still writes to a renamed file for a moment.
            if copy is None or (path == part and len(copy) < int(size)):
                directory = path.rpartition("/")[0]
                files = in_pod.unpack_logs(node.read_tree(path), directory)
                with self._lock:
                    self._parts.setdefault(node.name, {}).update(files)

    def read_all(self, node: Node) -> dict[str, bytes]:
        """Return the log files of a node's probe pods by path, also the deleted parts."""
        directory = in_pod.POD_LOGS_DIRECTORY.rpartition("/")[0]
        present = in_pod.unpack_logs(node.read_tree(in_pod.POD_LOGS_DIRECTORY), directory)
        return self._list_parts(node) | present

    def _list_parts(self, node: Node) -> dict[str, bytes]:
        with self._lock:
            return dict(self._parts.get(node.name, {}))

    def _poll(self, list_nodes: Callable[[], Iterable[Node]]) -> None:
        while not self._stop.wait(_POLL_SECONDS):
            # A node that is down rotates nothing, and a part that is missed shows in the samples.
            with contextlib.suppress(KubedrillError):
                for node in list_nodes():
                    with contextlib.suppress(KubedrillError):
                        if node.state() == "running":
                            self.copy_new_parts(node)
