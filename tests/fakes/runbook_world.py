"""A cluster on which a runbook runs: fake nodes with their logs, a jump host, and a fake API.

A test says what the runbook does in a function, and passes that to `RunbookWorld.play`. The drill
then finds out through the same files, commands and requests as on a real cluster.
"""

import json
import math
import re
import time as real_time
from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from ipaddress import IPv4Network
from pathlib import Path
from typing import Any

import kubeadm_manifests
import pytest
import run_world
from fake_kubernetes import ADMIN, FakeKubernetes
from fake_node import Call, FakeNode
from fake_provider import FakeProvider
from lab_world import Clock, fake_environment, snapshot_nodes
from run_world import OK, World

from kubedrill.api import EXAMPLE_RUNBOOK, Lab, Runbook
from kubedrill.cluster.host.clock import ClockReading, RunClock
from kubedrill.cluster.images.nodes.bundle import Bundle
from kubedrill.cluster.images.nodes.store import Store
from kubedrill.cluster.kube.client import ApiUnavailable
from kubedrill.cluster.kube.network import Addresses
from kubedrill.cluster.kube.snapshots import (
    ClusterSnapshot,
    NodeSnapshot,
    PodSnapshot,
    WorkloadSnapshot,
)
from kubedrill.cluster.nodes.base import File, NodeSpec
from kubedrill.cluster.nodes.docker.provider import STORES
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.faults.undo.journal import Journal
from kubedrill.drill.judge.writes import WritesCheck
from kubedrill.drill.results.run import ProbeFigures, ProbeInfo, Restored, Run, Sample
from kubedrill.drill.run.caretaker import Caretaker
from kubedrill.drill.run.output.narrator import Narrator
from kubedrill.production.endpoint import running as running_endpoint
from kubedrill.production.endpoint.layout import Layout
from kubedrill.production.endpoint.mapping import Host
from kubedrill.production.endpoint.syntax import MAIN_FILES, ConfigSource
from kubedrill.production.runbook import manifests
from kubedrill.production.runbook.preparation import HOME
from kubedrill.production.runbook.tools import RunbookTools
from kubedrill.production.runbook.upgrades.offer import UpgradeOffer
from kubedrill.system import live_line
from kubedrill.system.errors import NotFound
from kubedrill.system.shell import Result

OLD = "1.33.4"
NEW = "1.34.3"
CONTROL_PLANE = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")
# Seconds of the run. The runbook begins soon after 0.
RUNBOOK_ENDS_AT = 100
# The start of the run on the nodes' clock.
RUN_START = 1000
_SUBNET = IPv4Network("172.28.0.0/24")
_FAR_FUTURE = 1e10
# The seconds from which a pause belongs to a long wait, and to which such a pause is stretched.
_LONG_PAUSE = 0.5
_STRETCHED_PAUSE = 60
Answer = Callable[[FakeNode, Call], Result | None]
Say = Callable[[str], None]
_ANSIBLE_IMAGE = "an image with Ansible"
NEW_IMAGE = f"registry.k8s.io/kube-proxy:v{NEW}"
UPGRADE = UpgradeOffer(
    Store("old-store", f"v{OLD}", None, None, "flannel:x", "pause:x", ()),
    Store("new-store", f"v{NEW}", None, None, "flannel:x", "pause:x", ()),
    Bundle(f"v{NEW}", {}, {}, (NEW_IMAGE,)),
)


class FakeDocker:
    """Its only container is the jump host."""

    def __init__(self) -> None:
        self.has_jump_host = False
        self.binds: list[str] = []

    def create_container(self, _name: str, image: str, host: dict[str, Any], **_: Any) -> None:
        assert image == _ANSIBLE_IMAGE
        self.has_jump_host = True
        self.binds = host["binds"]

    def containers(self, _label: str) -> list[dict[str, Any]]:
        return [{"Names": ["/lab-jump-host"], "Id": "1"}] if self.has_jump_host else []

    def inspect_container(self, _name: str) -> dict[str, Any]:
        return {"Mounts": [{"Destination": f"{STORES}/v{OLD}", "Name": "old-store"}]}

    def remove_container(self, _id: str) -> None:
        self.has_jump_host = False

    def act(self, *_: str) -> None:
        """The container runs at once."""

    def put_archive(self, *_: object) -> None:
        """No test reads the runbook's files."""


