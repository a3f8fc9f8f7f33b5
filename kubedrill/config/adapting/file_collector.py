"""Collect the files that flags, volumes and patches name, and remove what must not run."""

from __future__ import annotations

import json
import posixpath
import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path, PurePosixPath
from typing import Any

import yaml

from kubedrill.config import file_kinds, node_paths, production
from kubedrill.config.adapting import encryption_keys, patches
from kubedrill.config.component_settings import ExtraVolume, find_on_node
from kubedrill.config.config_file import ConfigFile, decoded
from kubedrill.config.node_paths import PATCHES
from kubedrill.config.spec import ClusterSpec
from kubedrill.config.twins import twin_directory

_MOST_BYTES, _MOST_PATCHES = 2**20, 100
# Flags whose value is a file that the component reads.
_READS_FILE = re.compile(r"(.*-)?(file|config)")
_TARGETS = "etcd|kube-apiserver|kube-controller-manager|kube-scheduler|kubeletconfiguration|corednsdeployment"  # noqa: E501
_PATCH = re.compile(rf"({_TARGETS})([^.+]*)(\+(?:strategic|merge|json))?(\.(?:yaml|json))")


class FileCollector:
    """The files, flags and changes of one configuration.

    `contents` are by their paths in a node.
    """

    def __init__(self, spec: ClusterSpec, file: ConfigFile, directory: Path) -> None:
        self._spec, self._file, self._directory = spec, file, directory
        self._origin: tuple[object, ...] = ("patches",)
        self.flags = {component: dict(flags) for component, flags in spec.extra_args.items()}
        self.contents: dict[str, str] = {}
        self.changes: list[str] = []
        self.problems: list[str] = []
        # The path in a node for which each of the user's files was taken.
        self._uses: dict[Path, str] = {}

    def tell(self, what: str, found: list[str] | None = None) -> None:
        """Note a change, or add to another list, with the place of the current setting."""
        (self.changes if found is None else found).append(self._file.remark(self._origin, what))

    def add_patches(self) -> None:
        """Copy kubeadm's patches under names that come after kubedrill's own."""
        if not self._spec.patches:
            return
        found = self._find(self._spec.patches)
        if not found:
            self.tell(f"{self._spec.patches} is missing", self.problems)
        names = sorted(path.name for path in found.iterdir()) if found and found.is_dir() else []
        matches = list(filter(None, map(_PATCH.fullmatch, names)))
        if found and not 0 < len(matches) <= _MOST_PATCHES:
            needs = (
                f"needs 1 to {_MOST_PATCHES} patches with names such as kube-apiserver+merge.yaml"
            )
            self.tell(
                f"{found} {needs}, and has: {', '.join(names[:5]) or 'nothing'}", self.problems
            )
        for name in [name for name in names if not _PATCH.fullmatch(name)][:_MOST_PATCHES]:
            self.tell(f"left out {name}: kubeadm takes no patch of that name")
        for patch in matches[:_MOST_PATCHES] if found else ():
            target, suffix, kind, ending = patch.groups("")
            text = self._read(Path(found or "", patch[0]))
            if target == "kubeletconfiguration":
                self._add_kubelet_patch(patch[0], text)
            elif pruned := self._clean_patch(patch[0], target, text):
                self.contents[f"{PATCHES}/{target}-user{suffix}{kind}{ending}"] = pruned
            else:
                self.tell(f"left out {patch[0]}: {production.SERVERS}")

    def _clean_patch(self, name: str, target: str, text: str) -> str | None:
        patch = patches.CleanPatch("coredns" if target == "corednsdeployment" else target, text)
        for what, reason in patch.removed:
            self.tell(f"left out {what} of {name}: {reason}")
        if patch.turns_anonymous_off:
            self.flags.setdefault("apiserver", {})["anonymous-auth"] = "false"
            self.tell(f"moved anonymous-auth from {name} to the API server's extraArgs")
        return self._prune(name, patch.text, production.points_outside)

    def _add_kubelet_patch(self, name: str, text: str) -> None:
        """Workers get no patches, so the fields go into the configuration of all kubelets."""
        try:
            fields = dict(yaml.safe_load(text) or {})
        except (yaml.YAMLError, TypeError, ValueError):
            fields = {"op": ""}
        if "op" in fields:
            self.tell(f"left out {name}: write its fields into the KubeletConfiguration")
            return
        configured = self.flags.setdefault("kubeletConfig", {})
        self.tell(f"moved the fields of {name} to the KubeletConfiguration of all nodes")
        for field in sorted(fields.keys() - {"apiVersion", "kind"}):
            earlier = yaml.safe_load(str(configured.get(field, "")))
            value = json.dumps(patches.merge_fields(earlier, fields[field]), default=str)
            if reason := production.why_left_out("kubeletConfig", field, value):
                self.tell(f"left out {field} of {name}: {reason}")
            else:
                configured[field] = value

    def check_flag(self, component: str, name: str) -> None:
        """Copy the file that a flag names. Remove the flag if it must not reach the component."""
        self._origin, value = ("extraArgs", component, name), self.flags[component][name]
        texts = [value] if isinstance(value, str) else list(value)
        is_production = self._spec.imported.is_kubeadms
        reasons = [
            production.why_left_out(component, name, text) for text in texts if is_production
        ]
        reason = next(filter(None, reasons), "")
        if is_production and not reason and any(map(file_kinds.has_placeholder, texts)):
            raise file_kinds.refuse_template(self._file.name, self._file.line(self._origin) or 1)
        volumes = self._spec.extra_volumes.get(component, ())
        if reason := reason or self.copy_file_of(component, name, texts, volumes):
            del self.flags[component][name]
            self.tell(f"left out {name} of {component}: {reason}")
        elif is_production and (kept := self.drop_unwanted_items(component, name, texts)) != texts:
            self.flags[component][name] = ",".join(kept)

    def drop_unwanted_items(self, component: str, name: str, texts: Sequence[str]) -> list[str]:
        """Return the values of a flag without the items of their lists that lead out
        of the cluster.
        """
        unwanted = production.UNWANTED_ITEMS.get(name, {}) if component == "apiserver" else {}
        for item in sorted(unwanted.keys() & ",".join(texts).split(",")):
            self.tell(f"left out {item} of {name}: {unwanted[item]}")
        return [
            ",".join(item for item in text.split(",") if item not in unwanted) for text in texts
        ]

    def copy_file_of(
        self, component: str, name: str, texts: Sequence[str], volumes: Sequence[ExtraVolume]
    ) -> str:
        """Copy the file that a flag names, if it names one.

        Return why the flag must be left out; '' if it stays.
        """
        path = ",".join(texts)
        if not (path.startswith("/") and _READS_FILE.fullmatch(name)):
            return ""
        if component in ("etcd", "kubelet"):
            return f"{component} gets no files" if self._spec.imported.is_kubeadms else ""
        return self._copy(path, volumes)

    def _copy(self, path: str, volumes: Sequence[ExtraVolume]) -> str:
        """Copy a file that a component reads at a path, and those that it names.

        Return why it is not usable.
        """
        on_node = find_on_node(volumes, path)
        if (
            production.is_created_by_kubeadm(on_node)
            or self._is_mounted(on_node)
            or on_node in self.contents
        ):
            return ""
        found = self._find(on_node)
        if not found and self._file.is_twins:
            return f"the API cannot give {on_node}; put that file into a saved twin"
        self._reserve(on_node)
        if not found:
            self.tell(f"{on_node} is missing", self.problems)
            return ""
        text, own_keys = encryption_keys.replace_all(self._read(found))
        if own_keys:
            self.tell(f"replaced the keys in {found.name}: {production.CERTIFICATES}")

        def is_unwanted(key: str, value: str) -> bool:
            if key == "path" and value.endswith((".yaml", ".yml", ".json")):
                reason = self._copy(posixpath.join(posixpath.dirname(path), value), volumes)
                if reason and self._file.is_twins:
                    self.tell(f"left out {value}: {reason}")
                return bool(reason)
            return value not in own_keys and production.points_outside(key, value)

        pruned = self._prune(found.name, text, is_unwanted)
        if pruned is None:
            del self.contents[on_node]
            return f"its file: {production.SERVERS}"
        self.contents[on_node] = pruned
        return ""

    def adapt_volumes(self, component: str) -> Iterator[ExtraVolume]:
        """Yield the volumes of a component, with types by which a new node has what they need."""
        for number, volume in enumerate(self._spec.extra_volumes[component]):
            self._origin = ("extraVolumes", component, number)
            if adapted := self.adapt_volume(volume, self.flags.get(component, {})):
                yield adapted
            else:
                self.tell(f"left out the volume {volume.name}: no flag of {component} reads it")

    def adapt_volume(self, volume: ExtraVolume, flags: Mapping[str, Any]) -> ExtraVolume | None:
        """Return a volume as a new node can mount it;
        None if it needs a file that the node lacks.
        """
        path = node_paths.normal(volume.host_path)
        if flags.get("audit-log-path") == volume.mount_path and not self._is_mounted(path):
            self._reserve(path)
        is_file = path in self.contents or production.is_created_by_kubeadm(path)
        if is_file and "Directory" in volume.path_type:
            self.tell(f"changed the type of the volume {volume.name} to File: {path} is one")
            return volume.model_copy(update={"path_type": "File"})
        if is_file or self._is_mounted(path) or node_paths.is_file_of_node(path):
            return volume
        if volume.path_type == "Directory":
            self.tell(
                f"changed the type of the volume {volume.name} to DirectoryOrCreate: "
                f"nodes may lack {path}"
            )
            return volume.model_copy(update={"path_type": "DirectoryOrCreate"})
        # Without a type, containerd mounts whatever the node has at the path, or a new directory.
        return volume if volume.path_type in ("", "DirectoryOrCreate") else None

    def _reserve(self, path: str) -> None:
        is_kernels = any(node_paths.is_within(path, directory) for directory in ("/sys", "/dev"))
        if is_kernels or node_paths.clash(path):
            self.tell(
                f"{path} belongs to the node itself; choose a path in /etc/kubernetes",
                self.problems,
            )
        self.contents[path] = ""

    def _is_mounted(self, path: str) -> bool:
        mounts = self._spec.settings("control-plane-1").mounts
        return any(node_paths.is_within(path, mount.node_path) for mount in mounts)

    def _find(self, path: str) -> Path | None:
        """Look beside the configuration for /a/b/c as a/b/c, b/c and c.

        The host's own /a/b/c is never read.
        """
        parts = PurePosixPath(node_paths.normal(path)).parts[1:]
        for first in range(len(parts)):
            found = self._directory.joinpath(*parts[first:])
            if found.exists() and not self._is_configuration(found):
                other = self._uses.setdefault(found, path)
                if other != path:
                    self.tell(
                        f"{found} fits both {other} and {path}; give each its directory",
                        self.problems,
                    )
                return found
        return None

    def _is_configuration(self, found: Path) -> bool:
        """Return whether a file is the configuration itself, which holds tokens and addresses."""
        if self._file.is_twins:
            return found.parent == self._directory and found.name in twin_directory.FILES
        return found.resolve() == Path(self._file.name).expanduser().resolve()

    def _read(self, path: Path) -> str:
        try:
            if path.is_file() and path.stat().st_size <= _MOST_BYTES:
                return decoded(path.read_bytes(), str(path))
            self.tell(f"{path} is no file of at most 1 MiB", self.problems)
        except OSError as error:
            self.tell(f"{path}: {error.strerror}", self.problems)
        return ""

    def _prune(self, name: str, text: str, is_unwanted: production.IsUnwanted) -> str | None:
        pruned, removed = production.prune(text, is_unwanted)
        for place in removed:
            self.tell(
                f"left out {place} of {name}: "
                "it names a server, an image or a secret of another cluster"
            )
        return pruned
