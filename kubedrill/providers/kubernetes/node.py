"""Control a node that is a pod."""

from __future__ import annotations

import base64
import tempfile
import time
from collections.abc import Iterator, Sequence
from pathlib import Path, PurePosixPath
from typing import cast

from kubedrill.errors import CommandFailed, KubedrillError, NoAnswer, NotFound
from kubedrill.providers.base import File, NamedNode, Observer, Role, State
from kubedrill.providers.files import read_pieces, tar_of
from kubedrill.providers.kubernetes.host_cluster import ClusterLocation
from kubedrill.providers.kubernetes.objects import SCRIPT
from kubedrill.providers.time_limit import limited, ran_out
from kubedrill.system import dry_run, shell
from kubedrill.system.shell import Result, pasteable

# Exit status of computer.sh if the host is in another state than the command needs.
_WRONG_STATE = 213
_MACHINE = ("sh", f"/{SCRIPT}/{SCRIPT}.sh")
# The host's network namespace outlives it, and its kernel would close connections and refuse new
# ones. Each boot makes a new card. This is not in computer.sh, since a cluster keeps the script
# with which it was created.
_UNPLUG = "{ [ ! -e /sys/class/net/card ] || ip link set card down; }"
# Seconds. A busy node needs a while to shut down in order; computer.sh then kills it.
_ACTION = 120
# What kubectl says of a pod that is gone, and of one whose container does not run.
_GONE = (
    'pods "{}" not found',
    "namespaces ",
    "cannot exec into a deleted pod",
    "does not have a host assigned",
)
_DOWN = ("container not found", "completed pod", "is not running")
# The line that kubectl adds if the command failed, and not kubectl itself.
_ENDED = "command terminated with exit code {}\n"


