"""Bring along the files that components need, without anything that reaches the user's real cluster."""

from __future__ import annotations

import json
import posixpath
import re
from collections.abc import Iterator
from pathlib import Path, PurePosixPath
from typing import TYPE_CHECKING

import yaml

from kubedrill.config import node_paths, production
from kubedrill.config.component_settings import ExtraVolume, find_on_node
from kubedrill.config.config_file import ConfigFile, decoded
from kubedrill.config.node_paths import PATCHES
from kubedrill.errors import InvalidSpec

if TYPE_CHECKING:
    from kubedrill.config.spec import ClusterSpec

_MOST_BYTES, _MOST_PATCHES = 2**20, 100
# Flags whose value is a file that the component reads.
_READS_FILE = re.compile(r"(.*-)?(file|config)")
_TARGETS = "etcd|kube-apiserver|kube-controller-manager|kube-scheduler|kubeletconfiguration|corednsdeployment"
_PATCH = re.compile(rf"({_TARGETS})([^.+]*)(\+(?:strategic|merge|json))?(\.(?:yaml|json))")


def bring_along(spec: ClusterSpec, file: ConfigFile, directory: Path) -> ClusterSpec:
    """Return a configuration with the content of its files, which lie beside it in a directory."""
    spec = _with_lines(spec, file)
    if not (spec.imported.is_kubeadms or spec.extra_volumes or spec.patches):
        return spec
    collector = _Collector(spec, file, directory)
    collector.add_patches()
    for component, flags in collector.flags.items():
        for name in list(flags):
            collector.check_flag(component, name)
    volumes = {component: tuple(collector.adapt_volumes(component)) for component in spec.extra_volumes}
    if collector.problems:
        raise InvalidSpec(
            f"files that {file.name} needs cannot be used",
            evidence=list(dict.fromkeys(collector.problems)),
            todo=[f"nothing was created; put them beside the configuration, in {directory.absolute()}"],
        )
    imported = spec.imported.with_files(collector.contents, collector.changes)
    return spec.model_copy(update={"extra_args": collector.flags, "extra_volumes": volumes, "imported": imported})


def _with_lines(spec: ClusterSpec, file: ConfigFile) -> ClusterSpec:
    """Add the places of the fields that only kubeadm can check."""
    lines = {}
    for component in ("kubeletConfig", "kubeProxy"):
        for field in spec.extra_args.get(component, {}):
            lines[field] = file.locate(("extraArgs", component, field))
    return spec.model_copy(update={"imported": spec.imported.model_copy(update={"lines": lines})})


