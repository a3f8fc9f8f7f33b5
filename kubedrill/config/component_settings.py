"""Settings of the control plane beyond its flags: volumes, and what came from the user's files."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping, Sequence
from pathlib import PurePosixPath
from typing import Annotated, Any

from pydantic import Field, SerializerFunctionWrapHandler, model_serializer

from kubedrill.config import node_paths
from kubedrill.config.edits import Edits
from kubedrill.config.node_settings import Frozen
from kubedrill.config.value_types import OneOrMore, Truth

_ALWAYS_WRITTEN = ("kubeadm", "is_kubeadms", "files", "changes")
_Path = Annotated[str, Field(pattern=r"^/[^\x00\n]*$")]


class ExtraVolume(Frozen):
    """A path of a control-plane node that a component's pod mounts, as in kubeadm's files."""

    name: str
    host_path: _Path = Field(alias="hostPath")
    mount_path: _Path = Field(alias="mountPath")
    read_only: Truth = Field(default=False, alias="readOnly")
    path_type: str = Field(default="", alias="pathType")


ExtraVolumes = dict[str, Annotated[tuple[ExtraVolume, ...], OneOrMore, Field(strict=False)]]


class Imported(Frozen):
    """The result of adapting the user's files. The content of files is never stored or reported.

    Args:
        is_kubeadms: whether the configuration is a file of kubeadm, and so that of a real cluster.
        files: the digest of each copied file, by its path on control planes.
        changes: what was left out or changed.
        like: the context of the cluster of which this one is a twin.
        kubernetes: the version in the file, unless the user chose another. The cluster may have a
            substitute.
        edits: a twin's hand edits, by the key of their node.
        untried: in words, the hand edits that the twin lacks.
        unread: in words, the parts of the other cluster that could not be read.
        corefile: a twin's configuration of CoreDNS; '' for that of kubeadm.
        missing_plugin: the network plugin of a twin's source, if the twin has flannel instead.
        addresses: for each address of a twin's source, the placeholder that stands for it.
        lines: where the file has each field of the kubelet and of kube-proxy, for kubeadm's errors.
    """

    is_kubeadms: bool = Field(default=False, alias="kubeadm")
    files: dict[str, str] = Field(default_factory=dict)
    changes: tuple[str, ...] = Field(default=(), strict=False)
    like: str = ""
    kubernetes: str = ""
    edits: dict[str, Edits] = Field(default_factory=dict)
    untried: tuple[str, ...] = Field(default=(), strict=False)
    unread: tuple[str, ...] = Field(default=(), strict=False)
    corefile: str = ""
    missing_plugin: str = Field(default="", alias="missingPlugin")
    addresses: dict[str, str] = Field(default_factory=dict, exclude=True, repr=False)
    contents: dict[str, str] = Field(default_factory=dict, exclude=True, repr=False)
    lines: dict[str, str] = Field(default_factory=dict, exclude=True, repr=False)

    @model_serializer(mode="wrap")
    def _without_unused_keys(self, write: SerializerFunctionWrapHandler) -> dict[str, Any]:
        """Leave out newer keys that are not used, because earlier releases refuse them."""
        return {key: value for key, value in write(self).items() if value or key in _ALWAYS_WRITTEN}

    def list_digests(self) -> dict[str, Any]:
        """Return short values that differ if the files, the hand edits or the Corefile differ."""
        edit_digests = {}
        for node, node_edits in self.edits.items():
            values = [edit.model_dump(mode="json") for edit in node_edits]
            edit_digests[node] = _digest(json.dumps(values, sort_keys=True))
        corefile = _digest(self.corefile) if self.corefile else None
        return {"files": self.files, "edits": edit_digests, "corefile": corefile}

    def with_files(self, contents: Mapping[str, str], changes: Sequence[str]) -> Imported:
        """Return a copy with further files and changes."""
        all_contents = {**self.contents, **contents}
        digests = {path: _digest(text) for path, text in all_contents.items()}
        all_changes = (*self.changes, *changes)
        update = {"files": digests, "contents": all_contents, "changes": all_changes}
        return self.model_copy(update=update)


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:8]


def find_on_node(volumes: Sequence[ExtraVolume], path: str) -> str:
    """Return the node's path for a path in a component's container.

    kubeadm's own volumes have the same path on both sides.
    """
    container_path = PurePosixPath(node_paths.normal(path))
    for volume in sorted(volumes, key=lambda volume: -len(volume.mount_path)):
        if node_paths.is_within(path, volume.mount_path):
            relative_path = container_path.relative_to(node_paths.normal(volume.mount_path))
            return node_paths.normal(str(volume.host_path / relative_path))
    return str(container_path)
