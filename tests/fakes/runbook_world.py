"""A cluster on which a runbook runs: fake nodes with their logs, a jump host, and a fake API.

A test says what the runbook does in a function, and passes that to `RunbookWorld.play`. The drill
then finds out through the same files, commands and requests as on a real cluster.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import MagicMock, Mock

import kubeadm_manifests
import pytest
import run_world
from fake_kubernetes import ADMIN, FakeKubernetes
from fake_node import Call, FakeNode
from fake_provider import FakeProvider
from lab_world import Clock, snapshot_nodes
from run_world import OK, World

from kubedrill.api import EXAMPLE_RUNBOOK, Lab, Runbook
from kubedrill.kube.client import ApiUnavailable
from kubedrill.kube.snapshots import ClusterSnapshot, NodeSnapshot, PodSnapshot, WorkloadSnapshot
from kubedrill.providers.base import NodeSpec
from kubedrill.results.run import Run
from kubedrill.runbooks import ansible_image, jump_host, manifests, preparation
from kubedrill.runbooks.preparation import HOME
from kubedrill.runbooks.upgrades import images, offer, repository
from kubedrill.scenario import lab as lab_module
from kubedrill.scenario import runner
from kubedrill.scenario.caretaker import Caretaker
from kubedrill.scenario.checks import baseline, runbook_session
from kubedrill.system.shell import Result
from kubedrill.system.wait import until

OLD = "1.33.4"
NEW = "1.34.3"
CONTROL_PLANE = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")
# Seconds of the run. The runbook begins soon after 0.
RUNBOOK_ENDS_AT = 100
_FAR_FUTURE = 1e10
Answer = Callable[[FakeNode, Call], Result | None]


class FakeJumpHost(FakeNode):
    """Unlike a node, it takes any command: its image has other programs."""

    def __init__(self, answer: Answer) -> None:
        spec = NodeSpec("lab-jump-host", "worker", "172.28.0.4", "an image")
        super().__init__(Mock(), "lab", spec)
        self._answer = answer

    def run(self, argv: Sequence[str], **_: Any) -> Result:
        self.calls.append(Call(tuple(argv)))
        return self._answer(self, self.calls[-1]) or OK


class RunbookWorld:
    """The nodes, the jump host and the API. Nodes are named without 'lab-': 'worker-1'.

    Attributes:
        status: the runbook's exit status; None if it never ends.
        answers: asked first about each command of a node or the jump host.
        outputs: by (node, a part of a command's text), what that command prints.
        objects: by path, the items that the API lists.
        down: the nodes whose API server and etcd do not respond.
        unready: the nodes that are not Ready.
        pods: the pods outside kube-system.
    """

    def __init__(self, world: World, monkeypatch: pytest.MonkeyPatch, directory: Path) -> None:
        self.world = world
        self.clock = Clock()
        self.status: int | None = 0
        self.output = ""
        self.answers: Answer = lambda _node, _call: None
        self.outputs: dict[tuple[str, str], str] = {}
        self.objects: dict[str, list[dict[str, Any]]] = {}
        self.down: set[str] = set()
        self.unready: set[str] = set()
        self.pods: list[PodSnapshot] = []
        self.kubelet_settings: dict[str, dict[str, object]] = {}
        self.accepted: Sequence[str] = ()
        self._directory = directory
        self._effects: Callable[[], object] = lambda: None
        self._agenda: list[tuple[float, Callable[[], object]]] = []
        self._last_pid = 100
        self.build()
        self._replace_docker(monkeypatch)
        for module in (lab_module, baseline):
            monkeypatch.setattr(module, "Kube", partial(FakeApi, self))
        monkeypatch.setattr(lab_module, "until", partial(until, clock=self))

    def build(self, planes: int = 3, workers: int = 1, etcd: int = 0, **settings: object) -> None:
        """Replace the cluster by a healthy one of this shape. `settings` are fields of its spec."""
        world = self.world
        world.provider = FakeProvider(script=self._answer)
        cluster = world.provider.lab(planes, workers, etcd=etcd)
        if etcd:
            settings["etcd"] = "external"
        world.cluster = replace(cluster, spec=cluster.spec.model_copy(update=settings))
        self.jump_host = FakeJumpHost(self._answer)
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

    def _replace_docker(self, monkeypatch: pytest.MonkeyPatch) -> None:
        archive = self._directory / "programs.tar"
        archive.touch()
        upgrade = Mock(old=OLD, new=NEW)
        monkeypatch.setattr(runbook_session, "Docker", Mock())
        monkeypatch.setattr(runbook_session.clusters, "local_platform", Mock())
        monkeypatch.setattr(jump_host, "Docker", MagicMock())
        monkeypatch.setattr(jump_host, "DockerNode", lambda *_: self.jump_host)
        monkeypatch.setattr(jump_host, "stores_of", lambda *_: {OLD: "a volume"})
        monkeypatch.setattr(ansible_image, "ensure", lambda *_: "an image")
        monkeypatch.setattr(preparation, "fetch_programs", lambda *_: archive)
        monkeypatch.setattr(offer, "find", lambda *_: upgrade)
        monkeypatch.setattr(images, "fetch", lambda *_: None)
        monkeypatch.setattr(images, "offer_to_kubeadm", lambda *_: [])
        monkeypatch.setattr(repository, "serve", lambda *_: None)
        monkeypatch.setattr(Caretaker, "keep_logs", lambda *_: None)
        # The fake monitor has one probe, and no history of writes.
        monkeypatch.setattr(Lab, "figures", lambda *_: run_world.FIGURES)
        monkeypatch.setattr(Lab, "require_writes", lambda *_: None)
        monkeypatch.setattr(Lab, "await_watched", lambda *_: None)
        monkeypatch.setattr(runner.Monitor, "end", lambda *_: None, raising=False)

    # Running a drill

    def script(self, **options: Any) -> Runbook:
        """Return the runbook `mine.sh`. `options` are its fields, such as `upgrade_to`."""
        file = self._directory / "runbook" / "mine.sh"
        file.parent.mkdir(exist_ok=True)
        file.write_text("true\n")
        return replace(EXAMPLE_RUNBOOK, file=file, **options)

    def play(self, drill: Callable[[Lab], None], effects: Callable[[], object]) -> Run:
        """Run a drill. `effects` is called when the drill starts its runbook."""
        self._effects = effects

        def body(lab: Lab) -> None:
            lab.now = self.monotonic
            lab.accepted_omissions = self.accepted
            drill(lab)

        return self.world.run(body)[0]

    def monotonic(self) -> float:
        return self.clock.time

    def sleep(self, seconds: float) -> None:
        self.clock.sleep(seconds)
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

    # What a runbook does

    def append(self, name: str, path: str, text: str) -> None:
        node = self.node(name)
        FakeKubernetes.put(node, path, (node.text(path) if path in node.disk else "") + text)

    def log(self, name: str, time: float, line: str) -> None:
        """Add a line to a node's log of the witness."""
        self.append(name, f"{HOME}/witness.log", f"{time:.3f} {line}\n")

    def task(self, time: float, subject: str, kind: str = "task", detail: str = "") -> None:
        """Add a line to the task log."""
        self.append("jump-host", f"{HOME}/tasks", f"{time:.3f}\t{kind}\t{subject}\t{detail}\n")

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
        added = datetime.fromtimestamp(time, UTC).isoformat()
        taint = {"key": "node.kubernetes.io/unschedulable", "timeAdded": added}
        node = {"metadata": {"name": f"lab-{name}"}, "spec": {"taints": [taint]}}
        self.objects.setdefault("/api/v1/nodes", []).append(node)

    def run_command(self, name: str, command: str) -> None:
        """Add a call of kubeadm, apt or etcd's tools to a node's log of them."""
        key = (name, "cat calls")
        self.outputs[key] = f"{self.outputs.get(key, '')}{command}\n"

    def block(self, name: str, target: str, owner: str = "curl") -> None:
        """Let the guard block a host name or ADDRESS:PORT. The owner '-' is the node itself."""
        key = (name, "lookout.log")
        kind = "address" if ":" in target else "name"
        self.outputs[key] = f"{self.outputs.get(key, '')}{kind} {target} {owner}\n"

    def leave_job(self, name: str, program: str) -> None:
        """Leave a program running in the background of a node; '' ends it."""
        self.outputs[name, "unit=,comm="] = f"ssh.service {program}\n" if program else ""

    # The commands of nodes

    def _answer(self, node: FakeNode, call: Call) -> Result | None:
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
                return str(self.clock.time)
            case ("tail", _, _):
                return self.output
            case ("sh", "-c", line) if line.startswith("setsid"):
                self._effects()
                self.clock.time = RUNBOOK_ENDS_AT
                return ""
            case ("sh", "-c", line) if "cat status" in line:
                if self.status is None:
                    self.sleep(600)
                return "\n" if self.status is None else f"{self.status}\n{self.output}"
            case ("sh", "-c", line) if "endpoint health" in line:
                return json.dumps([self._describe_member(name) for name in self.list_nodes()])
        return None

    def _describe_member(self, name: str) -> dict[str, object]:
        url = f"https://{self.node(name).address}:2379"
        return {"endpoint": url, "health": name not in self.down}


_STATIC_PODS = (*CONTROL_PLANE, "etcd")


class FakeApi:
    """The API of a `RunbookWorld`. `server` is the node of a direct client; '' for the endpoint."""

    def __init__(self, world: RunbookWorld, kubeconfig: str, *, timeout: float) -> None:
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
        return {node.name: _FAR_FUTURE for node in self.nodes()}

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

    def items(self, path: str, **_: object) -> list[dict[str, Any]]:
        self.readyz()
        return self._world.objects.get(path, [])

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
def runbook_world(world: World, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> RunbookWorld:
    """Three control planes and a worker. A test file also needs the fixture `run_world.world`."""
    return RunbookWorld(world, monkeypatch, tmp_path)
