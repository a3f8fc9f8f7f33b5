"""Steps of an undo that must understand a file or an object, which a shell script cannot.

Like a command, each step is stored in the journal, and is safe to run twice.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import shlex
from dataclasses import dataclass
from typing import Any

import yaml

from kubedrill.errors import KubedrillError
from kubedrill.faults.undo import merge
from kubedrill.kube.components import etcd, static_manifest
from kubedrill.providers import text_files
from kubedrill.providers.text_files import Runs
from kubedrill.system import paths

# On a node, for versions of files that an undo could not leave in their place.
KEPT = "/etc/kubernetes/kubedrill-kept"
_KUBECTL = ("kubectl", "--request-timeout=10s")
_SECONDS = 120


class NotYet(KubedrillError):
    """Step that has not worked, and may work later."""


@dataclass(frozen=True)
class FaultStep:
    """Base of steps.

    Args:
        node: as for a command.
    """

    node: str

    def perform(self, node: Runs) -> str:
        """Do the step, and return what the user must be told. That is mostly nothing.

        Raises:
            NotYet, CommandFailed: the step may work later.
        """
        raise NotImplementedError


@dataclass(frozen=True)
class RunsAsWritten(FaultStep):
    """Check that a component is healthy, and runs with exactly the flags of its manifest."""

    component: str

    def __str__(self) -> str:
        return f"{self.component} on {self.node} runs as its manifest says, and is healthy"

    def perform(self, node: Runs) -> str:
        """Raise NotYet unless the check holds."""
        for check in (static_manifest.runs_as_written, static_manifest.is_healthy):
            holds, seen = check(node, self.component)
            if not holds:
                raise NotYet(seen)
        return ""


@dataclass(frozen=True)
class KeepEdits(FaultStep):
    """Carry edits that were made since the fault over into the saved copy of a file.

    The undo then restores the saved copy, and so takes back only the fault's change. If that is
    impossible, the edited version is kept in KEPT.

    Args:
        saved: the path of the copy from before the fault. It is missing if the fault made the file.
        written: the path of a copy of what the fault wrote; '' if the fault removed the file.
        read: a script that prints the current version, if `path` names an object and no file.
        own_mark: a current version that contains this text is kubedrill's own.
        merges: False restores all of the saved copy. A lab must also undo the attempts to fix it.
    """

    path: str
    saved: str
    written: str
    mark: str
    read: str = ""
    own_mark: str = ""
    merges: bool = True

    def __str__(self) -> str:
        return f"keep later edits of {self.path} on {self.node}"

    @property
    def _kept(self) -> str:
        return f"{KEPT}/{self.path.rpartition('/')[2]}.{self.mark}"

    def perform(self, node: Runs) -> str:
        """Adjust the saved copy. Return where another version is kept, if there is one."""
        wanted = (self.path, self.saved, self.written, self._kept)
        files = text_files.read(node, *(path for path in wanted if path.startswith("/")))
        before, written = files.get(self.saved), files.get(self.written)
        is_kept = self._kept in files
        if before is not None or written is not None:
            current = self._run(node, self.read).encode() if self.read else files.get(self.path)
            is_own = bool(self.own_mark) and self.own_mark.encode() in (current or b"")
            if current and current not in (before, written) and not is_own:
                is_kept |= self._carry_over(node, before, written, current)
        if not is_kept:
            return ""
        if self.merges and not self.written:
            return f"your new {self.path} on {node.name} stays; the old one is in {self._kept}"
        return f"{self.path} on {node.name} is as before; your edited version is in {self._kept}"

    def _carry_over(
        self, node: Runs, before: bytes | None, written: bytes | None, current: bytes
    ) -> bool:
        """Return whether a version had to be kept apart."""
        show = self.read or f"cat {shlex.quote(self.path)}"
        saved = shlex.quote(self.saved)
        if self.merges and not self.written:
            self._keep(node, f"cat {saved}")
            self._run(node, f"cp -p {shlex.quote(self.path)} {saved}.new; mv {saved}.new {saved}")
            return True
        if self.merges and before is not None and written is not None:
            with contextlib.suppress(merge.Overlap, UnicodeDecodeError):
                merged = merge.take_back(before.decode(), written.decode(), current.decode())
                text_files.write(node, self.saved, merged)
                text_files.write(node, self.written, current.decode())
                return False
        self._keep(node, show)
        return True

    def _keep(self, node: Runs, show: str) -> None:
        kept = shlex.quote(self._kept)
        # A version that an earlier try has kept gets a number.
        move = (
            f"cmp -s {kept}.new {kept} && rm {kept}.new || mv --backup=numbered {kept}.new {kept}"
        )
        self._run(node, f"umask 077; mkdir -p {KEPT}; {show} >{kept}.new; {move}")

    def _run(self, node: Runs, script: str) -> str:
        return node.run(["sh", "-c", f"set -e; {script}"], show=False, timeout=_SECONDS).stdout


@dataclass(frozen=True)
class TakeBackKey(FaultStep):
    """Take a fault's change out of one key of a ConfigMap."""

    namespace: str
    config_map: str
    key: str
    before: str
    written: str

    def __str__(self) -> str:
        return f"take back the change of {self.key} in {self.namespace}/{self.config_map}"

    def perform(self, node: Runs) -> str:
        """Write the key. Return where the edited value is kept, if it could not stay."""
        where = ("configmap", "--namespace", self.namespace, self.config_map)
        output = node.run([*_KUBECTL, "get", *where, "-o", "json"], show=False, timeout=_SECONDS)
        current = (json.loads(output.stdout).get("data") or {}).get(self.key, self.written)
        try:
            value, note = merge.take_back(self.before, self.written, current), ""
        except merge.Overlap:
            kept = _keep_on_host(f"{self.config_map}-{self.key}", current)
            value = self.before
            note = f"{self.key} of {self.config_map} is as before; your edited version is in {kept}"
        patch = f"--patch={json.dumps({'data': {self.key: value}})}"
        node.run([*_KUBECTL, "patch", *where, "--type=merge", patch], timeout=_SECONDS)
        return note


