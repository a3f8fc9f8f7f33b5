"""The steps that turn running nodes into a Ready cluster. Each step can be repeated."""

from __future__ import annotations

import contextlib
import shlex
import threading
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from dataclasses import dataclass, field

from kubedrill.bootstrap import (
    bare_nodes,
    before_joins,
    deleted_nodes,
    init_phases,
    kubeadm_config,
    losses,
    node_specs,
    user_settings,
)
from kubedrill.bootstrap.context import KUBEADM, BringUpContext
from kubedrill.bootstrap.first_control_plane import FirstControlPlane, StartingCluster, prefer_init_error
from kubedrill.bootstrap.flannel_restarts import FlannelRestarts
from kubedrill.bootstrap.host_name import HostName
from kubedrill.bootstrap.joins import Joins
from kubedrill.bootstrap.node_specs import BALANCER, NodeImages
from kubedrill.config.spec import ClusterSpec
from kubedrill.errors import KubedrillError
from kubedrill.kube import checks, client, network
from kubedrill.kube.client import Kube
from kubedrill.kube.diagnosis.missing_pods import MissingPods
from kubedrill.providers import speed
from kubedrill.providers.base import File, Node, Provider
from kubedrill.providers.metadata import READY, has_file
from kubedrill.system.wait import CheckResult
from kubedrill.terminal.console import Reporter

_CA = "/etc/kubernetes/pki/ca.crt"
# Limits in seconds, not expectations: five times what a slow machine with two cores took.
_BOOT = 60
_READY = 300
# Seconds after the last join in which only the last components to appear are checked. They usually take 3 s.
_SOON = 60


@dataclass
class _Run:
    """State that the steps of one bring-up hand on. `first`, `others` (control planes) and `workers` are node keys."""

    pool: ThreadPoolExecutor
    publish: Callable[[str], str]
    first: str
    others: list[str]
    workers: list[str]
    nodes: dict[str, Future[Node]] = field(default_factory=dict)
    init_begun: threading.Event = field(default_factory=threading.Event)
    start: StartingCluster | None = None
    discovery: str = ""
    host_name: Future[HostName] = field(init=False)
    api: Kube = field(init=False)
    second_member: threading.Event = field(default_factory=threading.Event)
    late_dns: list[Future[None]] = field(default_factory=list)
    plane_joins: list[Future[None]] = field(default_factory=list)
    worker_joins: list[Future[None]] = field(default_factory=list)

    @property
    def leader(self) -> Node:
        """The first control plane."""
        return self.nodes[self.first].result()


@dataclass(frozen=True)
class BringUpStep:
    """One step of a bring-up.

    Args:
        begin: does its work, or starts it in the background.
        after: waits for the work of earlier steps that this one needs.
    """

    name: str
    begin: Callable[[_Run], None]
    after: Callable[[_Run], None] = lambda _: None


