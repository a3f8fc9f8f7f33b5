"""Implement the `Node` protocol for a Docker container.

Pooled shells do not survive a stop or pause, so they are closed first.
"""

import contextlib
import uuid
from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from pathlib import Path

from kubedrill.cluster.config import node_paths
from kubedrill.cluster.host.docker import engine
from kubedrill.cluster.nodes.base import File, NamedNode, Observer, Role, State
from kubedrill.cluster.nodes.docker import host_bridges, refusals
from kubedrill.cluster.nodes.docker import labels as docker_labels
from kubedrill.cluster.nodes.docker.commands import attached
from kubedrill.cluster.nodes.docker.commands.shells import Shells
from kubedrill.cluster.nodes.docker.commands.stream import KILLED
from kubedrill.cluster.nodes.docker.docker_client import TEMPORARY_LABEL, Docker
from kubedrill.cluster.nodes.docker.labels import CLUSTER
from kubedrill.cluster.nodes.docker.storage import mounts
from kubedrill.cluster.nodes.files import tar_of, tar_stream
from kubedrill.system import dry_run
from kubedrill.system.errors import CommandFailed, DaemonUnavailable, KubedrillError, NotFound
from kubedrill.system.shell import Result, format_command_line

# Seconds that a node gets to shut down cleanly before Docker kills it. A busy node needs a while.
_STOP_SECONDS = 40
# Script that takes a node's network interfaces down before the node is killed. Otherwise the kernel
# would close the sockets of the killed processes and notify their peers, which a power cut does not
# do. The first line is a safety net in case kubedrill dies before it kills the node: after 20 s,
# signal 39 (SIGRTMIN+5) makes systemd reboot the node, which restores its network.
_UNPLUG_NETWORK_SCRIPT = (
    "setsid --fork sh -c 'sleep 20; kill -39 1' </dev/null >/dev/null 2>&1; "
    'cd /sys/class/net && for link in eth*; do ip link set "$link" down || exit; done'
)