class _Collector:
    """The files, flags and changes of one configuration. `contents` are by their paths in a node."""

    def __init__(self, spec: ClusterSpec, file: ConfigFile, directory: Path) -> None:
        self._spec, self._file, self._directory = spec, file, directory
        self._origin: tuple[object, ...] = ("patches",)
        self.flags = {component: dict(flags) for component, flags in spec.extra_args.items()}
        self.contents: dict[str, str] = {}
        self.changes: list[str] = []
        self.problems: list[str] = []

    def _tell(self, what: str, found: list[str] | None = None) -> None:
        (self.changes if found is None else found).append(f"{self._file.locate(self._origin)}: {what}")

    def add_patches(self) -> None:
        """Copy kubeadm's patches under names that come after kubedrill's own."""
        if not self._spec.patches:
            return
        found = self._find(self._spec.patches)
        names = sorted(path.name for path in found.iterdir()) if found and found.is_dir() else []
        patches = list(filter(None, map(_PATCH.fullmatch, names)))
        if found and not 0 < len(patches) <= _MOST_PATCHES:
            needs = f"needs 1 to {_MOST_PATCHES} patches with names such as kube-apiserver+merge.yaml"
            self._tell(f"{found} {needs}, and has: {', '.join(names[:5]) or 'nothing'}", self.problems)
        for name in [name for name in names if not _PATCH.fullmatch(name)][:_MOST_PATCHES]:
            self._tell(f"left out {name}: kubeadm takes no patch of that name")
        for patch in patches[:_MOST_PATCHES] if found else ():
            target, suffix, kind, ending = patch.groups("")
            text = self._read(Path(found or "", patch[0]))
            if target == "kubeletconfiguration":
                self._add_kubelet_patch(patch[0], text)
            elif pruned := self._prune(patch[0], text, production.points_outside):
                self.contents[f"{PATCHES}/{target}-user{suffix}{kind}{ending}"] = pruned
            else:
                self._tell(f"left out {patch[0]}: {production.SERVERS}")

    def _add_kubelet_patch(self, name: str, text: str) -> None:
        """Workers get no patches, so the fields go into the configuration of all kubelets."""
        try:
            fields = dict(yaml.safe_load(text) or {})
        except (yaml.YAMLError, TypeError, ValueError):
            fields = {"op": ""}
        if "op" in fields:
            self._tell(f"left out {name}: write its fields into the KubeletConfiguration")
            return
        for field in sorted(fields.keys() - {"apiVersion", "kind"}):
            value = json.dumps(fields[field], default=str)
            if reason := production.why_left_out("kubeletConfig", field, value):
                self._tell(f"left out {field} of {name}: {reason}")
            else:
                self.flags.setdefault("kubeletConfig", {})[field] = value

    def check_flag(self, component: str, name: str) -> None:
        """Copy the file that a flag names. Remove the flag if it must not reach the component."""
        self._origin, value = ("extraArgs", component, name), self.flags[component][name]
        text = value if isinstance(value, str) else ",".join(value)
        is_production = self._spec.imported.is_kubeadms
        reason = production.why_left_out(component, name, text) if is_production else ""
        unwanted = production.UNWANTED_ITEMS.get(name, {}) if is_production and component == "apiserver" else {}
        for item in sorted(unwanted.keys() & text.split(",")):
            self.flags[component][name] = ",".join(other for other in text.split(",") if other not in unwanted)
            self._tell(f"left out {item} of {name}: {unwanted[item]}")
        is_file = text.startswith("/") and _READS_FILE.fullmatch(name)
        if is_file and not reason and component in ("etcd", "kubelet"):
            reason = f"{component} gets no files" if is_production else ""
        elif is_file and not reason and not self._copy(component, text):
            reason = f"its file: {production.SERVERS}"
        if reason:
            del self.flags[component][name]
            self._tell(f"left out {name} of {component}: {reason}")

    def _copy(self, component: str, path: str) -> bool:
        """Copy a file that a component reads at a path, and those that it names. Return whether it is usable."""
        on_node = find_on_node(self._spec.extra_volumes.get(component, ()), path)
        if production.is_created_by_kubeadm(on_node) or self._is_mounted(on_node) or on_node in self.contents:
            return True
        found = self._find(on_node)
        self._reserve(on_node)

        def is_unwanted(key: str, value: str) -> bool:
            if key == "path" and value.endswith((".yaml", ".yml", ".json")):
                return not self._copy(component, posixpath.join(posixpath.dirname(path), value))
            return production.points_outside(key, value)

        text = self._prune(found.name, self._read(found), is_unwanted) if found else ""
        if text is None:
            del self.contents[on_node]
        else:
            self.contents[on_node] = text
        return text is not None

    def adapt_volumes(self, component: str) -> Iterator[ExtraVolume]:
        """Yield the volumes of a component, with types by which a new node has what they need."""
        for number, volume in enumerate(self._spec.extra_volumes[component]):
            self._origin, path = ("extraVolumes", component, number), node_paths.normal(volume.host_path)
            is_log = self.flags.get(component, {}).get("audit-log-path") == volume.mount_path
            if is_log and not self._is_mounted(path):
                self._reserve(path)
            if path in self.contents or production.is_created_by_kubeadm(path):
                yield volume.model_copy(update={"path_type": "File"})
            elif self._is_mounted(path):
                yield volume
            elif "Directory" in volume.path_type or not (volume.path_type or PurePosixPath(path).suffix):
                yield volume.model_copy(update={"path_type": "DirectoryOrCreate"})
            else:
                self._tell(f"left out the volume {volume.name}: no flag of {component} reads it")

    def _reserve(self, path: str) -> None:
        is_kernels = any(node_paths.is_within(path, directory) for directory in ("/sys", "/dev"))
        if is_kernels or node_paths.clash(path):
            self._tell(f"{path} belongs to the node itself; choose a path in /etc/kubernetes", self.problems)
        self.contents[path] = ""

    def _is_mounted(self, path: str) -> bool:
        mounts = self._spec.settings("control-plane-1").mounts
        return any(node_paths.is_within(path, mount.node_path) for mount in mounts)

    def _find(self, path: str) -> Path | None:
        """Look beside the configuration for /a/b/c as a/b/c, b/c and c. The host's own /a/b/c is never read."""
        parts = PurePosixPath(node_paths.normal(path)).parts[1:]
        for first in range(len(parts)):
            if (found := self._directory.joinpath(*parts[first:])).exists():
                return found
        self._tell(f"{path} is missing", self.problems)
        return None

    def _read(self, path: Path) -> str:
        try:
            if path.is_file() and path.stat().st_size <= _MOST_BYTES:
                return decoded(path.read_bytes(), str(path))
            self._tell(f"{path} is no file of at most 1 MiB", self.problems)
        except OSError as error:
            self._tell(f"{path}: {error.strerror}", self.problems)
        return ""

    def _prune(self, name: str, text: str, is_unwanted: production.IsUnwanted) -> str | None:
        pruned, removed = production.prune(text, is_unwanted)
        for place in removed:
            self._tell(f"left out {place} of {name}: it names a server, an image or a secret of another cluster")
        return pruned
