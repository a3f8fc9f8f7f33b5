"""Collect the files that a configuration refers to, and make them safe for a test cluster."""

import base64
import hashlib
import json
import posixpath
import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path, PurePosixPath
from typing import Any

import yaml

from kubedrill.cluster.config import file_kinds, node_paths
from kubedrill.cluster.config.adapting import dependencies, patches, production
from kubedrill.cluster.config.adapting.dependencies import SettingName
from kubedrill.cluster.config.component_settings import ExtraVolume, find_on_node
from kubedrill.cluster.config.config_file import ConfigFile
from kubedrill.cluster.config.node_paths import PATCHES
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.system.documents import loading, measuring, reading
from kubedrill.system.documents.limits import Allowance, Malformed
from kubedrill.system.paths import expand_home

_MOST_PATCHES = 100
# Flags whose value is a file that the component reads.
_FILE_FLAG_NAME = re.compile(r"(.*-)?(file|config)")
_PATCH_TARGETS = (
    "etcd|kube-apiserver|kube-controller-manager|kube-scheduler"
    "|kubeletconfiguration|corednsdeployment"
)
# kubeadm's names of patches: TARGET[SUFFIX][+TYPE].EXTENSION
_PATCH_NAME = re.compile(
    rf"({_PATCH_TARGETS})([^.+]*)(\+(?:strategic|merge|json))?(\.(?:yaml|json))"
)


def _hides_file_of_kubeadm(volume: ExtraVolume) -> bool:
    """Return whether a volume puts another path in the place of kubeadm's keys or kubeconfigs."""
    path = node_paths.normalize(volume.mount_path)
    is_kubeadms = production.is_created_by_kubeadm(path) or path == "/etc/kubernetes/pki"
    return is_kubeadms and node_paths.normalize(volume.host_path) != path


