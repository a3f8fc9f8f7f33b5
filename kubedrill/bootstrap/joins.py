"""Join control planes and workers to a cluster."""

from __future__ import annotations

import contextlib
import threading
from concurrent.futures import Future, ThreadPoolExecutor

from kubedrill.bootstrap import deleted_nodes, join_phases, kubeadm_config, node_specs, reset_nodes
from kubedrill.bootstrap.context import API, KUBEADM, BringUpContext
from kubedrill.errors import TimedOut
from kubedrill.kube import network
from kubedrill.kube.components import etcd
from kubedrill.providers.base import File, Node
from kubedrill.providers.metadata import JOINED
from kubedrill.system.shell import Result
from kubedrill.system.wait import CheckResult


class Joins:
    """The steps by which nodes join a cluster during one bring-up."""

    def __init__(self, up: BringUpContext) -> None:
        self._up = up

    def worker(self, made: Future[Node], key: str, discovery: str, turn: threading.Event) -> None:
        """Join a worker.

        Args:
            turn: set once the API is ready. Only the kubelet's request for a certificate waits for this event.
        """
        node = made.result()
        if self._up.joined(node):
            return
        # A kubelet that gets its certificate first is started once more. On slow nodes this takes more time than it
        # saves.
        first = [join_phases.CERTIFICATE_FIRST] if self._up.slow() == 1 else []
        held = [join_phases.HELD] if first and not turn.is_set() else []
        self._describe(node, key, discovery, *first, *held)
        if held:
            self._held(node, turn)
        else:
            self._finish(node, join_phases.WHOLE)

    def _held(self, node: Node, turn: threading.Event) -> None:
        own = ThreadPoolExecutor(max_workers=1, thread_name_prefix="up_held")
        join = own.submit(self._finish, node, join_phases.WHOLE)
        own.shutdown(wait=False)
        try:
            self._up.wait(
                lambda: turn.is_set() or join.done(),
                lambda yes: (yes, "still waiting"),
                within=API,
                every=0.05,
                what="an API server that reports ready",
            )
        finally:
            # This is needed after an error, too: nothing else would end the wait in the node.
            node.run(join_phases.TURN, check=False)
        join.result()

    def prepare(self, made: Future[Node], key: str, discovery: str) -> None:
        """Run the first phases of `kubeadm join`, which all control planes can do at once.

        These phases check the node, create its certificates and start its kubelet.
        """
        node = made.result()
        if self._up.joined(node):
            return
        self._describe(node, key, discovery)
        if node.name in self._up.reset:
            # If something of the user's is in the way, such as data of etcd, the node stays.
            with self._up.step(f"{node.name}: kubeadm join: nothing is in the way"):
                self._up.run_kubeadm(node, join_phases.part("preflight"), part="-preflight")
            reset_nodes.mark_unfinished(node)
        with self._up.step(f"{node.name}: kubeadm join: checks, certificates, kubelet"):
            self._up.run_kubeadm(node, join_phases.AT_ONCE, part="-begin")

    def member(self, node: Node) -> None:
        """Start the member of etcd on a joining control plane."""
        if not self._up.joined(node):
            with self._up.step(f"{node.name}: kubeadm join: its etcd member"):
                self._up.run_kubeadm(node, join_phases.ETCD, part="-etcd")

    def plane(self, node: Node) -> None:
        """Run the last phases of `kubeadm join` on a control plane, from its API server on."""
        if not self._up.joined(node):
            self._finish(node, join_phases.AT_LAST)

    def _finish(self, node: Node, argv: list[str]) -> None:
        with self._up.step(f"{node.name}: kubeadm join"):
            self._up.run_kubeadm(node, argv, done=[File(JOINED, "")])

    def _describe(self, node: Node, key: str, discovery: str, *marks: str) -> None:
        config = kubeadm_config.join_config(self._up.spec, key, self._up.addresses, self._up.machine(), self._up.keys)
        files = [File(kubeadm_config.JOIN_CONFIG, config, 0o600), File(kubeadm_config.DISCOVERY_FILE, discovery, 0o600)]
        files += [node_specs.closed_services(self._up.spec), *(File(mark, "") for mark in marks)]
        if key.startswith("control-plane"):
            files += [
                File(f"{kubeadm_config.PATCHES}/{name}", text)
                for name, text in kubeadm_config.patches_of(self._up.spec, node.address, self._up.slow()).items()
            ]
        if node.name in self._up.reset and self._up.spec.network == "flannel":
            node.run(["sh", "-c", deleted_nodes.FORGET_SUBNET])
        node.write(files)
        self._up.console.wrote(node.name, kubeadm_config.JOIN_CONFIG, config)

    def until_it_votes(self, leader: Node, node: Node, join: Future[None]) -> None:
        """Wait until a new member of etcd votes. Only then may the next member join.

        Other nodes need not wait for the rest of this node's join. If etcd logs its successes, the log of the new
        member is read, which costs less than etcdctl.
        """
        if node.name in self._up.existing:
            return
        talks = self._talks()
        asked, command = (node, etcd.LOG) if talks else (leader, etcd.LIST)

        def check(result: Result) -> CheckResult:
            if join.done():
                join.result()
                return True, f"{node.name} has joined"
            votes = etcd.votes(result.stdout) if talks else etcd.started(result.stdout, node.name)
            return votes, f"etcd says: {result.output[-300:] or 'nothing'}"

        # kubeadm's own time limit is shorter, and its error has the output.
        self._up.wait(
            lambda: asked.run(["sh", "-c", command], check=False, show=False),
            check,
            within=2 * KUBEADM,
            every=0.2 if talks else 0.3,
            what=f"etcd's member on {node.name}",
        )

    def _talks(self) -> bool:
        """Return whether etcd logs its successes."""
        return self._up.slow() == 1 and "log-level" not in self._up.spec.extra_args.get("etcd", {})

    def wake_kubelet(self, node: Node, join: Future[None]) -> None:
        """Restart the kubelet of a joining control plane once the node's own API server accepts the kubelet's token.

        Since Kubernetes 1.35, the kubelet bootstraps against that API server, which cannot serve before the node's
        member of etcd does: 10 s after the kubelet's start. By then the kubelet's retries are up to 7 s apart, and
        those of its watches more. The API server takes 2 s more to be ready as a whole, but the kubelet need not wait
        for that.
        """
        if node.name in self._up.existing:
            return
        url = f"https://{node.address}:{network.API_PORT}/version"
        serves = f"curl --silent --insecure --fail --max-time 5 --output /dev/null {url}"
        # If the kubelet happened to retry just then, it has its certificate already. It is restarted all the same: its
        # watch of Services, without which it starts no pod, might retry only 25 s later.
        given = f"[ -e {kubeadm_config.KUBELET_CERTIFICATE} ] && config={kubeadm_config.KUBELET_KUBECONFIG}"
        known = "kubectl --kubeconfig $config --request-timeout 30s get --raw /version"
        ask = f"config={kubeadm_config.BOOTSTRAP_KUBECONFIG}; {given}; {serves} && {known}"

        def check(result: Result) -> CheckResult:
            return join.done() or result.status == 0, result.output[-200:] or "no response"

        # A timeout is no error: the restart only saves time, and kubeadm tells whether the node joins.
        with contextlib.suppress(TimedOut):
            self._up.wait(
                lambda: node.run(["sh", "-c", ask], check=False, show=False),
                check,
                within=API,
                every=0.2,
                what=f"the API of {node.name}",
            )
            if not join.done():
                node.run(["systemctl", "restart", "kubelet"])
