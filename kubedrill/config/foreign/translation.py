"""Gather the settings of a cluster from another tool's file, and report what is left out."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

import yaml

from kubedrill.config import node_paths
from kubedrill.config.config_file import ConfigFile
from kubedrill.config.node_settings import CONTROL_PLANE_TAINT, SMALLEST
from kubedrill.config.value_types import as_arguments, as_cores, as_mebibytes, as_text
from kubedrill.config.versions import ABOUT
from kubedrill.errors import InvalidSpec

Keys = tuple[object, ...]
_LOOPBACK = ("127.0.0.1", "localhost", "::1")
IPV4_FIRST = "IPv4 is the primary family of a dual-stack cluster, whatever the order"


class Part:
    """Keys at one place of the file. A translation takes those that it knows."""

    def __init__(self, file: ConfigFile, given: object, path: Keys) -> None:
        self.path, self._file = path, file
        keys = self._keys(given, path)
        self._given = {key for key, value in keys.items() if value is not None}
        self.left = {key: value for key, value in keys.items() if value not in (None, [], {})}

    def has(self, key: str) -> bool:
        """Return whether the file has a key, be it with an empty list."""
        return key in self._given

    def take(self, key: str, default: Any = None) -> Any:
        """Return a value, which is no longer left."""
        return self.left.pop(key, default)

    def text(self, key: str, default: str = "") -> str:
        """Take a value as text."""
        return str(as_text(self.take(key, default)))

    def pairs(self, key: str) -> dict[str, Any]:
        """Take keys that the user chose, such as labels. Some may have no value."""
        path = (*self.path, key)
        return {
            name: "" if value is None else value
            for name, value in self._keys(self.take(key, {}), path).items()
        }

    def flags(self, key: str) -> dict[str, Any]:
        """Take the flags of a component, in either form that kubeadm has had."""
        path = (*self.path, key)
        try:
            return self._keys(as_arguments(self.take(key)), path)
        except ValueError as error:
            raise self._invalid(path, str(error)) from None

    def part(self, key: str) -> Part:
        """Take the keys below a key."""
        return Part(self._file, self.take(key, {}), (*self.path, key))

    def parts(self, key: str) -> list[Part]:
        """Take a list whose items have keys."""
        items = self.take(key, [])
        items = items if isinstance(items, list) else [items]
        return [
            Part(self._file, item, (*self.path, key, number)) for number, item in enumerate(items)
        ]

    def documents(self, key: str) -> list[Part]:
        """Take a list of texts that are YAML themselves."""
        found = []
        items = self.take(key, [])
        for number, text in enumerate(items if isinstance(items, list) else [items]):
            path = (*self.path, key, number)
            try:
                found += [
                    Part(self._file, document, path)
                    for document in yaml.safe_load_all(str(text))
                    if document
                ]
            except yaml.YAMLError as error:
                raise self._invalid(path, "; ".join(str(error).splitlines())) from error
        return found

    def _keys(self, given: object, path: Keys) -> dict[str, Any]:
        if not isinstance(given, Mapping):
            raise self._invalid(
                path,
                "write keys and values below it, "
                f"not {'a list' if isinstance(given, list) else repr(given)}",
            )
        return {str(key): value for key, value in given.items()}

    def _invalid(self, path: Keys, why: str) -> InvalidSpec:
        return InvalidSpec(
            f"invalid cluster configuration ({self._file.name})",
            evidence=[f"line {self._file.line(path)}: {dotted(path)}: {why}"],
            todo=["nothing was created; correct the file and run the command again"],
        )


class Translation:
    """Settings for kubedrill, with the place in the file where each comes from."""

    def __init__(self, file: ConfigFile, say: Callable[[str], None]) -> None:
        self.top = Part(file, file.content, ())
        self.file, self._say = file, say
        self._settings: dict[str, Any] = {}
        self._origins: dict[Keys, Keys] = {}
        self._differences: dict[str, tuple[int, str]] = {}

    def put(self, path: Sequence[str], value: object, origin: Keys) -> None:
        """Set a value. `path` is the key, and the keys above it."""
        place = self._settings
        for key in path[:-1]:
            place = place.setdefault(key, {})
        earlier = self._origins.get(tuple(path))
        if earlier and place[path[-1]] != value and path[0] != "nodes":
            self.tell(
                earlier, f"{dotted(tuple(path))} is replaced by line {self.file.line(origin)}"
            )
        place[path[-1]] = value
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

    def subnets(self, key: str, written: str, origin: Keys) -> None:
        """Set one or two subnets, separated by a comma, and the IP families that they imply."""
        self.put((key,), written, origin)
        if ":" not in written:
            return
        self.put(("ipFamily",), "dual" if ipv4(written) else "ipv6", origin)
        if ipv4(written) and ":" in written.partition(",")[0]:
            self.tell(origin, IPV4_FIRST)

    def add(self, path: Sequence[str], value: object, origin: Keys) -> None:
        """Append a value to the list at a key."""
        place = self._settings
        for key in path[:-1]:
            place = place.setdefault(key, {})
        place.setdefault(path[-1], []).append(value)
        self._origins[(*path, len(place[path[-1]]) - 1)] = origin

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
        """Return whether a node has a mount at a path already: any,
        or that of a given host path.
        """
        mounts = self._settings.get("nodes", {}).get(node, {}).get("mounts", ())
        there = [
            mount["hostPath"] for mount in mounts if node_paths.normal(mount["nodePath"]) == target
        ]
        return str(Path(host).absolute()) in there if host else bool(there)

    def get(self, key: str) -> Any:
        """Return a setting, as far as the file is translated; None if it is not set."""
        return self._settings.get(key)

    def has_flannel(self) -> bool:
        """Return whether the cluster gets flannel, as far as the file is translated."""
        return self._settings.get("network") != "none"

    def has_ipv6_alone(self) -> bool:
        """Return whether the cluster lacks IPv4, as far as the file is translated."""
        return self._settings.get("ipFamily") == "ipv6"

    def size(self, role: str, key: str, written: str, origin: Keys) -> None:
        """Set `cpus` or `memory` of a role.

        Both tools write 0, 'max' or 'no-limit' for the size of the host.
        """
        if written.lower() in ("", "0", "max", "no-limit"):
            return
        memory, cpus = SMALLEST[role]
        try:
            small = as_mebibytes(written) < memory if key == "memory" else as_cores(written) < cpus
        except ValueError as error:
            self.leave_out(origin, str(error))
            return
        if small:
            self.leave_out(
                origin, f"a {role} needs at least {memory}Mi of memory and {cpus:g} cpus"
            )
        else:
            self.put(("nodes", role, key), written, origin)

    def kubernetes(self, written: str, origin: Keys) -> None:
        """Set the Kubernetes version from text that contains it, such as the name of an image."""
        found = find_version(written)
        if not found:
            self.leave_out(origin, "kubedrill builds its own nodes")
            return
        self.put(("kubernetes",), f"{ABOUT}{found}", origin)

    def leave_out(self, origin: Keys, why: str) -> None:
        """Report a setting that has no counterpart.

        The same one of several nodes is reported once.
        """
        key = dotted(origin) if self.file.is_kubeadms else origin[-1]
        self._differences.setdefault(
            f"{key} {why}", self._at(origin, f"left out {dotted(origin)}: {why}")
        )

    def leave_out_rest(
        self, part: Part, reasons: Mapping[str, str], usual: Mapping[str, str]
    ) -> None:
        """Report all keys that nobody took, but for those with their usual value."""
        for key, value in part.left.items():
            if str(as_text(value)).lower() not in ("", "false", usual.get(key)):
                self.leave_out((*part.path, key), reasons.get(key, "kubedrill has no such setting"))

    def result(self) -> ConfigFile:
        """Say how the cluster differs from the file,
        and return the settings as a file of kubedrill.
        """
        differences = [difference for _, difference in sorted(self._differences.values())]
        if self.file.is_kubeadms:  # `load` says them, with those that concern flags and files
            self._settings.setdefault("imported", {}).update(kubeadm=True, changes=differences)
        for difference in [] if self.file.is_kubeadms else differences:
            self._say(difference)
        return self.file.translated(self._settings, self._origins)

    def tell(self, origin: Keys, what: str) -> None:
        """Report how the cluster differs from the file. The same sentence is reported once."""
        self._differences.setdefault(what, self._at(origin, what))

    def published(self, address: str, origin: Keys) -> None:
        """Report that other hosts do not reach a port, unless the file has it on this host alone,
        too.

        Args:
            address: the address in the file; '' if it has none. The other tools then take all
                addresses.
        """
        if address not in _LOOPBACK:
            self.tell(
                origin,
                "if Docker runs on this machine, "
                "other hosts do not reach published ports (127.0.0.1)",
            )

    def port(self, node: str, mapping: Mapping[str, str], address: str, origin: Keys) -> None:
        """Publish a port of a node.

        If the file keeps it on the loopback address, it stays there on any host.
        """
        if self.has_ipv6_alone():
            self.leave_out(origin, "Docker forwards published ports over IPv4; use ipFamily: dual")
            return
        listen = {"listenAddress": _LOOPBACK[0]} if address in _LOOPBACK else {}
        self.add(("nodes", node, "ports"), {**mapping, **listen}, origin)
        self.published(address, origin)

    def open_control_planes(self, origin: Keys) -> None:
        """Let control planes run pods beside workers."""
        self.add(("nodes", "control-plane", "taints"), f"{CONTROL_PLANE_TAINT}-", origin)

    def _at(self, origin: Keys, what: str) -> tuple[int, str]:
        line = self.file.line(origin) or 1
        if self.file.is_kubeadms:
            return line, self.file.remark(origin, what)
        return line, f"{self.file.name}, line {line}: {what}"


def find_version(written: str) -> str:
    """Return the Kubernetes version in the name of an image; '' if there is none."""
    # A registry before the last slash has a port, which is no version.
    found = re.search(r"(?:^|:)v?(\d+\.\d+(?:\.\d+)?)", written.rpartition("/")[2])
    return found[1] if found else ""


def dotted(path: Keys) -> str:
    """Return a path as errors show it: nodes.1.image."""
    return ".".join(map(str, path))


def joined(value: object) -> str:
    """Return a value as a flag has it: 'a=1,b=2' for keys and values, 'a,b' for a list."""
    if isinstance(value, Mapping):
        return ",".join(f"{key}={as_text(item)}" for key, item in value.items())
    return (
        ",".join(str(as_text(item)) for item in value)
        if isinstance(value, list)
        else str(as_text(value))
    )


def ipv4(subnets: str) -> str:
    """Return the first IPv4 subnet of a list with commas; '' if there is none."""
    return next((subnet.strip() for subnet in subnets.split(",") if ":" not in subnet), "")
