"""Shared machinery for translating another tool's file, and reporting what is left out."""

import re
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from kubedrill.cluster.config import node_paths
from kubedrill.cluster.config.adapting import production
from kubedrill.cluster.config.config_file import ConfigFile
from kubedrill.cluster.config.foreign import empty_values
from kubedrill.cluster.config.node_settings import CONTROL_PLANE_TAINT, MINIMUM_SIZES
from kubedrill.cluster.config.value_types import as_arguments, as_cores, as_mebibytes, as_text
from kubedrill.cluster.config.versions import ABOUT
from kubedrill.system.documents import loading
from kubedrill.system.documents.limits import Malformed
from kubedrill.system.errors import InvalidSpec

# The path of a key in a file: ("nodes", 0, "image").
Keys = tuple[object, ...]
_LOOPBACK_ADDRESSES = ("127.0.0.1", "localhost", "::1")
IPV4_FIRST_REMARK = "IPv4 is the primary family of a dual-stack cluster, whatever the order"


class _LocatedMessage(NamedTuple):
    """A message for the user, and the line of the file that it is about."""

    line: int
    text: str


class Part:
    """One mapping in the other tool's file.

    Most methods "take" a key: they return its value, and remove it from `remaining`. So at the end,
    `remaining` has the keys that were not translated. `path` locates the mapping in the file.
    """

    def __init__(self, file: ConfigFile, given: object, path: Keys) -> None:
        self.path = path
        self._file = file
        mapping = self._as_mapping(given, path)
        self._given_keys = {key for key, value in mapping.items() if value is not None}
        self.remaining = {
            key: value for key, value in mapping.items() if value not in (None, [], {})
        }

    def has(self, key: str) -> bool:
        """Return whether the file has a key, even if its value is an empty list."""
        return key in self._given_keys

    def take(self, key: str, default: Any = None) -> Any:
        """Return the value of a key, and remove the key from `remaining`."""
        return self.remaining.pop(key, default)

    def take_text(self, key: str, default: str = "") -> str:
        """Take a value as text."""
        self.require_value(key)
        return str(as_text(self.take(key, default)))

    def require_value(self, key: str) -> None:
        """Raise if the key of a single value has nothing after its colon.

        The other tools write null and '' for their defaults, and a section may have no entries. A
        twin has what its source runs with.
        """
        path = (*self.path, key)
        if self._file.is_blank(path) and not self._file.is_from_twin:
            raise empty_values.build_error(self._file, [path])

    def take_pairs(self, key: str) -> dict[str, Any]:
        """Take a mapping with arbitrary keys, such as labels. A missing value becomes ''."""
        mapping = self._as_mapping(self.take(key, {}), (*self.path, key))
        return {name: "" if value is None else value for name, value in mapping.items()}

    def take_flags(self, key: str) -> dict[str, Any]:
        """Take a component's flags, written as a mapping or as kubeadm's list of name and value."""
        path = (*self.path, key)
        try:
            return self._as_mapping(as_arguments(self.take(key)), path)
        except ValueError as error:
            raise self._make_error(path, str(error)) from None

    def take_part(self, key: str) -> Part:
        """Take a nested mapping. It is empty if the key is missing."""
        return Part(self._file, self.take(key, {}), (*self.path, key))

    def take_parts(self, key: str) -> list[Part]:
        """Take a list of mappings."""
        parts = []
        for index, item in enumerate(self._take_list(key)):
            parts.append(Part(self._file, item, (*self.path, key, index)))
        return parts

    def take_documents(self, key: str) -> list[Part]:
        """Take a list of strings that contain YAML, and return each parsed document."""
        parts = []
        for index, text in enumerate(self._take_list(key)):
            path = (*self.path, key, index)
            try:
                for document in loading.load_all(str(text), self._file.allowance):
                    if document:
                        parts.append(Part(self._file, document, path))
            except Malformed as error:
                raise self._make_error(path, f"in its line {error.line}: {error.why}") from error
        return parts

    def _take_list(self, key: str) -> list[Any]:
        value = self.take(key, [])
        return value if isinstance(value, list) else [value]

    def _as_mapping(self, given: object, path: Keys) -> dict[str, Any]:
        if not isinstance(given, Mapping):
            description = "a list" if isinstance(given, list) else repr(given)
            raise self._make_error(path, f"write keys and values below it, not {description}")
        return {str(key): value for key, value in given.items()}

    def _make_error(self, path: Keys, reason: str) -> InvalidSpec:
        return InvalidSpec(
            f"invalid cluster configuration ({self._file.name})",
            evidence=[self._file.at_line(path, f"{format_key_path(path)}: {reason}")],
            todo=["nothing was created; correct the file and run the command again"],
        )


