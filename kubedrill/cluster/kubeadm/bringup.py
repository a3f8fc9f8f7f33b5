"""The main sequence of `up`: boot nodes, run kubeadm on them, and wait for a Ready cluster.

To save time, most steps start their work in a thread pool and return. A later step waits for the
results that it needs.
"""

import contextlib
import threading
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field

from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.kube import client, network
from kubedrill.cluster.kube.client import Kube
from kubedrill.cluster.kube.environment import REAL, Environment
from kubedrill.cluster.kubeadm import bare_nodes, init_phases, kubeadm_config, node_specs
from kubedrill.cluster.kubeadm.context import KUBEADM_SECONDS, BringUpContext
from kubedrill.cluster.kubeadm.kubeadm import run_kubeadm
from kubedrill.cluster.kubeadm.node_specs import BALANCER, NodeImages
from kubedrill.cluster.kubeadm.repair import deleted_nodes, losses
from kubedrill.cluster.kubeadm.steps import before_joins, node_boot, plugin_readiness, user_settings
from kubedrill.cluster.kubeadm.steps.first_control_plane import (
    FirstControlPlane,
    StartingCluster,
    prefer_init_error,
)
from kubedrill.cluster.kubeadm.steps.host_name import HostName
from kubedrill.cluster.kubeadm.steps.joins import Joins
from kubedrill.cluster.kubeadm.steps.readiness import await_dns_nodes, await_ready_cluster
from kubedrill.cluster.nodes.base import File, Node, Provider
from kubedrill.cluster.nodes.metadata import READY_MARKER_FILE, has_file
from kubedrill.system import parallel
from kubedrill.system.errors import KubedrillError
from kubedrill.system.masking import masks
from kubedrill.system.parallel import Future
from kubedrill.system.terminal.console import Reporter

_CA_PATH = "/etc/kubernetes/pki/ca.crt"


@dataclass
class _State:
    """The state that the steps of one bring-up share.

    Args:
        publish: stores the text of admin.conf for the user, and returns a kubeconfig for this host.
        nodes: by key. Each future completes once its node has booted.
        may_boot_other_nodes: usually set once the leader's kubelet runs.
        new_cluster: the running `kubeadm init`; None if the cluster existed before.
        discovery_file: the content of the file with which `kubeadm join` finds the API.
        host_name: yields the object that adds a DNS name for the user's machine to the cluster.
        second_member_joined: set once a second control plane has joined etcd.
        late_dns_installs: holds the installation of CoreDNS, if that waits for Ready workers.
    """

    pool: parallel.ThreadPool
    publish: Callable[[str], str]
    first_key: str
    further_keys: list[str]
    worker_keys: list[str]
    nodes: dict[str, Future[Node]] = field(default_factory=dict)
    may_boot_other_nodes: threading.Event = field(default_factory=threading.Event)
    new_cluster: StartingCluster | None = None
    discovery_file: str = ""
    host_name: Future[HostName] = field(init=False)
    kubeconfig: str = ""
    api: Kube = field(init=False)
    second_member_joined: threading.Event = field(default_factory=threading.Event)
    late_dns_installs: list[Future[None]] = field(default_factory=list)
    control_plane_joins: list[Future[None]] = field(default_factory=list)
    worker_joins: list[Future[None]] = field(default_factory=list)

    @property
    def leader(self) -> Node:
        return self.nodes[self.first_key].result()

    @property
    def has_further_control_planes(self) -> bool:
        return bool(self.further_keys)


@dataclass(frozen=True)
class BringUpStep:
    """One step of a bring-up.

    Args:
        begin: does the step's work, or starts it in the background.
        after: the wait that this step comes after. It blocks until the step's preconditions hold.
    """

    name: str
    begin: Callable[[_State], None]
    after: Callable[[_State], None] = lambda _: None