@dataclass
class BringUp:
    """One bring-up of a cluster: creates its nodes, and joins them with kubeadm.

    Args:
        api_host: if this is 127.0.0.1, the API's port is published on this machine. Otherwise it is the address of a
            node.
        once_serving: gets the first control plane of a new cluster as soon as its API serves. It runs beside the joins.
        reset: nodes that exist, and must join again after a `kubeadm reset`.
        suspect: returns a reason, known from elsewhere, why the cluster does not become ready.
        plane_files: each new control plane gets them before kubeadm runs.
    """

    spec: ClusterSpec
    addresses: network.Addresses
    provider: Provider
    made: NodeImages
    api_port: int
    console: Reporter
    existing: dict[str, Node] = field(default_factory=dict)
    api_host: str = "127.0.0.1"
    proxy: str = ""
    once_serving: Callable[[Node], None] = lambda _: None
    reset: dict[str, Node] = field(default_factory=dict)
    suspect: Callable[[], KubedrillError | None] = lambda: None
    plane_files: Sequence[File] = ()

    def __post_init__(self) -> None:
        self._keys = kubeadm_config.new_secrets()
        self._up = BringUpContext(
            self.spec, self.addresses, self.provider, self.made.machine, self.console, self.existing, self._keys
        )
        self._joins = Joins(self._up)
        host, port = self.api_host, self.api_port
        self._first = FirstControlPlane(self._up, self.made.flannel_image, host, port, self.proxy, self.made.parts)
        self._making: list[Future[Node]] = []

    def run(self, publish: Callable[[str], str]) -> None:
        """Create the nodes that are missing, join them, and wait until the cluster is Ready.

        Args:
            publish: receives admin.conf as soon as the file exists, and returns a kubeconfig that works on this
                machine.

        Raises:
            StepFailed: a step failed. The error names the node and the command, and has the end of the output.
        """
        self.console.redact(self._keys.token, self._keys.certificate_key)
        self._up.reset = list(self.reset)
        for name in self.reset:
            self.console.say(f"{name} was reset by `kubeadm reset`: joining it again")
        first, *others = self._planes_in_order()
        workers = [key for key in self.spec.node_keys() if key.startswith("worker")]
        pool = ThreadPoolExecutor(max_workers=16, thread_name_prefix="up")
        run = _Run(pool, publish, first, others, workers)
        try:
            with self.provider.kept_open():
                for step in self.steps():
                    step.after(run)
                    step.begin(run)
        except BaseException:
            # Steps that wait in other threads stop at their next look at this flag.
            self._up.failed.set()
            pool.shutdown(wait=False, cancel_futures=True)
            # Some nodes may be in the middle of their creation. The next removal of the cluster must find them.
            wait([future for future in self._making if not future.done()])
            raise
        pool.shutdown()

    def steps(self) -> list[BringUpStep]:
        """Return the steps in their order. docs/how-it-works.md explains them under these names."""
        return [
            BringUpStep("boot the first control plane", self._boot_first_control_plane),
            BringUpStep("queue the other nodes", self._queue_other_nodes, after=self._await_booted_nodes),
            BringUpStep("kubeadm init", self._init, after=self._await_slow_nodes),
            BringUpStep("join control planes", self._join_control_planes, after=self._await_join_tokens),
            BringUpStep("join workers", self._join_workers, after=self._await_second_etcd_member),
            BringUpStep("publish the kubeconfig", self._publish_kubeconfig, after=self._await_end_of_init),
            BringUpStep("install CoreDNS", self._install_late_dns),
            BringUpStep("check the cluster", self._check_cluster, after=self._await_joins),
        ]

    def _boot_first_control_plane(self, run: _Run) -> None:
        early = [BALANCER, run.first] if run.others else [run.first]
        if self.spec.kind.virtual:  # a VM boots slowly, and uses no more than one processor
            early += [*run.others, *run.workers]
        run.nodes = self._boot(run.pool, (*self.spec.etcd_keys(), *early))

    def _await_booted_nodes(self, run: _Run) -> None:
        for made in list(run.nodes.values()):
            made.result()

    def _queue_other_nodes(self, run: _Run) -> None:
        """Let the other nodes boot once the first kubelet runs: from then on, the first control plane mostly waits.

        Slow nodes boot before `kubeadm init`, which needs all processors. If further control planes join, workers boot
        later: they have time.
        """
        slow = self._up.slow()
        meanwhile = run.others if run.others and slow == 1 else [*run.others, *run.workers]
        run.nodes |= self._boot(run.pool, [key for key in meanwhile if key not in run.nodes], run.init_begun)
        if slow > 1 or self._up.joined(run.leader):
            run.init_begun.set()

    def _await_slow_nodes(self, run: _Run) -> None:
        if (slow := self._up.slow()) > 1:
            self.console.say(f"nodes are {slow:g} times slower than real hardware: timeouts are stretched")
            self._await_booted_nodes(run)

    def _init(self, run: _Run) -> None:
        """Begin `kubeadm init`, unless the cluster exists. Return once the API serves."""
        leader = run.leader
        if self.spec.kind.elsewhere:
            self._up.real = node_specs.with_facts_of_host(self._up.real, leader)
        members = {key: run.nodes[key].result() for key in self.spec.etcd_keys()}
        before_joins.start_external_etcd(self._up, members, leader)
        run.host_name = run.pool.submit(HostName, self._up, leader, away=bool(self.proxy))
        if self._up.joined(leader):
            before_joins.readmit(self._up, self._first, leader)
            ca = leader.run(["cat", _CA], show=False).stdout
        else:
            balancer = run.nodes[BALANCER].result() if run.others else None
            run.start = start = self._first.begin(leader, run.init_begun, balancer)
            run.pool.submit(self.once_serving, leader)
            if not init_phases.dns_later(self.spec):
                run.pool.submit(lambda: run.host_name.result().early(start.api, start.init.done))
            ca = start.ca
        token = self._keys.token if "authentication-config" in self.spec.extra_args.get("apiserver", {}) else ""
        run.discovery = kubeadm_config.discovery_file(ca, self.addresses.endpoint(self.spec), token)

    def _join_control_planes(self, run: _Run) -> None:
        """Begin their joins, which take longest. Until etcd has its second member, they get all processors."""
        if not run.others:
            return
        made = {key: run.nodes[key] for key in run.others}
        planes = run.pool.submit(self._planes, run.leader, made, run.discovery, run.second_member)
        run.plane_joins = [planes]

    def _await_second_etcd_member(self, run: _Run) -> None:
        if not run.others or self._up.slow() > 1:
            return
        (planes,) = run.plane_joins
        with prefer_init_error(run.start.init) if run.start else contextlib.nullcontext():
            self._up.wait(
                lambda: run.second_member.is_set() or planes.done(),
                lambda yes: (yes, "still joining"),
                within=3 * KUBEADM,
                every=0.1,
                what="the second member of etcd",
            )
        if planes.done():
            planes.result()  # if they failed, no worker is needed

    def _join_workers(self, run: _Run) -> None:
        """Begin their joins. Their kubelets start once they can get their certificates."""
        start, turn = run.start, threading.Event()
        run.nodes |= self._boot(run.pool, [key for key in run.workers if key not in run.nodes])
        if start is None:
            turn.set()
        elif run.others or self._up.slow() > 1:
            # With several control planes, the controllers work by now. On slow nodes, joins at the same time would
            # delay them.
            self._controllers_work(run.leader, start)
            turn.set()
        run.worker_joins = [
            run.pool.submit(self._joins.worker, run.nodes[key], key, run.discovery, turn) for key in run.workers
        ]
        if start is None:
            return
        if not turn.is_set():
            # A kubelet that requests its certificate before the API is ready tries again only 2 s later.
            with prefer_init_error(start.init):
                self._first.is_ready(run.leader, start.api)
            turn.set()

    def _await_end_of_init(self, run: _Run) -> None:
        if run.start:
            run.start.init.result()

    def _publish_kubeconfig(self, run: _Run) -> None:
        admin_conf = run.leader.run(["cat", "/etc/kubernetes/admin.conf"], show=False).stdout
        run.api = Kube(run.publish(admin_conf), timeout=self._up.limit(5))
        if self.existing:
            nodes = [made.result() for made in run.nodes.values()]
            joined = [node for node in nodes if self._up.joined(node)]
            deleted_nodes.register_again(self.spec, joined, run.api, self.console, self._up.slow())

    def _install_late_dns(self, run: _Run) -> None:
        host_name = run.host_name.result()
        if init_phases.dns_later(self.spec):
            run.late_dns = [run.pool.submit(self._dns, run.api, run.leader, run.worker_joins, host_name)]

    def _await_joins(self, run: _Run) -> None:
        for work in (*run.plane_joins, *run.worker_joins, *run.late_dns):
            work.result()

    def _check_cluster(self, run: _Run) -> None:
        """Wait until all nodes are Ready, and let nodes and pods resolve the host's name."""
        api, host_name = run.api, run.host_name.result()
        hosts = run.pool.submit(host_name.to_nodes, [run.nodes[key].result() for key in self.spec.node_keys()])
        self._ready(api, run.leader)
        user_settings.await_kubelets(self._up, api, run.leader)
        hosts.result()
        host_name.to_coredns(api)
        # Every control plane gets the mark, because any of them may be lost.
        planes = [run.nodes[key].result() for key in (run.first, *run.others)]
        losses.mark_cluster({node.name: node for node in planes})

    def _planes_in_order(self) -> list[str]:
        """Return the keys of all control planes. The first leads the bring-up: one that has joined, if any has."""
        planes = [key for key in self.spec.node_keys() if key.startswith("control-plane")]
        return sorted(planes, key=lambda key: kubeadm_config.node_name(self.spec, key) not in self.existing)

    def _planes(self, leader: Node, made: Mapping[str, Future[Node]], discovery: str, second: threading.Event) -> None:
        """Join further control planes. Their members of etcd follow one another, and everything else runs at once.

        Args:
            second: set once one of them has its member of etcd.
        """
        # The pool of `up` would let many joining workers go first.
        own = ThreadPoolExecutor(max_workers=4 * len(made), thread_name_prefix="up_planes")
        joining: list[Future[None]] = []
        try:
            prepared = {key: own.submit(self._joins.prepare, node, key, discovery) for key, node in made.items()}
            for key, made_node in made.items():
                node = made_node.result()
                prepared[key].result()
                if self.spec.etcd == "stacked":
                    joining.append(own.submit(self._joins.member, node))
                    self._joins.until_it_votes(leader, node, joining[-1])
                joining.append(own.submit(self._joins.plane, node))
                joining.append(own.submit(self._joins.wake_kubelet, node, joining[-1]))
                second.set()
            for each in joining:
                each.result()
        finally:
            own.shutdown(wait=False, cancel_futures=True)

    def _await_join_tokens(self, run: _Run) -> None:
        """Wait until kubeadm has created what joining nodes need: configuration, tokens and RBAC, then cluster-info.

        On real hardware this is one second before `kubeadm init` ends. Joining nodes do not need the rest of it, which
        waits for the controllers and installs add-ons.
        """
        start = run.start
        if start is None:
            return
        if self._up.slow() > 1:
            start.init.result()
            return

        def ready() -> bool:
            return start.init.done() or start.api.has_config_map("kube-public", "cluster-info")

        with prefer_init_error(start.init):
            self._up.wait(
                ready,
                lambda yes: (yes, "kubeadm has not come so far"),
                within=KUBEADM,
                every=0.1,
                what="kubeadm's bootstrap tokens",
                transient=(client.ApiUnavailable,),
            )

    def _boot(
        self, pool: ThreadPoolExecutor, keys: Iterable[str], after: threading.Event | None = None
    ) -> dict[str, Future[Node]]:
        def node(key: str) -> Node:
            if after is not None:
                self._up.wait(
                    after.is_set, lambda yes: (yes, "still waiting"), within=KUBEADM, every=0.05, what="its turn"
                )
            made = self._node(key)
            if self.plane_files and made.role == "control-plane" and not self._up.joined(made):
                made.write(self.plane_files)
            return made

        nodes = {key: pool.submit(node, key) for key in keys}
        self._making += nodes.values()
        return nodes

    def bare(self) -> None:
        """Create all nodes and prepare them for kubeadm, which a learner runs."""
        spec, keys = self.spec, self.spec.node_keys()
        with self.provider.kept_open(), ThreadPoolExecutor(max_workers=16, thread_name_prefix="up") as pool:
            nodes = self._boot(pool, [*([BALANCER] if spec.control_planes > 1 else []), *keys])
            for key, made in nodes.items():
                node = made.result()
                if key in keys:
                    flannel = self.made.flannel_image
                    node.write(bare_nodes.files(spec, self.addresses, self._up.machine(), self._keys, flannel, key))
                    node.run(bare_nodes.name_images(spec.version()))
                    node.run(bare_nodes.register_packages(spec.version()), show=False)
                    HostName(self._up, node, away=bool(self.proxy)).to_nodes([node])

    def balancer(self) -> Node:
        """Create the load balancer alone, or start it if it exists. A cluster needs it for its second control plane."""
        return self._node(BALANCER)

    def _node(self, key: str) -> Node:
        """Create a node, or start the existing one. Return once its containerd or HAProxy runs."""
        name = kubeadm_config.node_name(self.spec, key)
        role = node_specs.role_of(key)
        service = "haproxy" if key == BALANCER else "containerd"
        start = ["systemctl", "start", service]
        node = self.existing.get(name) or self.reset.get(name)
        ran = node is not None and node.state() == "running"
        with self._up.step(f"{name}: {'already running' if ran else 'started'}"):
            if node is None:
                published = self.api_port if self.api_host == "127.0.0.1" else None
                made_of = node_specs.node_spec(self.spec, key, self.addresses, self.made, published)
                node = self.provider.create_node(self.spec.name, made_of)
                if role == "load-balancer":
                    node.write([node_specs.haproxy(self.spec, self.addresses)])
                    # The boot may have started HAProxy already, with the distribution's file, which opens no port.
                    start = ["systemctl", "restart", service]
                elif settings := node_specs.containerd_proxy(self.spec, self.addresses, self.made.proxy):
                    node.write([settings])
                    # systemd may have read its units and started containerd before the file existed.
                    start = ["sh", "-c", f"systemctl daemon-reload && systemctl restart {service}"]
            elif node.state() == "stopped":
                node.start()
            elif node.state() == "paused":
                node.resume()
            if self.spec.network == "none" and role != "load-balancer":
                start = ["sh", "-c", f"{node_specs.NO_CNI} && {shlex.join(start)}"]
            made, boot = node, self._up.limit(_BOOT)
            # `systemctl start` waits for the start that the boot has already begun. Polling would cost a process for
            # each look. The command fails as long as systemd does not listen.
            self._up.wait(
                lambda: made.run(start, check=False, show=False, timeout=boot),
                lambda found: (found.status == 0, f"{shlex.join(start)}: {found.output.strip()}"),
                within=_BOOT,
                every=0.1,
                what=f"{service} on {name}",
            )
            if name not in self.existing and name not in self.reset:
                self._equip(node, key)
        return node

    def _equip(self, node: Node, key: str) -> None:
        """Check that a new node has IPv6 if it needs that, and give it its own kubelet if it has one."""
        if self.spec.ip_family != "ipv4" and key == "control-plane-1":
            node_specs.require_ipv6(node)
        if bundle := self.made.kubelets.get(key):
            bundle.install(node, "kubelet")

    def _dns(self, api: Kube, leader: Node, joins: list[Future[None]], host_name: HostName) -> None:
        """Install CoreDNS once the workers are Ready, unless the cluster was ready before."""
        for join in joins:
            join.result()
        if self._up.joined(leader) and has_file(leader, READY):
            return
        workers = [
            kubeadm_config.node_name(self.spec, key) for key in self.spec.node_keys() if key.startswith("worker")
        ]
        self._up.wait(
            api.cluster,
            lambda seen: checks.nodes_ready(seen.nodes, workers),
            within=_READY,
            every=0.3,
            what="workers to run CoreDNS",
            transient=(client.ApiUnavailable,),
        )
        with self._up.step("CoreDNS"), ThreadPoolExecutor(max_workers=1, thread_name_prefix="up_dns") as own:
            phase = own.submit(self._up.run_kubeadm, leader, init_phases.coredns(), "kubeadm-init", "-coredns")
            host_name.early(api, phase.done)
            phase.result()

    def _controllers_work(self, leader: Node, start: StartingCluster) -> None:
        """Wait until the controllers run that give joining kubelets their certificates.

        A kubelet that joins earlier backs off while it waits for its certificate, and is Ready 10 to 20 s later.
        """
        with prefer_init_error(start.init), self._up.step("controllers running"):
            self._first.controllers_work(leader, start.api)

    def _ready(self, api: Kube, leader: Node) -> None:
        wanted = [kubeadm_config.node_name(self.spec, key) for key in self.spec.node_keys()]
        own = self.spec.network == "flannel"
        able, whole = checks.nodes_able(wanted), checks.cluster_ready(wanted, flannel=own)
        namespaces, starting = ("kube-system", network.FLANNEL_NAMESPACE), 0 if self.existing else _READY
        missing = MissingPods(api, self.spec.name, wanted, namespaces, starting=starting)
        flannel = FlannelRestarts(leader, speed.patience(self._up.slow()))
        soon = time.monotonic() + (self._up.limit(_SOON) if own else 0)

        def look() -> CheckResult:
            # At first, check only what comes last: CoreDNS, whose pods wait for flannel, and nodes, which wait for
            # flannel's lease. Each check is a single request. A check of the whole cluster takes three more, while no
            # core is idle. If the cluster is not ready soon, something else may be missing, which only that check
            # finds.
            if time.monotonic() < soon:
                dns = checks.available(api.coredns(), "CoreDNS", 1)
                if not dns[0]:
                    return dns
                nodes = able(api.nodes())
                if not nodes[0]:
                    return nodes
            seen = api.cluster()
            verdict = whole(seen)
            if own and not verdict[0]:
                flannel.look(seen.nodes, api.pods(network.FLANNEL_NAMESPACE))
            return verdict

        with self._up.step(checks.goal(flannel=own)):
            self._up.wait(
                look,
                lambda verdict: verdict,
                within=_READY,
                every=0.1,
                what="a cluster that is ready",
                transient=(client.ApiUnavailable,),
                because=lambda: self.suspect() or missing.why(),
            )
