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
_TIMEOUT = 120


class NotYet(KubedrillError):
    """Step that has not worked, and may work later."""


@dataclass(frozen=True)
class FaultStep:
    """Base of the undo steps that run as Python code.

    Args:
        node: a host name, or ANY_CONTROL_PLANE.
    """

    node: str

    def perform(self, node: Runs) -> str:
        """Do the step, and return a note for the user; mostly ''.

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
            holds, reason = check(node, self.component)
            if not holds:
                raise NotYet(reason)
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
    def _kept_path(self) -> str:
        return f"{KEPT}/{self.path.rpartition('/')[2]}.{self.mark}"

    def perform(self, node: Runs) -> str:
        """Adjust the saved copy. Return where another version is kept, if there is one."""
        names = (self.path, self.saved, self.written, self._kept_path)
        file_paths = [name for name in names if name.startswith("/")]
        files = text_files.read(node, *file_paths)
        before = files.get(self.saved)
        written = files.get(self.written)
        is_kept = self._kept_path in files
        if before is not None or written is not None:
            current = self._run(node, self.read).encode() if self.read else files.get(self.path)
            if current and current not in (before, written) and not self._is_own(current):
                is_kept |= self._carry_over(node, before, written, current)
        if not is_kept:
            return ""
        location = f"{self.path} on {node.name}"
        if self.merges and not self.written:
            return f"your new {location} stays; the old one is in {self._kept_path}"
        return f"{location} is as before; your edited version is in {self._kept_path}"

    def _is_own(self, content: bytes) -> bool:
        """Return whether kubedrill itself wrote this version."""
        return bool(self.own_mark) and self.own_mark.encode() in content

    def _carry_over(
        self, node: Runs, before: bytes | None, written: bytes | None, current: bytes
    ) -> bool:
        """Carry the edits over into the saved copy. Return whether a version went to KEPT."""
        print_command = self.read or f"cat {shlex.quote(self.path)}"
        saved = shlex.quote(self.saved)
        if self.merges and not self.written:
            # The fault removed the file, and somebody has written a new one. The new one stays.
            self._keep(node, f"cat {saved}")
            self._run(node, f"cp -p {shlex.quote(self.path)} {saved}.new; mv {saved}.new {saved}")
            return True
        if self.merges and before is not None and written is not None:
            with contextlib.suppress(merge.Overlap, UnicodeDecodeError):
                merged = merge.take_back(before.decode(), written.decode(), current.decode())
                text_files.write(node, self.saved, merged)
                text_files.write(node, self.written, current.decode())
                return False
        self._keep(node, print_command)
        return True

    def _keep(self, node: Runs, print_command: str) -> None:
        """Store the output of a command in KEPT."""
        kept = shlex.quote(self._kept_path)
        # A version that an earlier try has kept gets a number.
        move = (
            f"cmp -s {kept}.new {kept} && rm {kept}.new || mv --backup=numbered {kept}.new {kept}"
        )
        self._run(node, f"umask 077; mkdir -p {KEPT}; {print_command} >{kept}.new; {move}")

    def _run(self, node: Runs, script: str) -> str:
        return node.run(["sh", "-c", f"set -e; {script}"], show=False, timeout=_TIMEOUT).stdout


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
        target = ("configmap", "--namespace", self.namespace, self.config_map)
        result = node.run([*_KUBECTL, "get", *target, "-o", "json"], show=False, timeout=_TIMEOUT)
        data = json.loads(result.stdout).get("data") or {}
        current = data.get(self.key, self.written)
        note = ""
        try:
            value = merge.take_back(self.before, self.written, current)
        except merge.Overlap:
            kept = _keep_on_host(f"{self.config_map}-{self.key}", current)
            value = self.before
            note = f"{self.key} of {self.config_map} is as before; your edited version is in {kept}"
        patch = json.dumps({"data": {self.key: value}})
        node.run(
            [*_KUBECTL, "patch", *target, "--type=merge", f"--patch={patch}"], timeout=_TIMEOUT
        )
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
        output = node.run(get, stdin=self.before, show=False, timeout=_TIMEOUT).stdout
        response = json.loads(output) if output.strip() else {"items": []}
        # kubectl prints a single object without a list around it.
        current_objects = response.get("items", [response])
        old_contents = [_extract_content(item) for item in yaml.safe_load_all(self.before)]
        edited = [item for item in current_objects if _extract_content(item) not in old_contents]
        if not edited:
            return ""
        kept = _keep_on_host("objects", yaml.safe_dump_all(edited))
        names = ", ".join(f"{item['kind']} {item['metadata']['name']}" for item in edited)
        return f"as before again: {names}; the edited versions are in {kept}"


@dataclass(frozen=True)
class StartMember(FaultStep):
    """Restore the manifest of an etcd member without data, with the members that its peers know.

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
        own_url = old.flag("initial-advertise-peer-urls")
        members = self._read_members(node, own_url)
        members[own_url] = old.flag("name")
        listed_urls = {pair.partition("=")[2] for pair in old.flag("initial-cluster").split(",")}
        new = old
        if listed_urls != members.keys() or old.flag("initial-cluster-state") != "existing":
            pairs = ",".join(f"{name}={url}" for url, name in members.items())
            flags = [f"--initial-cluster={pairs}", "--initial-cluster-state=existing"]
            new = old.with_flags(flags, without=("initial-cluster", "initial-cluster-state"))
        script = f"{text_files.write_script(path, new.text)} && {etcd.END_API_SERVER}"
        node.run(["sh", "-c", script], stdin=new.text, timeout=_TIMEOUT)
        if new is old:
            return ""
        return f"--initial-cluster in {path} on {node.name} now names the current members of etcd"

    def _read_members(self, node: Runs, own_url: str) -> dict[str, str]:
        """Return the name of each member by its peer URL.

        A member that has not started has no name yet. Its ID stands for the name, as in kubeadm.
        """
        for peer in self.peers:
            request = [*etcd.ASK_PEER, f"{peer}/members"]
            result = node.run(request, check=False, show=False, timeout=_TIMEOUT)
            with contextlib.suppress(ValueError):
                members = {member["peerURLs"][0]: member for member in json.loads(result.stdout)}
                # A peer that lags behind may still know the old member, at the same address.
                if own_url in members and not members[own_url].get("name"):
                    return {
                        url: member.get("name") or str(member["id"])
                        for url, member in members.items()
                    }
        raise NotYet(f"no other member knows of a new one on {node.name}")


STEPS: tuple[type[FaultStep], ...] = (
    RunsAsWritten,
    KeepEdits,
    TakeBackKey,
    KeepObjects,
    StartMember,
)


def _extract_content(item: dict[str, Any]) -> dict[str, Any]:
    """Return an object without its status, and with only the name of its metadata."""
    content = {key: value for key, value in item.items() if key not in ("metadata", "status")}
    return {**content, "name": item.get("metadata", {}).get("name")}


def _keep_on_host(name: str, text: str) -> str:
    """Write a file that only the user can read, and return its path.

    The file is on the user's machine, because an object of the API belongs to no node.
    """
    directory = paths.state() / "kept"
    directory.mkdir(mode=0o700, exist_ok=True)
    file = directory / f"{name}.{hashlib.sha256(text.encode()).hexdigest()[:8]}"
    file.write_text(text)
    return str(file)
