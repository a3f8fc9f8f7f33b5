"""Two parts of a cluster's settings: extra volumes of components, and imported data."""

import hashlib
import json
from collections.abc import Iterable, Mapping, Sequence
from pathlib import PurePosixPath
from typing import Annotated, Any

from pydantic import Field

from kubedrill.cluster.config import node_paths
from kubedrill.cluster.config.edits import Edit, Edits, UnreadParts
from kubedrill.cluster.config.node_settings import Frozen
from kubedrill.cluster.config.value_types import OneOrMore, Truth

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
    """What kubedrill derived from the user's files. The last six fields are never serialized.

    Args:
        is_kubeadms: whether the settings come from a kubeadm file, and thus from a real cluster.
        files: the digest of each copied file, by its path on control planes.
        changes: messages for the user about settings that were removed or changed.
        like: for a twin, the kubeconfig context of its source.
        kubernetes: the version that the file names, unless the user chose another. The cluster may
            run a different one if that version is not available.
        edits: a twin's hand edits, by node key.
        lacking: the source's hand edits that the twin lacks, by node key.
        left_out_edits: messages for the user about why the twin lacks them.
        unread: the parts of the source that could not be read.
        corefile: a twin's configuration of CoreDNS; '' for kubeadm's default.
        missing_plugin: the source's network plugin, if the twin has flannel instead.
        source_nodes: the most 'controlPlanes' and 'workers' that a twin can have without a node
            that its source lacks. An unknown number is left out.
        has_direct_endpoint: whether the source's nodes use only one of several API servers.
        addresses: {address in the source: the placeholder that replaces it, or ''}.
        host_digests: a digest of each address in the source. A saved twin has only these.
        contents: the text of each copied file, by its path on control planes.
        lines: the file and line of each kubelet and kube-proxy field, for error messages.
        routine: the messages that hold for any copy of a cluster.
        unchanged: a digest of a twin's settings, if the user has changed none of them.
    """

    is_kubeadms: bool = Field(default=False, alias="kubeadm")
    files: dict[str, str] = Field(default_factory=dict)
    changes: tuple[str, ...] = Field(default=(), strict=False)
    like: str = ""
    kubernetes: str = ""
    edits: dict[str, Edits] = Field(default_factory=dict)
    lacking: dict[str, Edits] = Field(default_factory=dict)
    left_out_edits: tuple[str, ...] = Field(default=(), strict=False, alias="leftOutEdits")
    unread: UnreadParts = ()
    corefile: str = ""
    missing_plugin: str = Field(default="", alias="missingPlugin")
    source_nodes: dict[str, int] = Field(default_factory=dict, alias="sourceNodes")
    has_direct_endpoint: bool = Field(default=False, alias="directEndpoint")
    addresses: dict[str, str] = Field(default_factory=dict, exclude=True, repr=False)
    host_digests: tuple[str, ...] = Field(default=(), strict=False, exclude=True, repr=False)
    contents: dict[str, str] = Field(default_factory=dict, exclude=True, repr=False)
    lines: dict[str, str] = Field(default_factory=dict, exclude=True, repr=False)
    routine: tuple[str, ...] = Field(default=(), strict=False, exclude=True, repr=False)
    unchanged: str = Field(default="", exclude=True, repr=False)

    def list_remarks(self) -> list[str]:
        """Return all messages for the user about what was changed, left out or not read."""
        return [*self.changes, *self.left_out_edits, *(part.describe() for part in self.unread)]

    def list_digests(self) -> dict[str, Any]:
        """Return short values that differ if the files, the hand edits or the Corefile differ."""
        edit_digests = {}
        for node, node_edits in self.edits.items():
            values = [edit.model_dump(mode="json") for edit in node_edits]
            edit_digests[node] = _digest(json.dumps(values, sort_keys=True))
        corefile = _digest(self.corefile) if self.corefile else None
        digests = {"files": self.files, "edits": edit_digests, "corefile": corefile}
        # These edits are on no node, but they decide the verdict on an upgrade.
        names: set[str] = set()
        for lacking in self.lacking.values():
            names |= {edit.full_name for edit in lacking if not edit.survives}
        return {**digests, "lacking": ", ".join(sorted(names))} if names else digests

    def with_lacking_edits(
        self, edits_by_node: Mapping[str, Iterable[Edit]], remarks: Iterable[str] = ()
    ) -> Imported:
        """Return a copy that also lacks these edits. Private values and mere lags are not kept."""
        lacking = dict(self.lacking)
        for node, node_edits in edits_by_node.items():
            for edit in node_edits:
                if not edit.is_default:
                    lacking[node] = (*lacking.get(node, ()), edit.without_private_value())
        all_remarks = (*self.left_out_edits, *remarks)
        return self.model_copy(update={"lacking": lacking, "left_out_edits": all_remarks})

    def with_routine(self, remarks: Iterable[str]) -> Imported:
        return self.model_copy(update={"routine": (*self.routine, *remarks)})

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
    container_path = PurePosixPath(node_paths.normalize(path))
    # Try the longest mountPath first, because mounts may be nested.
    for volume in sorted(volumes, key=lambda volume: -len(volume.mount_path)):
        if node_paths.is_within(path, volume.mount_path):
            relative_path = container_path.relative_to(node_paths.normalize(volume.mount_path))
            return node_paths.normalize(str(volume.host_path / relative_path))
    return str(container_path)
