"""Run `kubeadm init` in parts, and apply flannel as soon as the API answers."""

from __future__ import annotations

import contextlib
import itertools
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Executor, Future, ThreadPoolExecutor
from dataclasses import dataclass
from typing import TypeVar

from kubedrill.bootstrap import crash_loops, init_phases, kubeadm_config, node_specs, user_settings
from kubedrill.bootstrap.context import API, BringUpContext
from kubedrill.config.parts import VOLUMES, Parts, find
from kubedrill.errors import KubedrillError, TimedOut
from kubedrill.images.nodes import essentials
from kubedrill.kube import client, network, retry
from kubedrill.kube.access import kubeconfig
from kubedrill.kube.client import Kube
from kubedrill.kube.components import loadbalancer
from kubedrill.kube.components.storage import volumes_manifest
from kubedrill.providers import speed
from kubedrill.providers.base import File, Node
from kubedrill.providers.metadata import JOINED
from kubedrill.system.wait import CheckResult

T = TypeVar("T")

# Seconds between two checks for crash loops during a wait.
_CLOSER = 10


@dataclass(frozen=True)
class StartingCluster:
    """A new cluster whose API answers, while `kubeadm init` may still run its last phases."""

    init: Future[None]
    api: Kube
    ca: str


@contextlib.contextmanager
def prefer_init_error(init: Future[None]) -> Iterator[None]:
    """If `kubeadm init` has failed, raise its error instead of errors that follow from it."""
    try:
        yield
    except KubedrillError:
        if init.done():
            init.result()
        raise


@contextlib.contextmanager
def _logs_tell(node: Node, *parts: str) -> Iterator[None]:
    """When a wait times out, add to the error which pod logs to read, and the last words of containers that crashed."""
    try:
        yield
    except TimedOut as error:
        logs = " and ".join(f"{node.name}/pods/kube-system_{part}-*" for part in parts)
        said: list[str] = []
        with contextlib.suppress(KubedrillError):  # the node may be gone
            for crash in crash_loops.seen(node):
                said += [f"{crash.part}, started again {crash.times} times, said: {line}" for line in crash.words]
        raise TimedOut(
            error.what, evidence=[*error.evidence, *said], todo=[f"read why in the logs that are kept: {logs}"]
        ) from error


@contextlib.contextmanager
def _kept(node: Node) -> Iterator[list[File]]:
    """Yield a list of files, and write them to the node if an error occurs. After a success, the caller writes them."""
    files: list[File] = []
    try:
        yield files
    except KubedrillError:
        with contextlib.suppress(KubedrillError):
            node.write(files)
        raise