@dataclass
class BringUp:
    """One bring-up of a cluster: creates its nodes, and joins them with kubeadm.

    Args:
        api_host: the address at which this machine reaches the API. With 127.0.0.1, the API's port
            is published on this machine as `api_port`.
        existing: the nodes that have joined already, by host name.
        proxy: URL of the HTTP proxy that leads to the API if Docker runs remotely; else ''.
        once_serving: called in the background with the leader of a new cluster, as soon as its API
            responds.
        reset: nodes that exist but must join again after a `kubeadm reset`, by host name.
        suspect: returns a cause that the caller knows for a cluster that does not become ready.
        plane_files: files to write into each new control plane before kubeadm runs.
        install_plugin: installs the user's network plugin, if there is one. It is called with all
            nodes and a kubeconfig, after the nodes have joined.
    """

    spec: ClusterSpec
    addresses: network.Addresses
    provider: Provider
    images: NodeImages
    api_port: int
    console: Reporter
    existing: dict[str, Node] = field(default_factory=dict)
    api_host: str = "127.0.0.1"
    proxy: str = ""
    once_serving: Callable[[Node], None] = lambda _: None
    reset: dict[str, Node] = field(default_factory=dict)
    suspect: Callable[[], KubedrillError | None] = lambda: None
    plane_files: Sequence[File] = ()
    install_plugin: Callable[[Sequence[Node], str], None] | None = None
    environment: Environment = REAL
    secrets: kubeadm_config.Secrets = field(default_factory=kubeadm_config.new_secrets)

    def __post_init__(self) -> None:
        self._context = BringUpContext(
            self.spec,
            self.addresses,
            self.provider,
            self.images.machine,
            self.console,
            self.existing,
            self.secrets,
            environment=self.environment,
        )
        self._joins = Joins(self._context)
        self._first_control_plane = FirstControlPlane(
            self._context,
            self.images.flannel_image,
            self.api_host,
            self.api_port,
            self.proxy,
            self.images.parts,
        )
        self._boots: list[Future[Node]] = []

    def run(self, publish: Callable[[str], str]) -> None:
        """Create the nodes that are missing, join them, and wait until the cluster is Ready.

        Args:
            publish: a function that stores the cluster's admin.conf for the user. It receives the
                text, and returns a kubeconfig that works from this machine.

        Raises:
            StepFailed: a step failed. The error names the node and the command, and has the end of
                the output.
        """
        masks.register(self.secrets.token, "token")
        masks.register(self.secrets.certificate_key, "key")
        self._context.reset = list(self.reset)
        for name in self.reset:
            self.console.say(f"{name} was reset by `kubeadm reset`: joining it again")

        first_key, *further_keys = self._list_control_planes_joined_first()
        worker_keys = [key for key in self.spec.node_keys() if key.startswith("worker")]
        pool = parallel.ThreadPool()
        state = _State(pool, publish, first_key, further_keys, worker_keys)
        try:
            with self.provider.kept_open():
                for step in self.steps():
                    step.after(state)
                    step.begin(state)
            pool.finish()
        except BaseException:
            # Tell the steps that are polling in other threads to stop. Do not wait for them, since
            # kubeadm may run for minutes.
            self._context.failed.set()
            pool.abandon()
            # Let nodes that are being created finish, so that deleting the cluster finds them.
            parallel.await_end(self._boots)
            raise

    def create_bare_nodes(self) -> None:
        """Create all nodes and prepare them for kubeadm, which a learner runs."""
        balancer_keys = [BALANCER] if self.spec.control_planes > 1 else []
        # The provider must learn of an error before the pool waits for its threads.
        with parallel.ThreadPool() as pool, self.provider.kept_open():
            boots = self._begin_boots(pool, [*balancer_keys, *self.spec.node_keys()])
            for key, boot in boots.items():
                node = boot.result()
                if key != BALANCER:
                    self._prepare_bare_node(node, key)

    def start_balancer(self) -> Node:
        """Create the load balancer alone, or start it if it exists.

        A cluster needs it for its second control plane.
        """
        return self._boot_node(BALANCER)

    def steps(self) -> list[BringUpStep]:
        """Return the steps in their order. CONTRIBUTING.md explains them under these names."""
        return [
            BringUpStep("boot the first control plane", self._boot_first_control_plane),
            BringUpStep(
                "queue the other nodes", self._queue_other_nodes, after=self._await_booted_nodes
            ),
            BringUpStep("kubeadm init", self._begin_init, after=self._await_slow_nodes),
            BringUpStep(
                "join control planes", self._join_control_planes, after=self._await_join_tokens
            ),
            BringUpStep("join workers", self._join_workers, after=self._await_second_etcd_member),
            BringUpStep(
                "publish the kubeconfig", self._publish_kubeconfig, after=self._await_end_of_init
            ),
            BringUpStep("install the network plugin", self._install_plugin),
            BringUpStep("install CoreDNS", self._queue_late_dns),
            BringUpStep("check the cluster", self._check_cluster, after=self._await_joins),
        ]

    def _boot_first_control_plane(self, state: _State) -> None:
        """Start booting the leader, the load balancer and external etcd; with VMs, all nodes."""
        keys = [state.first_key]
        if state.has_further_control_planes:
            keys = [BALANCER, *keys]
        # VMs boot slowly and use one CPU each, so start them all together.
        if self.spec.kind.is_vm:
            keys += [*state.further_keys, *state.worker_keys]
        state.nodes = self._begin_boots(state.pool, (*self.spec.etcd_keys(), *keys))

    def _await_booted_nodes(self, state: _State) -> None:
        for boot in list(state.nodes.values()):
            boot.result()

    def _queue_other_nodes(self, state: _State) -> None:
        """Schedule the other nodes to boot once the leader's kubelet runs.

        From then on the leader mostly waits, so CPU is free. There are two exceptions. Slow nodes
        boot immediately, so that they are done before `kubeadm init` needs all CPUs. And if further
        control planes join, the workers boot only later, in `_join_workers`.
        """
        are_slow = self._context.has_slow_nodes()
        keys = list(state.further_keys)
        if are_slow or not state.has_further_control_planes:
            keys += state.worker_keys
        new_keys = [key for key in keys if key not in state.nodes]
        state.nodes |= self._begin_boots(state.pool, new_keys, after=state.may_boot_other_nodes)
        if are_slow or self._context.has_joined(state.leader):
            state.may_boot_other_nodes.set()

    def _await_slow_nodes(self, state: _State) -> None:
        """If nodes are slow, say so, and wait until all of them have booted."""
        slowdown = self._context.slowdown()
        if slowdown > 1:
            self.console.say(
                f"nodes are {slowdown:g} times slower than real hardware: timeouts are stretched"
            )
            self._await_booted_nodes(state)

    def _begin_init(self, state: _State) -> None:
        """Begin `kubeadm init`, or prepare an existing cluster for joins.

        Return once the API serves.
        """
        context = self._context
        leader = state.leader
        if self.spec.kind.is_pod:  # the host is in another cluster, so ask a node about it
            context.base_facts = node_specs.with_facts_of_host(context.base_facts, leader)
        etcd_nodes = {key: state.nodes[key].result() for key in self.spec.etcd_keys()}
        before_joins.start_external_etcd(context, etcd_nodes, leader)
        state.host_name = state.pool.start(
            HostName, context, leader, is_docker_remote=bool(self.proxy)
        )

        if context.has_joined(leader):
            before_joins.prepare_for_new_nodes(context, self._first_control_plane, leader)
            ca = leader.run(["cat", _CA_PATH], show=False).stdout
        else:
            ca = self._start_new_cluster(state).ca
        state.discovery_file = self._render_discovery_file(ca)

    def _render_discovery_file(self, ca: str) -> str:
        # With an authentication-config, the API server may refuse the anonymous request with which
        # `kubeadm join` begins. The discovery file then needs the token.
        needs_login = "authentication-config" in self.spec.extra_args.get("apiserver", {})
        token = self.secrets.token if needs_login else ""
        endpoint = self.addresses.endpoint(self.spec)
        return kubeadm_config.discovery_file(ca, endpoint, token)

    def _start_new_cluster(self, state: _State) -> StartingCluster:
        """Run `kubeadm init` until the API serves, then begin the work that needs only the API."""
        balancer = state.nodes[BALANCER].result() if state.has_further_control_planes else None
        cluster = self._first_control_plane.begin(
            state.leader, state.may_boot_other_nodes, balancer
        )
        state.new_cluster = cluster
        state.pool.start(self.once_serving, state.leader)
        if not init_phases.is_dns_delayed(self.spec):
            state.pool.start(
                lambda: state.host_name.result().add_to_new_coredns(cluster.api, cluster.init.done)
            )
        return cluster

    def _await_join_tokens(self, state: _State) -> None:
        """Wait until `kubeadm init` has created everything that joining nodes need.

        They need its ConfigMaps, tokens and RBAC rules. The ConfigMap cluster-info comes last, so
        it is the signal. On real hardware it appears a second before `kubeadm init` ends; the rest
        only waits for the controllers and installs add-ons. With slow nodes, wait for the whole
        command.
        """
        cluster = state.new_cluster
        if cluster is None:  # an existing cluster has all of that already
            return
        if self._context.has_slow_nodes():
            cluster.init.result()
            return
        with prefer_init_error(cluster.init):
            self._context.wait(
                lambda: (
                    cluster.init.done() or cluster.api.has_config_map("kube-public", "cluster-info")
                ),
                lambda is_done: (is_done, "kubeadm has not come so far"),
                within=KUBEADM_SECONDS,
                every=0.1,
                what="kubeadm's bootstrap tokens",
                transient=(client.ApiUnavailable,),
            )

    def _join_control_planes(self, state: _State) -> None:
        """Join the further control planes in the background, each once it has booted."""
        if not state.has_further_control_planes:
            return
        boots = {key: state.nodes[key] for key in state.further_keys}
        joins = state.pool.start(
            self._joins.join_control_planes,
            state.leader,
            boots,
            state.discovery_file,
            state.second_member_joined,
        )
        state.control_plane_joins = [joins]

    def _await_second_etcd_member(self, state: _State) -> None:
        """Delay the workers until etcd has a second member, so that control planes get the CPUs."""
        if not state.has_further_control_planes or self._context.has_slow_nodes():
            return
        (joins,) = state.control_plane_joins
        cluster = state.new_cluster
        error_handler = prefer_init_error(cluster.init) if cluster else contextlib.nullcontext()
        with error_handler:
            self._context.wait(
                lambda: state.second_member_joined.is_set() or joins.done(),
                lambda is_done: (is_done, "still joining"),
                within=3 * KUBEADM_SECONDS,
                every=0.1,
                what="the second member of etcd",
            )
        if joins.done():
            joins.result()  # raises if a join failed, before any worker is booted in vain

    def _join_workers(self, state: _State) -> None:
        """Boot the workers, and start their joins in the background.

        Each worker's kubelet waits for the event `api_ready` before it requests its certificate. If
        it asked too early, it would back off and become Ready later.
        """
        cluster = state.new_cluster
        api_ready = threading.Event()
        new_keys = [key for key in state.worker_keys if key not in state.nodes]
        state.nodes |= self._begin_boots(state.pool, new_keys)
        if cluster is None:  # the cluster existed before, and its API is ready
            api_ready.set()
        elif state.has_further_control_planes or self._context.has_slow_nodes():
            # Wait for the controller manager, which signs the certificates; a kubelet that asks
            # earlier becomes Ready 10 to 20 s later. With several control planes it is running by
            # now anyway. On slow nodes, concurrent joins would delay its start.
            with prefer_init_error(cluster.init), self._context.step("controllers running"):
                self._first_control_plane.await_controllers(state.leader, cluster.api)
            api_ready.set()

        for key in state.worker_keys:
            join = state.pool.start(
                self._joins.join_worker, state.nodes[key], key, state.discovery_file, api_ready
            )
            state.worker_joins.append(join)
        if cluster and not api_ready.is_set():
            # With one control plane, the joins have already started. Release the kubelets once the
            # API is ready: an earlier request would fail, and be retried only after 2 s.
            with prefer_init_error(cluster.init):
                self._first_control_plane.await_ready_api(state.leader, cluster.api)
            api_ready.set()

    def _await_end_of_init(self, state: _State) -> None:
        if state.new_cluster:
            state.new_cluster.init.result()

    def _publish_kubeconfig(self, state: _State) -> None:
        """Hand admin.conf to the user, and connect with it.

        In an existing cluster, register deleted nodes again.
        """
        admin_conf = state.leader.run(["cat", "/etc/kubernetes/admin.conf"], show=False).stdout
        state.kubeconfig = state.publish(admin_conf)
        state.api = self._context.open_api(state.kubeconfig)
        if self.existing:
            nodes = [boot.result() for boot in state.nodes.values()]
            joined_nodes = [node for node in nodes if self._context.has_joined(node)]
            deleted_nodes.register_again(
                self.spec,
                joined_nodes,
                state.api,
                self.console,
                self._context.slowdown(),
                self.environment.clock,
            )

    def _install_plugin(self, state: _State) -> None:
        """Install the user's network plugin once all nodes have joined, and wait for its pods."""
        if self.install_plugin:
            self._await_joins(state)
            nodes = [state.nodes[key].result() for key in self.spec.node_keys()]
            self.install_plugin(nodes, state.kubeconfig)
            plugin_readiness.await_agents(self._context, state.api)

    def _queue_late_dns(self, state: _State) -> None:
        """Install CoreDNS in the background, if `kubeadm init` has left it out."""
        host_name = state.host_name.result()
        if init_phases.is_dns_delayed(self.spec):
            state.late_dns_installs = [state.pool.start(self._install_dns, state, host_name)]

    def _install_dns(self, state: _State, host_name: HostName) -> None:
        """Install CoreDNS once its nodes are Ready, unless an earlier `up` has installed it."""
        context = self._context
        leader = state.leader
        # Without workers, the control planes take pods.
        keys = state.worker_keys or (state.first_key, *state.further_keys)
        for join in state.worker_joins if state.worker_keys else state.control_plane_joins:
            join.result()
        # The phase must not run twice, because kubeadm would try to migrate the Corefile from a
        # version that it does not know. A cluster that was ready once has run it.
        if context.has_joined(leader) and (
            has_file(leader, READY_MARKER_FILE) or state.api.coredns()
        ):
            return
        await_dns_nodes(context, state.api, keys)
        with context.step("CoreDNS"), parallel.ThreadPool() as pool:
            phase = pool.start(
                run_kubeadm,
                leader,
                init_phases.install_coredns(),
                timeout=context.kubeadm_timeout,
                name="kubeadm-init",
                part="-coredns",
            )
            host_name.add_to_new_coredns(state.api, phase.done)
            phase.result()

    def _await_joins(self, state: _State) -> None:
        for work in (*state.control_plane_joins, *state.worker_joins, *state.late_dns_installs):
            work.result()

    def _check_cluster(self, state: _State) -> None:
        """Wait until the cluster is Ready, add the DNS name of the host, and mark the success."""
        host_name = state.host_name.result()
        nodes = [state.nodes[key].result() for key in self.spec.node_keys()]
        hosts_files = state.pool.start(host_name.add_to_nodes, nodes)
        await_ready_cluster(self._context, state.api, state.leader, self.suspect)
        if self.spec.network == "none":  # the user installs a network plugin by hand
            plugin_readiness.spread_dns(self._context, state.api, state.leader)
        user_settings.await_kubelets(self._context, state.api, state.leader)
        hosts_files.result()
        host_name.add_to_running_coredns(state.api)
        # Mark every control plane, because any of them may be lost.
        keys = (state.first_key, *state.further_keys)
        control_planes = [state.nodes[key].result() for key in keys]
        losses.write_ready_markers({node.name: node for node in control_planes})

    def _list_control_planes_joined_first(self) -> list[str]:
        """Return the keys of all control planes, with those that have already joined first.

        The first key becomes the leader, so an existing cluster is led by a working node.
        """
        keys = [key for key in self.spec.node_keys() if key.startswith("control-plane")]
        return sorted(
            keys, key=lambda key: kubeadm_config.node_name(self.spec, key) not in self.existing
        )

    def _begin_boots(
        self, pool: parallel.ThreadPool, keys: Iterable[str], after: threading.Event | None = None
    ) -> dict[str, Future[Node]]:
        """Boot nodes in the background, once the event `after` is set.

        Return their futures by key.
        """

        def boot(key: str) -> Node:
            if after is not None:
                self._context.wait(
                    after.is_set,
                    lambda is_set: (is_set, "still waiting"),
                    within=KUBEADM_SECONDS,
                    every=0.05,
                    what="its turn",
                )
            node = self._boot_node(key)
            is_new = not self._context.has_joined(node)
            if self.plane_files and node.role == "control-plane" and is_new:
                node.write(self.plane_files)
            return node

        boots = {key: pool.start(boot, key) for key in keys}
        self._boots += boots.values()
        return boots

    def _boot_node(self, key: str) -> Node:
        """Create a node, or start the existing one. Return once its containerd or HAProxy runs."""
        name = kubeadm_config.node_name(self.spec, key)
        existing_node = self.existing.get(name) or self.reset.get(name)
        if existing_node:
            node = node_boot.start_node(self._context, existing_node)
        else:
            published_port = self.api_port if self.api_host == "127.0.0.1" else None
            node = node_boot.create_node(self._context, key, self.images, published_port)
        node_boot.confine(self._context, node)
        return node

    def _prepare_bare_node(self, node: Node, key: str) -> None:
        """Give a node the files, image tags and packages that kubeadm tutorials expect."""
        spec = self.spec
        facts = self._context.read_node_facts()
        flannel = self.images.flannel_image
        node.write(bare_nodes.list_files(spec, self.addresses, facts, self.secrets, flannel, key))
        node.run(bare_nodes.build_tag_images_command(spec.version()))
        node.run(bare_nodes.build_register_packages_command(spec.version()), show=False)
        host_name = HostName(self._context, node, is_docker_remote=bool(self.proxy))
        host_name.add_to_nodes([node])