class FileCollector:
    """Collects the files of one configuration, and adapts its flags and volumes.

    To copy a file means to add it to `contents`. Nodes get it later.

    Attributes:
        flags: {component: {flag: value}}, without the flags that were removed.
        contents: the text of each file, by its path in a node.
        changes: messages for the user about what was removed or changed.
        expected: settings that the source has, although no flag or edit shows them.
        problems: messages about errors that make the configuration unusable.
    """

    def __init__(self, spec: ClusterSpec, file: ConfigFile, directory: Path) -> None:
        self._spec = spec
        self._file = file
        self._directory = directory
        self._is_from_production = spec.imported.is_kubeadms  # kubeadm files are from real clusters
        # The key path of the setting that is being processed. Messages get their line number from
        # it.
        self._current_setting: tuple[object, ...] = ("patches",)
        self.flags = {component: dict(flags) for component, flags in spec.extra_args.items()}
        self.contents: dict[str, str] = {}
        self.changes: list[str] = []
        self.routine_changes: list[str] = []
        self.problems: list[str] = []
        # A source's kubelets may have certificates that were signed by hand. The API hides these.
        self.expected = {dependencies.SIGNED_KUBELETS} if file.is_from_twin else set()
        # {local file: the node path for which it was chosen}, to detect one file matching two
        # paths.
        self._node_paths_by_file: dict[Path, str] = {}

    def note_change(self, change: str, reason: str = "") -> None:
        """Add a message about a change, prefixed with the file and line of the current setting."""
        text = f"{change}: {reason}" if reason else change
        self.changes.append(self._file.format_remark(self._current_setting, text))
        if reason in production.ROUTINE_REASONS:
            self.routine_changes.append(self.changes[-1])

    def _note_problem(self, problem: str) -> None:
        self.problems.append(self._file.format_remark(self._current_setting, problem))

    def add_patches(self) -> None:
        """Copy the user's kubeadm patches, renamed so that they apply after kubedrill's own."""
        if not self._spec.patches:
            return
        directory = self._find_local_file(self._spec.patches)
        if not directory:
            self._note_problem(f"{self._spec.patches} is missing")
            return
        names = sorted(path.name for path in directory.iterdir()) if directory.is_dir() else []
        patch_names = []
        other_names = []
        for name in names:
            match = _PATCH_NAME.fullmatch(name)
            if match:
                patch_names.append(match)
            else:
                other_names.append(name)
        if not 0 < len(patch_names) <= _MOST_PATCHES:
            needs = (
                f"needs 1 to {_MOST_PATCHES} patches with names such as kube-apiserver+merge.yaml"
            )
            content = ", ".join(names[:5]) or "nothing"
            self._note_problem(f"{directory} {needs}, and has: {content}")
        for name in other_names[:_MOST_PATCHES]:
            self.note_change(f"left out {name}: kubeadm takes no patch of that name")
        for patch_name in patch_names[:_MOST_PATCHES]:
            self._add_patch(directory, patch_name)

    def _add_patch(self, directory: Path, patch_name: re.Match[str]) -> None:
        name = patch_name.string
        target, suffix, patch_type, extension = patch_name.groups(default="")
        text = self._read_local_file(directory / name)
        if target == "kubeletconfiguration":
            self._add_kubelet_patch(name, text)
            return
        clean_text = self._clean_patch(name, target, text)
        if clean_text:
            self.contents[f"{PATCHES}/{target}-user{suffix}{patch_type}{extension}"] = clean_text
        else:
            self.note_change(f"left out {name}", production.WHY_NO_SERVERS)

    def _clean_patch(self, name: str, target: str, text: str) -> str | None:
        """Return a patch without its unsafe parts; None if nothing usable is left."""
        container = "coredns" if target == "corednsdeployment" else target
        patch = patches.CleanPatch(container, text)
        for part, reason in patch.removed:
            self.note_change(f"left out {part} of {name}", reason)
        if patch.turns_anonymous_off:
            self.flags.setdefault("apiserver", {})["anonymous-auth"] = "false"
            self.note_change(f"moved anonymous-auth from {name} to the API server's extraArgs")
        return self._prune_and_report(name, patch.text, production.points_outside)

    def _add_kubelet_patch(self, name: str, text: str) -> None:
        """Merge a kubelet patch into the KubeletConfiguration, since workers get no patches."""
        try:
            fields = dict(loading.load(text, Allowance(name)) or {})
        except Malformed, TypeError, ValueError:
            fields = None
        if fields is None or "op" in fields:  # "op" is a key of JSON patches
            self.note_change(f"left out {name}: write its fields into the KubeletConfiguration")
            return
        configured = self.flags.setdefault("kubeletConfig", {})
        self.note_change(f"moved the fields of {name} to the KubeletConfiguration of all nodes")
        for field in sorted(fields.keys() - {"apiVersion", "kind"}):
            # The configured fields are stored as YAML text.
            earlier = loading.load(str(configured.get(field, "")), Allowance(field))
            value = json.dumps(patches.merge_fields(earlier, fields[field]), default=str)
            reason = production.why_left_out("kubeletConfig", field, value)
            if reason:
                self.note_change(f"left out {field} of {name}", reason)
            else:
                configured[field] = value

    def check_flag(self, component: str, name: str) -> None:
        """Copy the file that a flag names. Remove the flag if it must not reach the component."""
        self._current_setting = ("extraArgs", component, name)
        value = self.flags[component][name]
        texts = [value] if isinstance(value, str) else list(value)
        reason = ""
        if self._is_from_production:
            reason = self._check_production_flag(component, name, texts)
        if not reason:
            volumes = self._spec.extra_volumes.get(component, ())
            reason = self.copy_flag_file(component, name, texts, volumes)
        if reason:
            self._drop_setting(SettingName(component, name), reason)
        elif self._is_from_production:
            kept_texts = self.drop_unwanted_items(component, name, texts)
            if kept_texts != texts:
                self.flags[component][name] = ",".join(kept_texts)

    def _check_production_flag(self, component: str, name: str, texts: Sequence[str]) -> str:
        """Return why a real cluster's flag must be removed; '' if it can stay.

        Raises:
            InvalidSpec: the value has a template placeholder, such as {{ x }}.
        """
        for text in texts:
            reason = production.why_left_out(component, name, text)
            if reason:
                return reason
        if any(file_kinds.has_placeholder(text) for text in texts):
            raise file_kinds.template_error(
                self._file.name, self._file.line(self._current_setting) or 1
            )
        return ""

    def drop_unwanted_items(self, component: str, name: str, texts: Sequence[str]) -> list[str]:
        """Return a flag's values without unsafe list items, such as the Webhook authorizer."""
        return self.drop_items(name, texts, production.UNWANTED_ITEMS.get((component, name), {}))

    def drop_items(self, name: str, texts: Sequence[str], reasons: Mapping[str, str]) -> list[str]:
        """Return a flag's values without some items of their lists, given as {item: reason}."""
        all_items = ",".join(texts).split(",")
        dropped_items = sorted(reasons.keys() & all_items)
        if not dropped_items:
            return list(texts)
        for item in dropped_items:
            self.note_change(f"left out {item} of {name}", reasons[item])
        kept_items = [item for item in all_items if item not in reasons]
        if name == "authorization-mode" and "RBAC" not in kept_items:
            self.note_change(f"added RBAC to {name}: kubeadm's own users need an authorizer")
            kept_items.append("RBAC")
        return [",".join(kept_items)]

    def drop_orphans(self) -> None:
        """Remove the flags that need a setting that was left out, or that only a hand edit has.

        A twin gets its hand edits after it has started.
        """
        original = dependencies.name_flags(self._spec.extra_args) | self.expected
        for node_edits in self._spec.imported.edits.values():
            original |= dependencies.name_edits(node_edits)
        orphans = dependencies.find_orphans(original, dependencies.name_flags(self.flags))
        for setting, reason in orphans.items():
            self._drop_setting(setting, reason)

    def _drop_setting(self, setting: SettingName, reason: str) -> None:
        component, name, item = setting
        self._current_setting = ("extraArgs", component, name)
        flags = self.flags[component]
        if item:
            value = flags[name]
            texts = [value] if isinstance(value, str) else value
            (flags[name],) = self.drop_items(name, texts, {item: reason})
        else:
            del flags[name]
            self.note_change(f"left out {name} of {component}", reason)

    def copy_flag_file(
        self, component: str, name: str, texts: Sequence[str], volumes: Sequence[ExtraVolume]
    ) -> str:
        """Copy the file that the flag `name` refers to, if it refers to one.

        Args:
            texts: the flag's values.
            volumes: the component's volumes, which map the flag's path to a path on the node.

        Returns:
            The reason why the flag must be removed; '' if it can stay.
        """
        path = ",".join(texts)
        names_a_file = path.startswith("/") and _FILE_FLAG_NAME.fullmatch(name)
        if not names_a_file:
            return ""
        if component in ("etcd", "kubelet"):
            return f"{component} gets no files" if self._is_from_production else ""
        return self._copy_file(path, volumes)

    def _copy_file(self, path: str, volumes: Sequence[ExtraVolume]) -> str:
        """Copy the file that a component reads at a path, and the files that this file names.

        Return why the file is not usable; '' if it is.
        """
        node_path = find_on_node(volumes, path)
        node_has_file = production.is_created_by_kubeadm(node_path) or self._is_mounted(node_path)
        is_copied = node_path in self.contents
        if node_has_file or is_copied:
            return ""
        source = self._find_local_file(node_path)
        # A twin was read through the API, which cannot deliver files. So this is not an error.
        if not source and self._file.is_from_twin:
            return f"the API cannot give {node_path}; put that file into a saved twin"
        # Reserving the path first also ends the recursion if files refer to each other.
        self._reserve_path(node_path)
        if not source:
            self._note_problem(f"{node_path} is missing")
            return ""
        return self._store_safe_content(source, path, node_path, volumes)

    def _store_safe_content(
        self, source: Path, path: str, node_path: str, volumes: Sequence[ExtraVolume]
    ) -> str:
        """Store a local file in `contents`, without the real cluster's keys and servers.

        Args:
            path: where the component reads the file, inside its container.

        Returns:
            Why the file is not usable; '' if it is.
        """
        text, dummy_keys = replace_encryption_keys(self._read_local_file(source))
        if dummy_keys:
            self.note_change(f"replaced the keys in {source.name}", production.WHY_NO_CERTIFICATES)

        def is_unwanted(key: str, value: str) -> bool:
            # A `path` in the file names another configuration file. Copy that one, too.
            if key == "path" and value.endswith((".yaml", ".yml", ".json")):
                named_file = posixpath.join(posixpath.dirname(path), value)
                reason = self._copy_file(named_file, volumes)
                if reason and self._file.is_from_twin:
                    self.note_change(f"left out {value}", reason)
                return bool(reason)
            # The dummy encryption keys look like secrets, but must stay.
            return value not in dummy_keys and production.points_outside(key, value)

        pruned = self._prune_and_report(source.name, text, is_unwanted)
        if pruned is None:
            del self.contents[node_path]
            return f"its file: {production.WHY_NO_SERVERS}"
        if dependencies.RATE_LIMIT_PLUGIN in text and dependencies.RATE_LIMIT_PLUGIN not in pruned:
            self.expected.add(dependencies.RATE_LIMITS)
        self.contents[node_path] = pruned
        return ""

    def adapt_volumes(self, component: str) -> Iterator[ExtraVolume]:
        """Yield the volumes of a component, each with a pathType that works in a new node."""
        for number, volume in enumerate(self._spec.extra_volumes[component]):
            self._current_setting = ("extraVolumes", component, number)
            if self._is_from_production and _hides_file_of_kubeadm(volume):
                self.note_change(f"left out the volume {volume.name}", production.WHY_NO_PATHS)
                continue
            adapted = self.adapt_volume(volume, self.flags.get(component, {}))
            if adapted:
                yield adapted
            else:
                reason = f"no flag of {component} reads it"
                self.note_change(f"left out the volume {volume.name}", reason)

    def adapt_volume(self, volume: ExtraVolume, flags: Mapping[str, Any]) -> ExtraVolume | None:
        """Return a volume that a new node can mount; None if the node lacks its file."""
        path = node_paths.normalize(volume.host_path)
        # If the volume is the audit log itself, the node needs an empty file there.
        if flags.get("audit-log-path") == volume.mount_path and not self._is_mounted(path):
            self._reserve_path(path)
        is_file = path in self.contents or production.is_created_by_kubeadm(path)
        if is_file and "Directory" in volume.path_type:
            self.note_change(f"changed the type of the volume {volume.name} to File: {path} is one")
            return volume.model_copy(update={"path_type": "File"})
        if is_file or self._is_mounted(path) or node_paths.is_file_of_node(path):
            return volume
        if volume.path_type == "Directory":
            self.note_change(
                f"changed the type of the volume {volume.name} to DirectoryOrCreate: "
                f"nodes may lack {path}"
            )
            return volume.model_copy(update={"path_type": "DirectoryOrCreate"})
        # Without a type, containerd mounts whatever the node has at the path, or a new directory.
        return volume if volume.path_type in ("", "DirectoryOrCreate") else None

    def _reserve_path(self, path: str) -> None:
        """Plan an empty file at a path in the node. Note a problem if the node needs that path."""
        is_kernel_path = node_paths.is_within(path, "/sys") or node_paths.is_within(path, "/dev")
        if is_kernel_path or node_paths.explain_forbidden_mount(path):
            self._note_problem(
                f"{path} belongs to the node itself; choose a path in /etc/kubernetes"
            )
        self.contents[path] = ""

    def _is_mounted(self, path: str) -> bool:
        """Return whether the user mounts a host directory that covers this path in the node."""
        mounts = self._spec.settings("control-plane-1").mounts
        return any(node_paths.is_within(path, mount.node_path) for mount in mounts)

    def _find_local_file(self, path: str) -> Path | None:
        """Return the local file for a node's path, or None.

        For /a/b/c, try a/b/c, b/c and c in the configuration's directory. The host's own /a/b/c is
        never read.
        """
        _root, *parts = PurePosixPath(node_paths.normalize(path)).parts
        for first in range(len(parts)):
            candidate = self._directory.joinpath(*parts[first:])
            if not candidate.exists() or self._is_configuration(candidate):
                continue
            first_use = self._node_paths_by_file.setdefault(candidate, path)
            if first_use != path:
                advice = "give each its directory"
                self._note_problem(f"{candidate} fits both {first_use} and {path}; {advice}")
            return candidate
        return None

    def _is_configuration(self, path: Path) -> bool:
        """Return whether a file is the configuration itself, which holds tokens and addresses."""
        if self._file.is_from_twin:
            return path.parent == self._directory and path.name in self._file.twin_files
        return path.resolve() == expand_home(self._file.name).resolve()

    def _read_local_file(self, path: Path) -> str:
        try:
            if path.is_file():
                return _read_checked(path)
            self._note_problem(f"{path} is no file")
        except OSError as error:
            self._note_problem(f"{path}: {error.strerror}")
        return ""

    def _prune_and_report(
        self, name: str, text: str, is_unwanted: production.IsUnwanted
    ) -> str | None:
        """Remove unwanted values from a file's text, and report each. None if nothing is left."""
        pruned, removed = production.prune(text, is_unwanted)
        for place in removed:
            self.note_change(
                f"left out {place} of {name}: "
                "it names a server, an image or a secret of another cluster"
            )
        return pruned