@dataclass(frozen=True)
class FirstControlPlane:
    """The first control plane of a cluster, and the steps that create it.

    Args:
        parts: what the nodes are made of. The list may lack the provisioner of volumes.
    """

    up: BringUpContext
    flannel_image: str
    api_host: str
    api_port: int
    proxy: str = ""
    parts: Parts = ()

    def begin(self, leader: Node, begun: threading.Event, balancer: Node | None) -> StartingCluster:
        """Start `kubeadm init`. Return once the API server answers and flannel is applied.

        Args:
            begun: set once the node's kubelet runs, unless nodes are slow.
        """
        answers: Future[tuple[Kube, str]] = Future()
        # The pool of `up` would let many booting nodes go first.
        own = ThreadPoolExecutor(max_workers=3, thread_name_prefix="init")
        init = own.submit(self._init, leader, answers, own, begun, balancer)

        def ended(done: Future[None]) -> None:
            own.shutdown(wait=False)
            # If `kubeadm init` has failed, nothing needs to wait for the API any longer.
            if error := done.exception():
                self.up.failed.set()
                if not answers.done():
                    answers.set_exception(error)

        init.add_done_callback(ended)
        with prefer_init_error(init):
            api, ca = answers.result()
            if self.up.spec.network == "flannel":
                self._flannel(leader)
            return StartingCluster(init, api, ca)

    def api_answers(self, leader: Node, path: str, *without: str) -> tuple[Kube, str]:
        """Wait until the API is ready. Return a client for it, and the cluster's CA."""
        api, ca = self._api(leader, path)
        self.is_ready(leader, api, *without)
        return api, ca

    def _api(self, leader: Node, path: str) -> tuple[Kube, str]:
        text = self.up.wait(
            lambda: leader.run(["cat", path], check=False, show=False),
            lambda result: (result.status == 0, f"{path} is not there yet"),
            within=API,
            every=0.2,
            what=f"kubeadm on {leader.name}",
        ).stdout
        name = self.up.spec.name
        standalone = kubeconfig.standalone(name, text, f"https://{self.api_host}:{self.api_port}", self.proxy)
        return Kube(standalone, timeout=self.up.limit(5)), kubeconfig.authority(name, text)

    def is_ready(self, leader: Node, api: Kube, *without: str, every: float = 0.1) -> None:
        """Wait until the API server reports that it is ready."""
        with _logs_tell(leader, "kube-apiserver", "etcd"):
            self._wait(
                leader,
                lambda: api.readyz(*without),
                lambda answer: (answer == "ok", answer),
                every=every,
                what=f"the API of {leader.name}",
                transient=(client.ApiUnavailable,),
            )

    def _init(
        self,
        node: Node,
        answers: Future[tuple[Kube, str]],
        pool: Executor,
        begun: threading.Event,
        balancer: Node | None,
    ) -> None:
        slow = self.up.slow()
        config = kubeadm_config.init_config(self.up.spec, self.up.addresses, self.up.machine(), self.up.keys)
        patches = [
            File(f"{kubeadm_config.PATCHES}/{name}", text)
            for name, text in kubeadm_config.patches_of(self.up.spec, node.address, slow).items()
        ]
        closed = node_specs.closed_services(self.up.spec)
        node.write([File(kubeadm_config.INIT_CONFIG, config, 0o600), closed, *patches])
        self.up.console.wrote(node.name, kubeadm_config.INIT_CONFIG, config)
        user_settings.validate(self.up, node)
        if slow > 1:
            self._one_after_another(node, answers)
        else:
            self._at_once(node, answers, pool, begun, balancer)

    def _one_after_another(self, node: Node, answers: Future[tuple[Kube, str]]) -> None:
        with self.up.step(f"{node.name}: kubeadm init: etcd and API server"):
            self.up.run_kubeadm(node, init_phases.BEGIN, part="-begin")
            answers.set_result(self.api_answers(node, init_phases.SUPER_ADMIN_CONF))
        with self.up.step(f"{node.name}: kubeadm init"):
            dns = not init_phases.dns_later(self.up.spec)
            upload = ["--upload-certs"] if self.up.spec.control_planes > 1 else []
            self.up.run_kubeadm(node, [*init_phases.afterwards(dns=dns), *upload], done=[File(JOINED, "")])

    def _at_once(
        self,
        node: Node,
        answers: Future[tuple[Kube, str]],
        pool: Executor,
        begun: threading.Event,
        balancer: Node | None,
    ) -> None:
        def run(argv: list[str], part: str) -> None:
            self.up.run_kubeadm(node, argv, name="kubeadm-init", part=part, kept=printed)

        with self.up.step(f"{node.name}: kubeadm init"), _kept(node) as printed:
            run(init_phases.BEGIN, "-begin")
            begun.set()
            if balancer is not None:
                balancer.run(loadbalancer.trust(node.name))
            run(init_phases.HOLD, "-controllers")
            self._has_started(node)
            run(init_phases.FINALIZE, "-kubelet")
            api, ca = self._api(node, init_phases.SUPER_ADMIN_CONF)
            self._has_namespace(node, api)
            controllers = pool.submit(self._let_controllers_go, node, api)
            self.is_ready(node, api, client.ROLES, client.PRIORITIES)
            answers.set_result((api, ca))
            other_planes = self.up.spec.control_planes > 1
            early = init_phases.meanwhile(other_planes=other_planes, dns=not init_phases.dns_later(self.up.spec))
            meanwhile = pool.submit(run, early, "-meanwhile")
            controllers.result()
            meanwhile.result()
            self.controllers_work(node, api)
            if balancer is not None:
                balancer.run(loadbalancer.check(node.name))
            last = init_phases.at_last(other_planes=other_planes)
            self.up.run_kubeadm(node, last, done=[*printed, File(JOINED, "")])

    def controllers_work(self, leader: Node, api: Kube) -> None:
        """Wait until the controller manager works. The sign is the CA that it publishes for pods."""
        with _logs_tell(leader, "kube-controller-manager"):
            self._wait(
                leader,
                lambda: api.has_config_map("default", "kube-root-ca.crt"),
                lambda found: (found, "the CA for pods is not published yet"),
                every=0.1,
                what=f"the controller manager on {leader.name}",
                transient=(client.ApiUnavailable,),
            )

    def _wait(
        self,
        node: Node,
        read: Callable[[], T],
        check: Callable[[T], CheckResult],
        *,
        every: float,
        what: str,
        transient: tuple[type[Exception], ...] = (),
    ) -> T:
        """Wait for something that the node's own pods do. Stop if one of them is in a crash loop.

        On slow nodes, a pod may end a few times and still succeed (see init_phases). Crash loops are ignored in an
        existing cluster, whose pods have ended with each restart of the cluster.
        """
        fresh, reads = not self.up.joined(node), itertools.count(1)
        times = crash_loops.TIMES if self.up.slow() == 1 else crash_loops.SLOW_TIMES

        def read_on() -> T:
            if fresh and next(reads) % max(1, round(_CLOSER / every)) == 0:
                crash_loops.require_no_crash_loop(node, times)
            return read()

        return self.up.wait(read_on, check, within=API, every=every, what=what, transient=transient)

    def _has_started(self, node: Node) -> None:
        """Wait until the first static pods run: the API server, and etcd unless it is external."""
        pods = 1 if self.up.spec.etcd == "external" else 2
        with _logs_tell(node, "kube-apiserver", "etcd"):
            self._wait(
                node,
                lambda: node.run(init_phases.STARTED, show=False, check=False),
                lambda found: (len(found.stdout.split()) == pods, f"of {pods} there run: {found.output or 'none'}"),
                every=0.4,
                what=f"etcd and the API server on {node.name}",
            )

    def _has_namespace(self, node: Node, api: Kube) -> None:
        """Wait until the API server has created the namespace kube-system, which it does as soon as it serves.

        Meanwhile, create the priority classes of the API server, unless the user has changed what it creates.
        """
        usual = init_phases.makes_usual_roles(self.up.spec)
        classes = list(init_phases.PRIORITY_CLASSES) if usual else []

        def come() -> bool:
            while classes:
                api.make_priority_class(classes[0])
                del classes[0]
            return api.has_namespace("kube-system")

        with _logs_tell(node, "kube-apiserver", "etcd"):
            self._wait(
                node,
                come,
                lambda yes: (yes, "no namespace kube-system yet"),
                every=0.05,
                what=f"the API of {node.name}",
                transient=(client.ApiUnavailable,),
            )

    def _let_controllers_go(self, node: Node, api: Kube) -> None:
        """Start the controllers once their RBAC roles exist and the API server no longer makes them wait."""
        if init_phases.makes_usual_roles(self.up.spec):
            early = node.run([*init_phases.BOOTSTRAP, "true"], check=False)
            if early.status == 0:
                # The API server has yet to check its roles. It is done, and healthy, before the controllers' pods have
                # started.
                self.is_ready(node, api, client.ROLES, every=0.05)
                node.run(init_phases.START_CONTROLLERS)
                return
            if early.status != init_phases.NO_LIST and not self.up.failed.is_set():
                said = " ".join(early.output.split())
                self.up.console.say(f"{node.name}: roles are left to its API server, a second later ({said[-200:]})")
        with _logs_tell(node, "kube-apiserver", "etcd"):
            self.up.wait(
                lambda: api.has_cluster_role(init_phases.MARKER_ROLE),
                lambda yes: (yes, "still waiting"),
                within=API,
                every=0.1,
                what=f"the roles of the API server on {node.name}",
                transient=(client.ApiUnavailable,),
            )
        node.run(init_phases.START_CONTROLLERS)

    def _flannel(self, leader: Node) -> None:
        """Apply flannel, which need not wait for the end of `kubeadm init`.

        The provisioner of volumes is applied with it: another kubectl after `up` would delay the first application.
        """
        manifest = network.flannel_manifest(self.up.spec, self.flannel_image, self.up.addresses.endpoint(self.up.spec))
        if find(self.parts, VOLUMES):
            manifest += f"---\n{volumes_manifest(*essentials.volumes_images(self.parts))}"
        # The manifest is our own, so kubectl need not validate it. For that, the API server would have to describe all
        # resources that it knows: a third of a second of a core, when cores are scarcest.
        command = ["kubectl", "--kubeconfig", init_phases.SUPER_ADMIN_CONF, "apply", "--validate=false", "-f", "-"]
        with self.up.step("flannel applied"):
            # On slow nodes, etcd may be too busy for some of the objects.
            retry.retry_until_answered(
                lambda: leader.run(command, stdin=manifest), patience=speed.patience(self.up.slow())
            )
