"""A machine of fakes on which whole command lines run, each until its first change.

The machine itself notices a change, and so does not depend on where a command stops a dry run.
"""

import contextlib
import functools
import re
import shutil
import webbrowser
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, NoReturn

import pytest
import scaling_world
from fake_host import STORE, attach_in
from fake_kubernetes import OK, FakeApi
from fake_node import Call, FakeNode
from fake_provider import FakeDocker

from kubedrill.apps.rehearsal.install import site
from kubedrill.bench import machine as bench_machine
from kubedrill.bench import measure
from kubedrill.cli import main
from kubedrill.cli.commands import host
from kubedrill.cli.drill_runs import child
from kubedrill.cluster.host import doctor, kubectl, setup
from kubedrill.cluster.host.vms import setup_vms
from kubedrill.cluster.images import build
from kubedrill.cluster.images.build import Built
from kubedrill.cluster.images.compiled import components
from kubedrill.cluster.images.formats import oci
from kubedrill.cluster.images.nodes import pod_image
from kubedrill.cluster.images.nodes.bundle import Bundle
from kubedrill.cluster.images.saved import saving
from kubedrill.cluster.operate import cluster
from kubedrill.cluster.operate.data import volatile
from kubedrill.cluster.operate.health import certificates
from kubedrill.drill.faults.model import Power
from kubedrill.drill.faults.undo.journal import Journal
from kubedrill.drill.run import runner
from kubedrill.learn.addons import manager
from kubedrill.learn.course import practice, study
from kubedrill.learn.dashboard.feed import Feed
from kubedrill.production.shared import cluster as foreign
from kubedrill.system import dry_run, locks, paths, shell
from kubedrill.system.shell import Result, TerminalExit
from kubedrill.system.terminal.hints import CLUSTER_VARIABLE

STATES = (
    "missing",
    "running",
    "stopped",
    "paused",
    "busy",
    "lost worker",
    "lost network",
    "lab",
    "fault",
)
CHECKPOINT = "before"
# The version to which the cluster can be upgraded.
NEXT = "1.38"
_NODE_CHANGES = ("write", "send", "stop", "kill", "start", "pause", "resume", "remove", "attach")
# Commands in nodes that only read. Every other one counts as a change.
_READS = re.compile(r"cat |pgrep |curl |crictl inspecti |kubectl .*(\bget |--dry-run)")
_READING_SCRIPTS = (
    certificates.EXPIRY_SCRIPT,
    volatile.FIND_VOLATILE_SCRIPT,
    "echo missing",
    "-maxdepth 1",
    "echo no-etcd",
    "</proc/uptime",
)


def _only_reads(call: Call) -> bool:
    return bool(_READS.match(call.line)) or any(mark in call.line for mark in _READING_SCRIPTS)


def _run_child_here(
    _argv: object, request: object, reply: Callable[[object], None], **_: object
) -> TerminalExit:
    """Run drills in this process, where the fakes are."""
    return TerminalExit(child.run(request, reply))


@functools.cache
def _inspect_this_machine() -> setup.Machine:
    return setup.inspect_machine(lambda: True)


class FirstChange(BaseException):
    """Ends a command at its first change."""


@dataclass(frozen=True)
class Outcome:
    """How a command ended. `status` is None if the machine ended it at a change."""

    status: int | None
    output: str
    error: str
    changes: list[str]