class PodNode(NamedNode):
    """Node that is a pod."""

    def __init__(
        self, lab: ClusterLocation, name: str, role: Role, address: str, observer: Observer
    ) -> None:
        self._lab = lab
        super().__init__(name, role, address, observer)

    def state(self) -> State:
        """Return whether the node is running, paused or stopped.

        A node whose pod does not run is stopped.
        """
        try:
            return cast(State, self._exec([*_MACHINE, "state"]).stdout.strip())
        except NoAnswer:
            return "stopped"

    def run(
        self,
        argv: Sequence[str],
        *,
        stdin: str | None = None,
        check: bool = True,
        timeout: float | None = None,
        show: bool = True,
    ) -> Result:
        """Run a command in the node and wait until it ends."""
        if show:
            self._observer(self._name, argv, stdin)
        began = time.monotonic()
        result = self._exec(self._inside(limited(argv, timeout)), stdin=stdin, check=False)
        if result.status == _WRONG_STATE and result.stderr.startswith("computer: "):
            raise self._build_state_error(result.stderr.split()[-1])
        late = ran_out(result.status, timeout, began)
        if late or (check and result.status != 0):
            line = pasteable(["kubectl", "exec", self._name, "--", *argv])
            raise CommandFailed(line, None if late else result.status, result.output, self._name)
        return result

    @dry_run.forbidden
    def write(self, files: Sequence[File]) -> None:
        """Write files that root owns, and create missing directories."""
        archive = tar_of({file.path: (file.content.encode(), file.mode) for file in files})
        unpack = "base64 --decode | tar --extract --directory / --no-overwrite-dir"
        self.run(["sh", "-c", unpack], stdin=base64.b64encode(archive).decode(), show=False)

    @dry_run.forbidden
    def send(self, source: Path, path: str) -> None:
        """Copy a file of any size from this machine into the node."""
        take = [
            "sh",
            "-c",
            'mkdir -p "$1" && cat >"$2"',
            "sh",
            str(PurePosixPath(path).parent),
            path,
        ]
        self._pipe(self._inside(take), source=source)

    def journal(self) -> str:
        """Return the journal of the node's services as text. Works on a stopped node too."""
        read = [
            "journalctl",
            "--no-pager",
            "--output=short-precise",
            "--directory=/var/log/journal",
        ]
        return self._exec(read, check=False).stdout

    def console(self) -> str:
        """Return what the node printed before its journal began."""
        result = self._lab.kubectl("logs", self._name, check=False)
        if result.status != 0:
            raise self._failed(result)
        return result.stdout

    def read_tree(self, path: str) -> bytes:
        """Return a tar of a file or directory in the node. Works on a stopped node too."""
        return b"".join(self.stream_tree(path))

    def stream_tree(self, path: str) -> Iterator[bytes]:
        """Yield the tar of `read_tree` in pieces."""
        where = PurePosixPath(path)
        # After a restart of the pod's container, the disk is missing for a moment.
        look = 'mountpoint --quiet /var || exit 9; test -e "$1"'
        status = self._exec(["sh", "-c", look, "sh", path], check=False).status
        if status == 9:
            raise NoAnswer(f"{self._name} is starting", todo=["see: invoke status"])
        if status != 0:
            raise NotFound(f"{self._name} has no {path}")
        with tempfile.NamedTemporaryFile(prefix="kubedrill-") as sink:
            # tar ends with status 1 if a file changed while it was read, as logs do.
            pack = 'tar --create --directory "$1" "$2" || [ $? = 1 ]'
            read = ["sh", "-c", pack, "sh", str(where.parent), where.name]
            self._pipe(read, sink=Path(sink.name))
            yield from read_pieces(Path(sink.name))

    @dry_run.forbidden
    def stop(self) -> None:
        """Shut the node down in order."""
        self._act("stop", f'"$@" && {_UNPLUG}')

    @dry_run.forbidden
    def start(self) -> None:
        """Start the node again after `stop` or `kill`."""
        self._act("start")

    @dry_run.forbidden
    def kill(self) -> None:
        """Stop the node at once, as a power cut would: it sends no more packets,
        not even to close a connection.
        """
        self._act("kill", f'{_UNPLUG} && "$@"')

    @dry_run.forbidden
    def pause(self) -> None:
        """Freeze every process in the node."""
        self._act("pause")

    @dry_run.forbidden
    def resume(self) -> None:
        """Let the processes of a paused node continue."""
        self._act("resume")

    @dry_run.forbidden
    def remove(self) -> None:
        """Remove the node and its disk, whatever the node's state. A missing node is no error."""
        self._lab.delete_pod(self._name)

    def shell_argv(self, command: Sequence[str]) -> Sequence[str]:
        """Return the command for this machine that opens a terminal in the node and runs
        `command` there.
        """
        return self._kubectl_exec(["--stdin", "--tty"], self._inside(command))

    @dry_run.forbidden
    def attach(self, command: Sequence[str], *, terminal: bool) -> int:
        """Run a command in the node on this process's standard streams,
        and return its exit status.
        """
        if terminal:
            return shell.attached(self.shell_argv(command))
        return shell.attached(self._kubectl_exec(["--stdin"], self._inside(command)), added=_ENDED)

    def _kubectl_exec(self, flags: Sequence[str], command: Sequence[str]) -> list[str]:
        settings = [f"{key}={value}" for key, value in self._lab.host.environment().items()]
        return ["env", *settings, *self._argv("exec", *flags, self._name, "--", *command)]

    def _inside(self, command: Sequence[str]) -> list[str]:
        kubeconfig = (
            ["env", "KUBECONFIG=/etc/kubernetes/admin.conf"]
            if self._role == "control-plane"
            else []
        )
        return [*_MACHINE, "run", *kubeconfig, *command]

    def _act(self, action: str, script: str = "") -> None:
        """Run an action of computer.sh. A script gets that command as its arguments."""
        around = ["sh", "-c", script, "sh"] if script else []
        result = self._exec([*around, *_MACHINE, action], check=False, timeout=_ACTION)
        if result.status == _WRONG_STATE:
            raise self._build_state_error(result.stderr.split()[-1])
        if result.status != 0:
            raise KubedrillError(
                f"{self._name} did not {action}",
                evidence=result.output.splitlines()[-5:],
                todo=["see: invoke status"],
            )

    def _argv(self, *arguments: str) -> list[str]:
        return self._lab.host.argv(f"--namespace={self._lab.namespace}", *arguments)

    def _exec(
        self,
        command: Sequence[str],
        *,
        stdin: str | None = None,
        check: bool = True,
        timeout: float | None = None,
    ) -> Result:
        """Run a command in the node's pod."""
        told = ["--stdin"] if stdin is not None else []
        result = self._lab.kubectl(
            "exec", *told, self._name, "--", *command, stdin=stdin, check=False, timeout=timeout
        )
        ending = _ENDED.format(result.status)
        if result.status != 0 and not result.stderr.endswith(ending):
            raise self._failed(result)
        result = Result(result.status, result.stdout, result.stderr.removesuffix(ending))
        if check and result.status != 0:
            raise CommandFailed(pasteable(command), result.status, result.output, self._name)
        return result

    def _pipe(
        self, command: Sequence[str], *, source: Path | None = None, sink: Path | None = None
    ) -> None:
        told = ["--stdin"] if source else []
        result = shell.pipe(self._kubectl_exec(told, command), source=source, sink=sink)
        if result.stderr.endswith(_ENDED.format(result.status)):
            raise CommandFailed(pasteable(command), result.status, result.stderr, self._name)
        if result.status != 0:
            raise self._failed(result)

    def _failed(self, result: Result) -> KubedrillError:
        if any(words.format(self._name) in result.stderr for words in _GONE):
            return NotFound(f"the node {self._name} is gone", todo=["see: invoke status"])
        evidence = result.output.splitlines()[-5:]
        if any(words in result.stderr for words in _DOWN):
            return NoAnswer(
                f"the pod of {self._name} does not run",
                evidence=evidence,
                todo=["see: invoke status"],
            )
        return KubedrillError(
            f"the pod of {self._name} cannot be reached",
            evidence=evidence,
            todo=[f"see: {pasteable(['kubectl', *self._argv('get', 'pods')[1:]])}"],
        )
