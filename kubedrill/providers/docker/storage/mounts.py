"""Give nodes the user's mounts, and check their host paths first.

Docker would create a missing one, as root.
"""

from __future__ import annotations

import contextlib
import difflib
import shlex
import stat
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path, PurePosixPath
from typing import Any

from kubedrill.config import node_paths
from kubedrill.errors import InvalidSpec
from kubedrill.providers.docker import daemon_host, trial
from kubedrill.providers.docker.docker_client import Docker

# Host path, node path, read-only.
Mount = tuple[str, str, bool]
# Directories of the host that every node gets, if the host has them. The kubelet looks up the
# device that holds its files by a name in /dev/mapper, which is missing in a container's own /dev.
OF_EVERY_NODE = ("/lib/modules", "/dev/mapper")


def for_docker(mounts: Iterable[Mount]) -> list[dict[str, Any]]:
    """Return the Mounts of Docker's HostConfig.

    Unlike its Binds, they create nothing, and paths may have colons.
    """
    return [
        {"Type": "bind", "Source": host, "Target": node_paths.normal(node), "ReadOnly": read_only}
        for host, node, read_only in mounts
    ]


def of_container(host_config: Mapping[str, Any]) -> list[Mount]:
    """Return the user's mounts in the HostConfig of a node.

    Released versions wrote them as Binds.
    """
    binds = [bind.split(":") for bind in host_config.get("Binds") or () if bind.startswith("/")]
    return [
        *((host, node, mode == ["ro"]) for host, node, *mode in binds if host not in OF_EVERY_NODE),
        *(
            (mount["Source"], mount["Target"], bool(mount.get("ReadOnly")))
            for mount in host_config.get("Mounts") or ()
        ),
    ]


def require_usable(docker: Docker, mounts: Mapping[str, Sequence[Mount]], outcome: str) -> None:
    """Raise if the host path of a mount is missing on Docker's host,
    or cannot be mounted at its node path.

    Args:
        mounts: by node.
        outcome: ends the error's first line: 'nothing was created'.
    """
    nodes: dict[str, list[str]] = {}
    missing: dict[str, str] = {}
    for node, its in mounts.items():
        for mount in its:
            host = mount[0]
            if host not in missing:
                missing[host] = _missing(docker, host)
            if (
                why := missing[host]
                or _wrong_kind(docker, mount)
                or _without_mount_point(docker, mount, its)
            ):
                nodes.setdefault(why, []).append(node)
    if not nodes:
        return
    create = [shlex.quote(host) for host, why in missing.items() if why]
    where = " on Docker's host" if daemon_host.is_away(docker) else ""
    raise InvalidSpec(
        f"a mount cannot be used; {outcome}",
        evidence=[f"{', '.join(names)}: {why}" for why, names in nodes.items()],
        todo=[
            (
                "correct the hostPath (for an existing node: "
                "bring that path back), then run the command again"
            ),
            *(
                [f"or, for a new and empty directory{where}: mkdir -p {' '.join(create)}"]
                if create
                else []
            ),
        ],
    )


def nearest(path: Path) -> Path | None:
    """Return an existing path that is spelt nearly like a missing one."""
    found = Path("/")
    with contextlib.suppress(OSError):
        for part in path.parts[1:]:
            if not (found / part).exists():
                names = {
                    child.name.lower(): child.name for child in found.iterdir() if child.exists()
                }
                close = difflib.get_close_matches(part.lower(), names, n=1, cutoff=0.7)
                if not close:
                    return None
                part = names[close[0]]
            found /= part
        return found
    return None


def _missing(docker: Docker, host: str) -> str:
    """Return a sentence if Docker's host lacks a path."""
    is_here = _kind(host) != "missing"
    away = daemon_host.is_away(docker)
    meant = None if is_here else nearest(Path(host))
    hint = f"; did you mean {meant}?" if meant else ""
    if not away:
        return "" if is_here else f"{host} does not exist{hint}"
    if not (said := trial.mount_refusal(docker, for_docker([(host, "/mount", True)]))):
        return ""
    but = ", only on this machine" if is_here else ""
    return (
        f"{host} is not available on Docker's host{but} ({daemon_host.locate(docker).why}): "
        f"{said}{hint}"
    )


def _wrong_kind(docker: Docker, mount: Mount) -> str:
    host, node, _ = mount
    kind = "unknown" if daemon_host.is_away(docker) else _kind(host)
    other = (
        node_paths.mismatch(node, directory=kind == "directory")
        if kind in ("file", "directory")
        else ""
    )
    return f"{host} is a {kind}, but {node} is a {other} in the node" if other else ""


def _without_mount_point(docker: Docker, mount: Mount, mounts: Sequence[Mount]) -> str:
    """Return a sentence if a mount lies in another one that lacks the path.

    Docker would create it on the host.
    """
    inner = node_paths.normal(mount[1])
    outer = {
        node_paths.normal(node): host
        for host, node, _ in mounts
        if node_paths.is_within(inner, node)
    }
    del outer[inner]
    if not outer:
        return ""
    closest = max(outer, key=len)
    point = str(outer[closest] / PurePosixPath(inner).relative_to(closest))
    return (
        f"{inner} is inside the mount at {closest}, so {point} must exist"
        if _missing(docker, point)
        else ""
    )


def _kind(path: str) -> str:
    try:
        return "directory" if stat.S_ISDIR(Path(path).stat().st_mode) else "file"
    except PermissionError:  # Docker is root, and may see it
        return "unknown"
    except OSError:
        return "missing"