class RunbookMonitor(run_world.FakeMonitor):
    """Also samples writes, of which none is lost. The probes in `silent` get no response."""

    def __init__(self, silent: set[str], *arguments: Any) -> None:
        super().__init__(*arguments)
        self._silent = silent

    def end(self, _probe: str) -> None:
        """All samples are there already."""

    def list_failing_own_probes(self) -> list[str]:
        return []

    def silent_for(self, probe: str) -> float:
        return math.inf if probe in self._silent else 0

    def samples(self) -> dict[str, Sequence[Sample]]:
        return dict.fromkeys(("api-read", "api-write"), run_world.SAMPLES)

    def find_probe(self, name: str) -> ProbeInfo:
        return replace(run_world.LANE, name=name)

    def figures(self, name: str, faults: object) -> ProbeFigures:
        return replace(run_world.FIGURES, lane=name)

    def writes_check(self, _restored: Restored | None) -> WritesCheck:
        return WritesCheck(9, (), (), 0, 0)


class FakeJumpHost(FakeNode):
    """Unlike a node, it takes any command: its image has other programs."""

    def __init__(self, docker: FakeDocker, answer: Answer) -> None:
        spec = NodeSpec("lab-jump-host", "worker", "172.28.0.4", "an image")
        super().__init__(FakeProvider(), "lab", spec)
        self._docker = docker
        self._answer = answer

    def run(self, argv: Sequence[str], **_: Any) -> Result:
        if not self._docker.has_jump_host:
            raise NotFound("there is no jump host")
        self.calls.append(Call(tuple(argv)))
        return self._answer(self, self.calls[-1]) or OK

    def write(self, files: Sequence[File]) -> None:
        for file in files:
            FakeKubernetes.put(self, file.path, file.content)