def _read_checked(path: Path) -> str:
    """Return the text of a file that need not be YAML: it may hold a certificate, or tokens."""
    text = reading.read_text(path)
    try:
        measuring.measure(text, Allowance(str(path)))
    except Malformed:
        reading.require_unicode(text, str(path))
    return text


def replace_encryption_keys(text: str) -> tuple[str, set[str]]:
    """Return the YAML text with dummy keys, and these keys. No real key may reach a cluster.

    A text that is no EncryptionConfiguration is returned unchanged, with an empty set. Each dummy
    key depends only on its position, so that loading the same file twice gives identical settings.
    """
    try:
        document = loading.load(text, Allowance("the EncryptionConfiguration"))
        keys = _list_encryption_keys(document)
        for number, key in enumerate(keys):
            digest = hashlib.sha256(f"kubedrill {number}".encode()).digest()
            key["secret"] = base64.b64encode(digest).decode()
    except Malformed, LookupError, TypeError, AttributeError:  # another kind of file
        return text, set()
    if not keys:
        return text, set()
    return yaml.safe_dump(document), {key["secret"] for key in keys}


def _list_encryption_keys(document: dict[str, Any]) -> list[dict[str, Any]]:
    keys = []
    for resource in document["resources"]:
        for provider in resource["providers"]:
            # A provider has one entry, such as {"aescbc": {"keys": [...]}}.
            for settings in provider.values():
                keys += (settings or {}).get("keys", ())
    return keys