class CommandMachine:
    """A machine with the cluster `lab`, of one control plane and two workers, and a checkpoint."""

    def __init__(
        self,
        directory: Path,
        patch: pytest.MonkeyPatch,
        capsys: pytest.CaptureFixture[str],
    ) -> None:
        self._directory = directory
        self._patch = patch
        self._capsys = capsys
        self._changes: list[str] = []
        self._is_watching = False
        self._held_locks = contextlib.ExitStack()

        patch.setenv("XDG_CACHE_HOME", str(directory / "cache"))
        patch.delenv(CLUSTER_VARIABLE, raising=False)
        self._world = scaling_world.fresh(directory, patch)
        self.provider = self._world.provider
        self._world.up()
        self._network = self.provider.network("lab")
        self._disks = [(node.spec, dict(node.disk)) for node in self._nodes()]
        published = (directory / "kubeconfig").read_text()
        self._kubeconfig = re.sub("current-context: .*", "current-context: other", published)
        self._watch_provider()
        self._fake_host()

        self._program = main.program()

    def reset(self, state: str) -> None:
        """Put the machine into one of STATES, with the user's files in the working directory."""
        self.release_locks()
        self.provider.remove_cluster("lab")
        for name in ("state", "work"):
            shutil.rmtree(self._directory / name, ignore_errors=True)
        self._write_users_files()
        (self._directory / "kubeconfig").unlink(missing_ok=True)
        if state == "missing":
            return
        (self._directory / "kubeconfig").write_text(self._kubeconfig)
        self._create_cluster()
        for node in self._nodes():
            if state not in ("stopped", "lost network"):
                node.start()
            if state == "paused":
                node.pause()
        if state == "busy":
            self._held_locks.enter_context(locks.lock_cluster("lab", "the drill drain"))
        elif state == "lost worker":
            self.provider.lose("lab-worker-2")
        elif state == "lost network":
            self.provider.drop_network("lab")
        elif state == "lab":
            study.save_progress("lab", study.LabProgress("no-room", 1.0))
        elif state == "fault":
            self.provider.node("lab-worker-2").stop()
            journal = Journal.of("lab")
            entry = journal.entry("1", "kill the node", "", (Power("lab-worker-2", "start"),), ())
            journal.write(replace(entry, owner=replace(entry.owner, started=-1)))
        run = paths.state() / "runs" / "20270101-120000-drain"
        run.mkdir(parents=True)
        for name in ("index.html", "report.json"):
            (run / name).write_text("{}")

    def release_locks(self) -> None:
        self._held_locks.close()

    def run(self, words: list[str]) -> Outcome:
        """Run a command line until it ends, or until it changes something."""
        files_before = self._read_files()
        self._changes = []
        self._capsys.readouterr()
        exit_status: int | None = 0
        try:
            with self._watching():
                self._program.run(["kubedrill", *words])
        except SystemExit as ended:
            exit_status = int(ended.code or 0)
        except FirstChange:
            exit_status = None
        written = {name for name, _ in files_before.items() ^ self._read_files().items()}
        printed = self._capsys.readouterr()
        return Outcome(exit_status, printed.out, printed.err, [*self._changes, *sorted(written)])

    def end_at(self, owner: object, name: str) -> None:
        """Count each call of a function as a change."""
        function = getattr(owner, name)

        def watched(*args: Any, **kwargs: Any) -> Any:
            if self._is_watching:
                self._end(name)
            return function(*args, **kwargs)

        self._patch.setattr(owner, name, watched)

    def _end(self, change: str) -> NoReturn:
        self._changes.append(change)
        raise FirstChange

    @contextlib.contextmanager
    def _watching(self) -> Iterator[None]:
        self._is_watching = True
        try:
            yield
        finally:
            self._is_watching = False

    def _nodes(self) -> list[FakeNode]:
        return [self.provider.node(name) for name in self.provider.names()]

    def _create_cluster(self) -> None:
        assert self._network
        self.provider.create_network("lab", self._network)
        for spec, disk in self._disks:
            self.provider.create_node("lab", spec)
            self.provider.node(spec.name).disk = dict(disk)
            self.provider.node(spec.name).stop()
        self.provider.save("lab", CHECKPOINT)

    def _write_users_files(self) -> None:
        work = self._directory / "work"
        work.mkdir()
        self._patch.chdir(self._directory)
        self._patch.chdir(work)
        (work / "kind.yaml").write_text(
            "kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\nnetworking: {apiServerPort: 1}\n"
        )
        (work / "wrong.yaml").write_text("wokers: 1\n")
        shutil.copy(paths.repository() / "tests/data/checkup/files.yaml", work / "shop.yaml")
        image = oci.Image("shop.example/web:1", {"/web": work / "wrong.yaml"}, ["/web"])
        oci.archive(image, "amd64", work / "web.tar")

    def _read_files(self) -> dict[str, bytes]:
        """Return all files but locks and the JUnit of refused drills,
        and the directories that the user would see.
        """
        found = {}
        for path in self._directory.rglob("*"):
            name = str(path.relative_to(self._directory))
            if path.is_file() and path.suffix != ".lock" and "-unfinished/" not in name:
                found[name] = path.read_bytes()
            elif name.startswith(("work/", "state/kubedrill/logs/")):
                found[name] = b""
        return found

    def _watch_provider(self) -> None:
        for name in ("create_network", "create_node", "change", "set_aside", "save", "put_back"):
            self.end_at(self.provider, name)
        for name in _NODE_CHANGES:
            self.end_at(FakeNode, name)
        self._end_if_found("forget", lambda _cluster, name: name == CHECKPOINT)
        self._end_if_found("remove_cluster", lambda name: name in self.provider.clusters())
        script = self.provider.script

        def answer(node: FakeNode, call: Call) -> Result | None:
            if not _only_reads(call):
                self._end(f"{node.name}: {call.line}")
            return script(node, call) or OK

        self.provider.script = answer

    def _end_if_found(self, name: str, is_found: Callable[..., bool]) -> None:
        remove = getattr(self.provider, name)

        def watched(*names: str) -> Any:
            if self._is_watching and is_found(*names):
                self._end(name)
            return remove(*names)

        self._patch.setattr(self.provider, name, watched)

    def _fake_host(self) -> None:
        patch = self._patch
        built = Built("kubedrill/node:x", replace(STORE, kubernetes=f"v{NEXT}.0"))
        bundle = Bundle(built.store.kubernetes, {}, {})

        def find_bundle(*_: object, version_only: bool = False, **__: object) -> Any:
            if not version_only:
                dry_run.stop_before_change()
            return built, bundle

        def api(*_: object, **__: object) -> FakeApi:
            return FakeApi(self._world.kubernetes, self.provider)

        for module in (cluster, site):
            patch.setattr(module, "local_platform", lambda _: self._world.place)
        attach_in(self._world.place.environment, patch)
        patch.setattr(build, "ensure", lambda *_, **__: self._world.builds.built)
        patch.setattr(build, "is_built", lambda *_, **__: True)
        patch.setattr(FakeDocker, "has_image", lambda *_: False)
        patch.setattr(build, "upgrade_bundle", find_bundle)
        patch.setattr(build, "compiler_or_none", lambda: None)
        patch.setattr(components, "go_version", lambda: "go version go1.26.8 linux/amd64")
        patch.setattr(kubectl, "link_into_virtualenv", lambda: None)
        patch.setattr(setup_vms, "why_unavailable", lambda: "")
        patch.setattr(manager, "survey", lambda _: {})
        patch.setattr(bench_machine, "describe", lambda *_: {})
        patch.setattr(practice, "Kube", api)

        patch.setattr(shell, "run_tied_child", _run_child_here)
        patch.setattr(foreign, "attach", lambda *_: self._world.there)

        # A host on which root can install the one package that is missing.
        found = replace(_inspect_this_machine(), root=True, packages=("curl",))
        found = replace(found, distribution=replace(found.distribution, id="debian"))
        real_setup = setup.setup
        patch.setattr(host.install, "setup", lambda **_: real_setup(look=lambda _: found))

        for owner, name in (
            (setup, "run_apt"),
            (runner, "Narrator"),
            (webbrowser, "open"),
            (shell, "interactive"),
            (components, "build"),
            (pod_image, "ensure"),
            (saving, "save"),
            (measure, "prepare"),
            (doctor, "examine"),
            (Feed, "start"),
            (FakeDocker, "remove_builders"),
        ):
            self.end_at(owner, name)