class RunbookWorld:
    """The nodes, the jump host and the API. Nodes are named without 'lab-': 'worker-1'.

    Attributes:
        status: the runbook's exit status; None if it never ends.
        running: the running tasks and their hosts, between tabs.
        answers: asked first about each command of a node or the jump host.
        outputs: by (node, a part of a command's text), what that command prints.
        objects: by path, the items that the API lists.
        down: the nodes whose API server and etcd do not respond.
        unready: the nodes that are not Ready.
        pods: the pods outside kube-system.
        heartbeats: by node, its last heartbeat, if that is not new.
        shown: what the live line has said during each command and each pause.
        silent_probes: the probes that get no response.
        tools: for `RunbookCheck` and the like. They build and download nothing.
        api_client: the class of the API's clients.
        messages: the event log of `create_lab`.
    """

    def __init__(self, world: World, directory: Path) -> None:
        self.world = world
        self.clock = Clock()
        self.status: int | None = 0
        self.output = ""
        self.running = ""
        self.answers: Answer = lambda _node, _call: None
        self.outputs: dict[tuple[str, str], str] = {}
        self.objects: dict[str, list[dict[str, Any]]] = {}
        self.down: set[str] = set()
        self.unready: set[str] = set()
        self.pods: list[PodSnapshot] = []
        self.heartbeats: dict[str, float] = {}
        self.kubelet_settings: dict[str, dict[str, object]] = {}
        self.accepted: Sequence[str] = ()
        self._directory = directory
        self._effects: Callable[[], object] = lambda: None
        self._agenda: list[tuple[float, Callable[[], object]]] = []
        self._last_pid = 100
        self.docker = FakeDocker()
        self.upgrade = UPGRADE
        self.shown: list[str] = []
        self.messages: list[str] = []
        self.silent_probes: set[str] = set()
        self.api_client: Callable[..., FakeApi] = FakeApi
        self.tools = RunbookTools(
            open_docker=lambda: self.docker,
            wrap_container=lambda *_: self.jump_host,
            ensure_image=lambda *_: _ANSIBLE_IMAGE,
            fetch_programs=self._fetch_programs,
            find_upgrade=self._find_upgrade,
        )
        began = real_time.time()
        run_clock = RunClock(
            lambda: ClockReading(self.clock.time, self.clock.time, began + self.clock.time)
        )
        world.parts = world.parts._replace(
            monitor=partial(RunbookMonitor, self.silent_probes, world),
            caretaker=partial(Caretaker, read_status=world.status, collect_logs=lambda *_: None),
            start_clock=lambda: run_clock,
        )
        self.build()

    def build(
        self,
        planes: int = 3,
        workers: int = 1,
        etcd: int = 0,
        balancer: bool = False,
        **settings: object,
    ) -> None:
        """Replace the cluster by a healthy one of this shape. `settings` are fields of its spec."""
        world = self.world
        world.provider = FakeProvider(script=self._answer)
        environment = fake_environment(self._open_api, self)
        cluster = world.provider.lab(
            planes, workers, etcd=etcd, balancer=balancer, environment=environment
        )
        if etcd:
            settings["etcd"] = "external"
        world.cluster = replace(cluster, spec=cluster.spec.model_copy(update=settings))
        self.jump_host = FakeJumpHost(self.docker, self._answer)
        for name in ("key", "key.pub", "tasks", "package-tasks"):
            self.append("jump-host", f"{HOME}/{name}", "")
        self.append("control-plane-1", "/etc/kubernetes/admin.conf", ADMIN)
        for name in self.list_nodes():
            node = self.node(name)
            # With a file here, a fake node shows no manifests but those on its disk.
            self.append(name, f"{manifests.DIRECTORY}/old/.keep", "")
            static_pods = [item for item in self.list_programs(name) if item in _STATIC_PODS]
            for path, content in kubeadm_manifests.of(node.name, node.address, static_pods).items():
                self.append(name, path, content.decode())
            self.log(name, 0, "boot first")
            for program in self.list_programs(name):
                self.start(name, program, 0)

    def _open_api(self, kubeconfig: str, *, timeout: float) -> FakeApi:
        return self.api_client(self, kubeconfig)

    def _fetch_programs(self, node: FakeNode, say: Say) -> Path:
        say(f"fetching sshd for {node.name}")
        archive = self._directory / "programs.tar"
        archive.touch()
        return archive

    def _find_upgrade(self, cluster: Cluster, version: str, say: Say) -> UpgradeOffer:
        say(f"finding {version} for {cluster.spec.name}")
        return self.upgrade

    # Running a drill

    def script(self, text: str = "true\n", **options: Any) -> Runbook:
        """Return the runbook `mine.sh`. `options` are its fields, such as `upgrade_to`."""
        file = self._directory / "runbook" / "mine.sh"
        file.parent.mkdir(exist_ok=True)
        file.write_text(text)
        return replace(EXAMPLE_RUNBOOK, file=file, **options)

    def play(self, drill: Callable[[Lab], None], effects: Callable[[], object]) -> Run:
        """Run a drill. `effects` is called when the drill starts its runbook."""
        self._effects = effects

        def body(lab: Lab) -> None:
            lab.record.accepted_omissions = self.accepted
            drill(lab)

        return self.world.run(body)[0]

    def create_lab(self, effects: Callable[[], object] = lambda: None) -> Lab:
        """Return a lab for a test that needs no verdict, which is much faster than `play`."""
        self._effects = effects
        cluster = self.world.cluster
        now = self.monotonic
        monitor = self.world.parts.monitor(
            cluster, "a-drill-1", now, 0, self._directory, None, None
        )
        narrator = Narrator(now, self.messages.append, lambda: None)
        return Lab(cluster, monitor, Journal.of("lab"), narrator, now)

    def monotonic(self) -> float:
        return self.clock.time

    def sleep(self, seconds: float) -> None:
        """Pause in a wait. Polls make tests slow, and only `later` changes the cluster.

        So a long wait sleeps on until the next full minute after the runbook's end.
        """
        self.shown.append(live_line.compose_text())
        if seconds >= _LONG_PAUSE and self.waited >= 0:
            seconds = _STRETCHED_PAUSE - self.waited % _STRETCHED_PAUSE
        self.pass_time(seconds)

    def pass_time(self, seconds: float) -> None:
        """Let time pass, but only until the next effect of `later`."""
        next_effect_at = self._agenda[0][0] if self._agenda else math.inf
        self.clock.sleep(max(0, min(seconds, next_effect_at - self.clock.time)))
        while self._agenda and self._agenda[0][0] <= self.clock.time:
            _, effect = self._agenda.pop(0)
            effect()

    def later(self, seconds: float, effect: Callable[[], object]) -> None:
        """Let something happen so many seconds after the runbook's end, if the drill waits."""
        self._agenda.append((RUNBOOK_ENDS_AT + seconds, effect))
        self._agenda.sort(key=lambda entry: entry[0])

    @property
    def waited(self) -> float:
        """The seconds for which the drill went on after the runbook's end."""
        return self.clock.time - RUNBOOK_ENDS_AT

    @property
    def shown_waits(self) -> list[str]:
        """What the live line has waited for, in order and without deadlines and states."""
        waits = [re.split(r" \(giving up|; now: ", line)[0] for line in self.shown]
        return [wait for wait in dict.fromkeys(waits) if wait.startswith("waiting for ")]

    # The cluster

    def node(self, name: str) -> FakeNode:
        return self.jump_host if name == "jump-host" else self.world.provider.node(f"lab-{name}")

    def list_nodes(self, role: str = "") -> list[str]:
        names = [node.name.removeprefix("lab-") for node in self.world.cluster.nodes]
        return [name for name in names if name.startswith(role)]

    def list_programs(self, name: str) -> list[str]:
        """Return the programs of a healthy node."""
        spec = self.world.cluster.spec
        role = self.node(name).role
        programs = ["containerd", "kubelet"]
        if role != "etcd" and spec.has_kube_proxy:
            programs.append("kube-proxy")
        if role == "control-plane":
            programs += CONTROL_PLANE
        if role == ("etcd" if spec.etcd == "external" else "control-plane"):
            programs.append("etcd")
        return programs

    def install_balancer(self, lab: Lab, name: str, program: str, **fields: Any) -> None:
        """Let a user's load balancer serve the API, with one program on one node."""
        host = Host(name, {MAIN_FILES[program]: ConfigSource(MAIN_FILES[program], "")}, None)
        running_endpoint.attach(lab).swapped = Layout(
            program, Addresses(_SUBNET), (host,), None, **fields
        )

    # What a runbook does

    def end_runbook(self) -> None:
        self.status = 0

    def append(self, name: str, path: str, text: str) -> None:
        node = self.node(name)
        FakeKubernetes.put(node, path, (node.text(path) if path in node.disk else "") + text)

    def log(self, name: str, time: float, line: str) -> None:
        """Add a line to a node's log of the witness."""
        self.append(name, f"{HOME}/witness.log", f"{RUN_START + time:.3f} {line}\n")

    def task(self, time: float, subject: str, kind: str = "task", detail: str = "") -> None:
        """Add a line to the task log."""
        line = f"{RUN_START + time:.3f}\t{kind}\t{subject}\t{detail}\n"
        self.append("jump-host", f"{HOME}/tasks", line)

    def start(self, name: str, program: str, time: float, version: str = OLD) -> None:
        """Give a program a new process."""
        self._last_pid += 1
        self.log(name, time, f"{program} {self._last_pid}")
        # The kubelet of an etcd host has no kubelet.conf, so the witness logs no version.
        if program.startswith("kube") and self.node(name).role != "etcd":
            self.log(name, time, f"{program} {self._last_pid} {version} 172.28.0.2")

    def stop(self, name: str, program: str, time: float) -> None:
        self.log(name, time, f"{program} none")

    def remove_manifest(self, name: str, program: str) -> str:
        """Move a manifest away, and return its text. The program runs until `stop`."""
        return self.node(name).disk.pop(f"{manifests.DIRECTORY}/{program}.yaml").text

    def write_manifest(self, name: str, file: str, text: str) -> None:
        FakeKubernetes.put(self.node(name), f"{manifests.DIRECTORY}/{file}", text)

    def reboot(self, name: str, start: float, end: float | None) -> None:
        """Reboot a node, whose programs start 3 s after `end`. With None, it stays down."""
        self.log(name, start, "witness ends")
        if end is None:
            return
        self.log(name, end, f"boot at-{end}")
        for program in self.list_programs(name):
            self.stop(name, program, end)
        for program in self.list_programs(name):
            self.start(name, program, end + 3)

    def cordon(self, name: str, time: float) -> None:
        added = datetime.fromtimestamp(RUN_START + time, UTC).isoformat()
        taint = {"key": "node.kubernetes.io/unschedulable", "timeAdded": added}
        spec = {"unschedulable": True, "taints": [taint]}
        node = {"metadata": {"name": f"lab-{name}"}, "spec": spec}
        self.objects.setdefault("/api/v1/nodes", []).append(node)

    def run_command(self, name: str, command: str) -> None:
        """Add a call of kubeadm, apt or etcd's tools to a node's log of them."""
        key = (name, "cat calls")
        self.outputs[key] = f"{self.outputs.get(key, '')}{command}\n"

    def block(self, name: str, target: str, owner: str = "curl") -> None:
        """Let the firewall block a host name or ADDRESS:PORT. The owner '-' is the node itself."""
        key = (name, "lookout.log")
        kind = "address" if ":" in target else "name"
        self.outputs[key] = f"{self.outputs.get(key, '')}{kind} {target} {owner}\n"
        if kind == "address":
            address, port = target.split(":")
            key = (name, "list.sh runbook")
            record = self.outputs.get(key, "0\n")
            self.outputs[key] = f"{record}0 172.28.0.101 . {address} . tcp . {port}\n"

    def leave_job(self, name: str, program: str) -> None:
        """Leave a program running in the background of a node; '' ends it."""
        self.outputs[name, "unit=,comm="] = f"ssh.service {program}\n" if program else ""

    # The commands of nodes

    def _answer(self, node: FakeNode, call: Call) -> Result | None:
        self.shown.append(live_line.compose_text())
        answer = self.answers(node, call)
        if answer:
            return answer
        for (name, part), output in self.outputs.items():
            if node.name == f"lab-{name}" and part in call.line:
                return Result(0, output, "")
        output = self._print(node, call)
        return self.world.answer(node, call) if output is None else replace(OK, stdout=output)

    def _print(self, node: FakeNode, call: Call) -> str | None:
        match call.argv:
            case ("cat", path) if path in node.disk:
                return node.text(path)
            case ("date", _):
                return str(RUN_START + self.clock.time)
            case ("tail", _, _):
                return self.output
            case ("sh", "-c", line) if line.startswith("setsid"):
                self._effects()
                self.clock.time = RUNBOOK_ENDS_AT
                return ""
            case ("sh", "-c", line) if "cat status" in line:
                status = "" if self.status is None else self.status
                return f"{status}\n{self.running}\n{self.output}"
            case ("sh", "-c", line) if "endpoint health" in line:
                return json.dumps([self._describe_member(name) for name in self.list_nodes()])
        return None

    def _describe_member(self, name: str) -> dict[str, object]:
        url = f"https://{self.node(name).address}:2379"
        return {"endpoint": url, "health": name not in self.down}