@dataclass(frozen=True)
class KeepObjects(FaultStep):
    """Keep a copy of each object that differs from the version that an undo is going to restore.

    Args:
        before: YAML of the objects, as they were before the fault.
    """

    before: str

    def __str__(self) -> str:
        return "keep a copy of edited objects"

    def perform(self, node: Runs) -> str:
        """Return where the edited objects are kept, if there are any."""
        get = [*_KUBECTL, "get", "--ignore-not-found", "-o", "json", "-f", "-"]
        output = node.run(get, stdin=self.before, show=False, timeout=_SECONDS).stdout
        found = json.loads(output) if output.strip() else {"items": []}
        before = [_content_of(item) for item in yaml.safe_load_all(self.before)]
        edited = [item for item in found.get("items", [found]) if _content_of(item) not in before]
        if not edited:
            return ""
        kept = _keep_on_host("objects", yaml.safe_dump_all(edited))
        names = ", ".join(f"{item['kind']} {item['metadata']['name']}" for item in edited)
        return f"as before again: {names}; the edited versions are in {kept}"


@dataclass(frozen=True)
class StartMember(FaultStep):
    """Put back the manifest of an etcd member without data, with the members that its peers know.

    Args:
        moved_to: where the fault has moved the manifest.
        peers: the peer URLs of the other members.
    """

    moved_to: str
    peers: tuple[str, ...]

    def __str__(self) -> str:
        return f"start the new member of etcd on {self.node}"

    def perform(self, node: Runs) -> str:
        """Write the manifest, unless it is in place. Return which flag has changed, if any."""
        path = static_manifest.path_of("etcd")
        files = text_files.read(node, self.moved_to, path)
        if path in files or self.moved_to not in files:
            return ""
        old = static_manifest.Manifest("etcd", files[self.moved_to].decode(), node.name)
        own = old.flag("initial-advertise-peer-urls")
        members = {**self._ask_peers(node, own), own: old.flag("name")}
        listed = {pair.partition("=")[2] for pair in old.flag("initial-cluster").split(",")}
        new = old
        if listed != members.keys() or old.flag("initial-cluster-state") != "existing":
            pairs = ",".join(f"{name}={url}" for url, name in members.items())
            flags = [f"--initial-cluster={pairs}", "--initial-cluster-state=existing"]
            new = old.with_flags(flags, without=("initial-cluster", "initial-cluster-state"))
        script = f"{text_files.write_script(path, new.text)} && {etcd.END_API_SERVER}"
        node.run(["sh", "-c", script], stdin=new.text, timeout=_SECONDS)
        if new is old:
            return ""
        return f"--initial-cluster in {path} on {node.name} now names the current members of etcd"

    def _ask_peers(self, node: Runs, own: str) -> dict[str, str]:
        """Return the name of each member by its peer URL.

        A member that has not started has no name yet. Its ID stands for the name, as in kubeadm.
        """
        for peer in self.peers:
            request = [*etcd.ASK_PEER, f"{peer}/members"]
            result = node.run(request, check=False, show=False, timeout=_SECONDS)
            with contextlib.suppress(ValueError):
                known = {member["peerURLs"][0]: member for member in json.loads(result.stdout)}
                # A peer that lags behind may still know the old member, at the same address.
                if own in known and not known[own].get("name"):
                    return {url: item.get("name") or str(item["id"]) for url, item in known.items()}
        raise NotYet(f"no other member knows of a new one on {node.name}")


STEPS: tuple[type[FaultStep], ...] = (
    RunsAsWritten,
    KeepEdits,
    TakeBackKey,
    KeepObjects,
    StartMember,
)


def _content_of(item: dict[str, Any]) -> dict[str, Any]:
    content = {key: value for key, value in item.items() if key not in ("metadata", "status")}
    return {**content, "name": item.get("metadata", {}).get("name")}


def _keep_on_host(name: str, text: str) -> str:
    """Write a text that only the user can read, and return its path. An object has no node."""
    directory = paths.state() / "kept"
    directory.mkdir(mode=0o700, exist_ok=True)
    file = directory / f"{name}.{hashlib.sha256(text.encode()).hexdigest()[:8]}"
    file.write_text(text)
    return str(file)