class DockerNode(NamedNode):
    def __init__(
        self,
        docker: Docker,
        shells: Shells,
        name: str,
        role: Role,
        address: str,
        observer: Observer,
    ) -> None:
        self._docker = docker
        self._shells = shells
        super().__init__(name, role, address, observer)

    def state(self) -> State:
        container_state = self._docker.inspect_container(self._name)["State"]
        if container_state["Paused"]:
            return "paused"
        return "running" if container_state["Running"] else "stopped"

    def _execute(self, command: Sequence[str], stdin: str | None, timeout: float | None) -> Result:
        input_bytes = None if stdin is None else stdin.encode()
        result = self._run_in_open_shell(command, input_bytes)
        return self._run_with_docker_exec(command, stdin) if result is None else result

    def _run_in_open_shell(self, command: Sequence[str], stdin: bytes | None) -> Result | None:
        """Run a command in a shell that stays open in the node; None if there is no such shell."""
        result = self._shells.run(
            self._name, command, self._environment(), stdin, look=self._require_running
        )
        if result is not None and result.status == KILLED:
            self.state()  # raises DaemonUnavailable if the shell died because Docker stopped
        return result

    def _require_running(self) -> None:
        """Raise if the node is not running.

        Raises:
            NotFound: the node is stopped.
            KubedrillError: the node is paused. A command that has already begun continues when the
                node is resumed.
        """
        state = self.state()
        if state != "running":
            raise self._build_state_error(state)

    def _run_with_docker_exec(self, command: Sequence[str], stdin: str | None) -> Result:
        """Run a command through Docker's API. Standard input goes through a file in the node."""
        if stdin is not None:
            # Docker would write the file even into a stopped node, where nothing would remove it.
            self._require_running()
            path = f"/var/lib/kubedrill/stdin-{uuid.uuid4().hex}"
            # Allowed under `--dry`, since the command removes the file again.
            with dry_run.leaving_no_trace():
                self.write([File(path, stdin, 0o600)])
            # Open the file as standard input, delete it, and then run the command.
            command = ["sh", "-c", f'exec <{path}; rm {path}; exec "$@"', "sh", *command]
        try:
            result = self._docker.execute(self._name, command, self._environment())
        except NotFound as error:
            raise self._build_stopped_error(error) from error
        except KubedrillError as error:
            if any("is paused" in line for line in error.evidence):
                raise self._build_state_error("paused") from error
            raise
        if result.status == 0:
            # A successful command shows that the node has booted, so pooled shells may be opened.
            self._shells.mark_booted(self._name)
        return result

    @dry_run.forbidden
    def write(self, files: Sequence[File]) -> None:
        files = [file for file in files if self._may_write(file.path, is_needed=file.is_needed)]
        archive = tar_of({file.path: (file.content.encode(), file.mode) for file in files})
        unpack = ["tar", "--extract", "--file", "-", "--directory", "/"]
        result = self._run_in_open_shell(unpack, archive)
        if result is None:
            # No pooled shell is available, so let Docker unpack the archive. This cannot write
            # files in /run: Docker would unpack them underneath the tmpfs that is mounted there.
            self._docker.put_archive(self._name, "/", archive)
        elif result.status != 0:
            raise CommandFailed(self._pasteable(unpack), result.status, result.output, self._name)

    @dry_run.forbidden
    def send(self, source: Path, path: str) -> None:
        self._may_write(path, is_needed=True)  # raises if the path is inside a user's mount
        self._docker.put_archive(self._name, "/", tar_stream(source, path))

    @cached_property
    def _mounts(self) -> Sequence[mounts.Mount]:
        return mounts.read_user_mounts(self._docker.inspect_container(self._name)["HostConfig"])

    def _may_write(self, path: str, *, is_needed: bool) -> bool:
        """Return whether a path is outside all host directories that the user has mounted.

        Raises:
            KubedrillError: the path is inside a mount, and the file is needed.
        """
        for host_path, node_path, _ in self._mounts:
            if not node_paths.is_within(path, node_path):
                continue
            if is_needed:
                raise KubedrillError(
                    f"kubedrill needs {path} on {self._name}, "
                    "and never writes into a mount of yours",
                    evidence=[f"{host_path} is mounted at {node_path}, and was not changed"],
                    todo=["choose another nodePath for that mount"],
                )
            return False
        return True

    def journal(self) -> str:
        command = [
            "journalctl",
            "--no-pager",
            "--output=short-precise",
            "--directory=/var/log/journal",
        ]
        if self.state() == "running":
            return self.run(command, show=False, check=False, timeout=120).stdout
        # A stopped node cannot read its own disk, so another container does.
        container = self._docker.inspect_container(self._name)
        host = {"binds": [f"{docker_labels.disk(self._name)}:/var:ro"]}
        labels = {
            TEMPORARY_LABEL: "journal",
            docker_labels.HELPER_OF: container["Config"]["Labels"][CLUSTER],
        }
        result, _ = self._docker.run_once(container["Image"], command, host=host, labels=labels)
        return result.stdout

    def console(self) -> str:
        """Return what the node's first process printed."""
        return self._docker.logs(self._name)

    def read_tree(self, path: str) -> bytes:
        return self._docker.get_archive(self._name, path)

    def stream_tree(self, path: str) -> Iterator[bytes]:
        return self._docker.stream_archive(self._name, path)

    @dry_run.forbidden
    def stop(self) -> None:
        self._shells.close_shells_of(self._name)
        self._docker.act("stop", self._name, timeout=_STOP_SECONDS)

    @dry_run.forbidden
    def start(self) -> None:
        self._shells.close_shells_of(self._name)
        container = self._docker.inspect_container(self._name)
        mounts_by_node = {self._name: mounts.read_user_mounts(container["HostConfig"])}
        mounts.require_usable(self._docker, mounts_by_node, "the node was not started")
        try:
            host_bridges.protect(self._docker, self._name, container["Image"])
            self._docker.act("start", self._name)
        except NotFound, DaemonUnavailable:
            raise
        except KubedrillError as error:
            cluster = container["Config"]["Labels"][CLUSTER]
            headline = f"the node {self._name} could not be started"
            raise refusals.explain(self._docker, cluster, self._address, headline, error) from error

    @dry_run.forbidden
    def kill(self) -> None:
        if self.state() == "paused":
            self.resume()
        with contextlib.suppress(NotFound):  # a rebooting node has no network to take down
            self.run(["sh", "-c", _UNPLUG_NETWORK_SCRIPT])
        self._shells.close_shells_of(self._name)
        self._docker.act("kill", self._name)

    @dry_run.forbidden
    def pause(self) -> None:
        self._shells.close_shells_of(self._name)
        self._docker.act("pause", self._name)

    @dry_run.forbidden
    def resume(self) -> None:
        self._docker.act("unpause", self._name)

    @dry_run.forbidden
    def remove(self) -> None:
        self._shells.close_shells_of(self._name)
        self._docker.remove_container(self._name)
        self._docker.remove_volume(docker_labels.disk(self._name))

    def shell_argv(self, command: Sequence[str]) -> Sequence[str]:
        settings = [f"--env={key}={value}" for key, value in self._environment().items()]
        client = engine.program().split()
        return [*client, "exec", "--interactive", "--tty", *settings, self._name, *command]

    @dry_run.forbidden
    def attach(self, command: Sequence[str], *, terminal: bool) -> int:
        return attached.run(
            self._docker, self._name, command, self._environment(), terminal=terminal
        )

    def _build_stopped_error(self, error: KubedrillError) -> NotFound:
        console_lines: list[str] = []
        with contextlib.suppress(NotFound):
            console_lines = [f"console: {line}" for line in self.console().splitlines()[-5:]]
        return NotFound(
            f"the node {self._name} is not running",
            evidence=[*(error.evidence or [error.what]), *console_lines],
            todo=["see: kubedrill status"],
        )

    def _environment(self) -> Mapping[str, str]:
        environment = {"HOME": "/root"}
        if self._role == "control-plane":
            environment["KUBECONFIG"] = "/etc/kubernetes/admin.conf"
        return environment

    def _pasteable(self, argv: Sequence[str]) -> str:
        """Return a `docker exec` line with which the user can repeat a failed command."""
        return format_command_line([*engine.program().split(), "exec", self._name, *argv])