_STATIC_PODS = (*CONTROL_PLANE, "etcd")


class FakeApi:
    """The API of a `RunbookWorld`. `server` is the node of a direct client; '' for the endpoint."""

    def __init__(self, world: RunbookWorld, kubeconfig: str) -> None:
        self._world = world
        planes = world.list_nodes("control-plane")
        self.server = next((name for name in planes if f"lab-{name}" in kubeconfig), "")

    def readyz(self) -> str:
        planes = {self.server} if self.server else set(self._world.list_nodes("control-plane"))
        if planes <= self._world.down:
            raise ApiUnavailable("connection refused")
        return "ok"

    def nodes(self) -> list[NodeSnapshot]:
        self.readyz()
        nodes = []
        for node in snapshot_nodes(self._world.world.cluster):
            name = node.name.removeprefix("lab-")
            if not name.startswith("etcd"):
                nodes.append(replace(node, ready=name not in self._world.unready))
        return nodes

    def cluster(self) -> ClusterSnapshot:
        nodes = tuple(self.nodes())
        everywhere = WorkloadSnapshot("all", len(nodes), len(nodes))
        has_kube_proxy = self._world.world.cluster.spec.has_kube_proxy
        return ClusterSnapshot(
            nodes, everywhere, everywhere, everywhere if has_kube_proxy else None
        )

    def plugin(self) -> None:
        """Show no agents of a network plugin."""

    def heartbeats(self) -> dict[str, float]:
        old = {f"lab-{name}": time for name, time in self._world.heartbeats.items()}
        return {node.name: _FAR_FUTURE for node in self.nodes()} | old

    def leaders(self) -> dict[str, float]:
        return dict.fromkeys(("kube-controller-manager", "kube-scheduler"), _FAR_FUTURE)

    def pods(self, namespace: str | None = None, selector: str = "") -> list[PodSnapshot]:
        self.readyz()
        label, _, value = selector.partition("=")
        pods = [*self._list_mirror_pods(), *self._world.pods]
        pods = [pod for pod in pods if namespace in (None, pod.namespace)]
        return [pod for pod in pods if not selector or pod.labels.get(label) == value]

    def _list_mirror_pods(self) -> list[PodSnapshot]:
        pods = []
        for name in self._world.list_nodes("control-plane"):
            for program in _STATIC_PODS:
                if f"{manifests.DIRECTORY}/{program}.yaml" in self._world.node(name).disk:
                    pod = build_pod("kube-system", f"{program}-lab-{name}", name, component=program)
                    pods.append(replace(pod, owner=f"Node/lab-{name}"))
        return pods

    def items(self, path: str, patience: float = 1, **query: str) -> list[dict[str, Any]]:
        self.readyz()
        items = self._world.objects.get(path, [])
        if query.get("fieldSelector") == "spec.unschedulable=true":
            return [item for item in items if item["spec"].get("unschedulable")]
        return items

    def read(self, path: str) -> dict[str, Any]:
        """Return the settings of a kubelet."""
        node = path.split("/")[4].removeprefix("lab-")
        return {"kubeletconfig": self._world.kubelet_settings.get(node, {})}

    def events(self) -> list[Any]:
        return []


def build_pod(namespace: str, name: str, node: str, **labels: str) -> PodSnapshot:
    """Return a pod that is ready."""
    pod = PodSnapshot(namespace, name, f"lab-{node}", "", "Running", True, 0, False, labels)
    return replace(pod, uid=name, started=_FAR_FUTURE)


@pytest.fixture
def runbook_world(world: World, tmp_path: Path) -> RunbookWorld:
    """Three control planes and a worker. A test file also needs the fixture `run_world.world`."""
    return RunbookWorld(world, tmp_path)