class Translation:
    """The settings for kubedrill that a translator has gathered so far.

    Each method takes an `origin`: the path in the other tool's file from which a setting comes. It
    gives messages their line numbers.
    """

    def __init__(self, file: ConfigFile, say: Callable[[str], None]) -> None:
        self.top = Part(file, file.content, ())
        self.file = file
        self._say = say
        self._settings: dict[str, Any] = {}
        self._origins: dict[Keys, Keys] = {}
        # The differences from the original file. The keys only serve to remove duplicates.
        self._differences: dict[str, _LocatedMessage] = {}
        self._routine_differences: list[str] = []

    def put(self, path: Sequence[str], value: object, origin: Keys) -> None:
        """Set the kubedrill setting at a key path, such as ("extraArgs", "kubelet", "v")."""
        parent = self._find_parent(path)
        key = path[-1]
        earlier_origin = self._origins.get(tuple(path))
        is_node_setting = path[0] == "nodes"
        # Report if the file sets one setting twice. Node settings are overwritten on purpose.
        if earlier_origin and parent[key] != value and not is_node_setting:
            line = self.file.line(origin)
            self.report_difference(
                earlier_origin, f"{format_key_path(tuple(path))} is replaced by line {line}"
            )
        parent[key] = value
        self._origins[tuple(path)] = origin

    def put_default(self, key: str, value: object, origin: Keys) -> None:
        """Set a value that the other tool chooses, unless the file has set it."""
        if key not in self._settings:
            self.put((key,), value, origin)

    def add_flag(self, component: str, flag: str, value: str, origin: Keys) -> None:
        """Set a flag of a component. A flag that is given twice reaches the component twice."""
        flags = self._settings.setdefault("extraArgs", {}).setdefault(component, {})
        earlier = flags.get(flag, [])
        values = earlier if isinstance(earlier, list) else [earlier]
        if value not in values:
            flags[flag] = [*values, value] if values else value
        self._origins["extraArgs", component, flag] = origin

    def put_subnets(self, key: str, written: str, origin: Keys) -> None:
        """Set one or two subnets, separated by a comma, and the IP families that they imply."""
        self.put((key,), written, origin)
        if ":" not in written:  # IPv4 only
            return
        has_ipv4 = bool(find_ipv4_subnet(written))
        self.put(("ipFamily",), "dual" if has_ipv4 else "ipv6", origin)
        is_ipv6_first = ":" in written.partition(",")[0]
        if has_ipv4 and is_ipv6_first:
            self.report_difference(origin, IPV4_FIRST_REMARK)

    def add(self, path: Sequence[str], value: object, origin: Keys) -> None:
        """Append a value to the list at a key."""
        items = self._find_parent(path).setdefault(path[-1], [])
        self._origins[(*path, len(items))] = origin
        items.append(value)

    def _find_parent(self, path: Sequence[str]) -> dict[str, Any]:
        """Return the mapping that holds the last key of a path. Create it if it is missing."""
        parent = self._settings
        for key in path[:-1]:
            parent = parent.setdefault(key, {})
        return parent

    def mount(self, node: str, host: str, target: str, origin: Keys, *, read_only: bool) -> None:
        """Mount a directory of this host into a node.

        A relative path begins at the current directory.
        """
        mount = {
            "hostPath": str(Path(host).absolute()) if host else "",
            "nodePath": target,
            "readOnly": read_only,
        }
        self.add(("nodes", node, "mounts"), mount, origin)

    def is_mounted(self, node: str, target: str, host: str = "") -> bool:
        """Return whether a node has a mount at a path. With `host`, only that host path counts."""
        mounts = self._settings.get("nodes", {}).get(node, {}).get("mounts", ())
        host_paths = [
            mount["hostPath"]
            for mount in mounts
            if node_paths.normalize(mount["nodePath"]) == target
        ]
        if host:
            return str(Path(host).absolute()) in host_paths
        return bool(host_paths)

    def get(self, key: str) -> Any:
        """Return a setting, as far as the file is translated; None if it is not set."""
        return self._settings.get(key)

    def has_flannel(self) -> bool:
        """Return whether the cluster gets flannel, as far as the file is translated."""
        return self._settings.get("network") != "none"

    def is_ipv6_only(self) -> bool:
        """Return whether the cluster lacks IPv4, as far as the file is translated."""
        return self._settings.get("ipFamily") == "ipv6"

    def put_size(self, role: str, key: str, written: str, origin: Keys) -> None:
        """Set `cpus` or `memory` (the `key`) for all nodes of a role, unless it is too small.

        k3d and minikube write 0, 'max' or 'no-limit' for no limit, which is kubedrill's default.
        """
        if written.lower() in ("", "0", "max", "no-limit"):
            return
        least_memory, least_cpus = MINIMUM_SIZES[role]
        try:
            if key == "memory":
                is_too_small = as_mebibytes(written) < least_memory
            else:
                is_too_small = as_cores(written) < least_cpus
        except ValueError as error:
            self.leave_out(origin, str(error))
            return
        if is_too_small:
            reason = f"a {role} needs at least {least_memory}Mi of memory and {least_cpus:g} cpus"
            self.leave_out(origin, reason)
        else:
            self.put(("nodes", role, key), written, origin)

    def put_version(self, written: str, origin: Keys) -> None:
        """Set the Kubernetes version from text that contains it, such as the name of an image."""
        version = find_version(written)
        if not version:
            self.leave_out(origin, "kubedrill builds its own nodes")
            return
        self.put(("kubernetes",), f"{ABOUT}{version}", origin)

    def leave_out(self, origin: Keys, why: str) -> None:
        """Report a setting that has no counterpart.

        If several nodes have the same setting, it is reported once.
        """
        # Deduplicate by the last key, so that nodes.0.image and nodes.1.image count as one. A
        # kubeadm file has no list of nodes, so in it the whole path counts.
        key = format_key_path(origin) if self.file.is_kubeadms else origin[-1]
        difference = self._locate(origin, f"left out {format_key_path(origin)}: {why}")
        self._differences.setdefault(f"{key} {why}", difference)
        if why in production.ROUTINE_REASONS:
            self._routine_differences.append(difference.text)

    def leave_out_rest(
        self, part: Part, reasons: Mapping[str, str], usual: Mapping[str, str]
    ) -> None:
        """Report each untranslated key of a part, unless its value is empty, false or the default.

        Args:
            reasons: the explanation for each key.
            usual: the other tool's default for each key, in lower case.
        """
        for key, value in part.remaining.items():
            if str(as_text(value)).lower() not in ("", "false", usual.get(key)):
                self.leave_out((*part.path, key), reasons.get(key, "kubedrill has no such setting"))

    def result(self) -> ConfigFile:
        """Return the settings as a file of kubedrill, and say how they differ from the original."""
        differences = [message.text for message in sorted(self._differences.values())]
        if self.file.is_kubeadms:
            # These messages are shown later, together with those about flags and files.
            imported = self._settings.setdefault("imported", {})
            imported.update(kubeadm=True, changes=differences, routine=self._routine_differences)
        else:
            for difference in differences:
                self._say(difference)
        return self.file.translated(self._settings, self._origins)

    def report_difference(self, origin: Keys, what: str) -> None:
        """Report how the cluster differs from the file. The same sentence is reported once."""
        self._differences.setdefault(what, self._locate(origin, what))

    def warn_if_public(self, address: str, origin: Keys) -> None:
        """Warn that a port is reachable only locally, if the other tool would expose it.

        Args:
            address: the listen address in the file. The other tools read '' as all addresses.
        """
        if address not in _LOOPBACK_ADDRESSES:
            self.report_difference(
                origin,
                "if the nodes run on this machine, "
                "other hosts do not reach published ports (127.0.0.1)",
            )

    def publish_port(
        self, node: str, mapping: Mapping[str, str], address: str, origin: Keys
    ) -> None:
        """Publish a port of a node on Docker's host.

        Args:
            mapping: the nodePort, hostPort and protocol.
            address: the listen address in the file. Only a loopback address and 0.0.0.0 are kept.
        """
        if self.is_ipv6_only():
            self.leave_out(origin, "published ports are forwarded over IPv4; use ipFamily: dual")
            return
        listen = {"listenAddress": "127.0.0.1"} if address in _LOOPBACK_ADDRESSES else {}
        if address == "0.0.0.0":
            listen = {"listenAddress": address}
        self.add(("nodes", node, "ports"), {**mapping, **listen}, origin)
        self.warn_if_public(address, origin)

    def untaint_control_planes(self, origin: Keys) -> None:
        """Remove the control plane taint, so that control planes run ordinary pods."""
        self.add(("nodes", "control-plane", "taints"), f"{CONTROL_PLANE_TAINT}-", origin)

    def _locate(self, origin: Keys, message: str) -> _LocatedMessage:
        """Return the line of a key, and a message that begins with its place."""
        line = self.file.line(origin) or 1
        if self.file.is_kubeadms:
            return _LocatedMessage(line, self.file.format_remark(origin, message))
        return _LocatedMessage(line, f"{self.file.name}, line {line}: {message}")


def find_version(written: str) -> str:
    """Return the Kubernetes version in the name of an image; '' if there is none."""
    # Look only after the last slash, so that a registry's port is not taken for a version.
    match = re.search(r"(?:^|:)v?(\d+\.\d+(?:\.\d+)?)", written.rpartition("/")[2])
    return match[1] if match else ""


def format_key_path(path: Keys) -> str:
    """Return a path as errors show it: nodes.1.image."""
    return ".".join(map(str, path))


def format_flag_value(value: object) -> str:
    """Return a value as a flag has it: 'a=1,b=2' for keys and values, 'a,b' for a list."""
    if isinstance(value, Mapping):
        return ",".join(f"{key}={as_text(item)}" for key, item in value.items())
    if isinstance(value, list):
        return ",".join(str(as_text(item)) for item in value)
    return str(as_text(value))


def find_ipv4_subnet(subnets: str) -> str:
    """Return the first IPv4 subnet of a list with commas; '' if there is none."""
    return next((subnet.strip() for subnet in subnets.split(",") if ":" not in subnet), "")
