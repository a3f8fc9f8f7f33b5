"""Copy the data of local PersistentVolumes from a lost node's old disk to its replacement."""

from __future__ import annotations

from collections.abc import Sequence

from kubedrill.cluster.host.docker import engine
from kubedrill.cluster.nodes.docker.docker_client import TEMPORARY_LABEL, Docker
from kubedrill.cluster.nodes.docker.labels import CLUSTER, HELPER_OF, LOST, disk
from kubedrill.system.errors import KubedrillError
from kubedrill.system.terminal.hints import name_flag

# Script that copies each directory in its arguments from /old to /new, and prints the copied paths.
# It copies under a temporary name, so that the kubelet never sees half a directory. It then renames
# the original, so that stale data are not copied again if the node is lost a second time.
_COPY_SCRIPT = """set -e
for path; do
    old=/old${path#/var} new=/new${path#/var}
    if [ -d "$old" ] && [ ! -e "$new" ]; then
        mkdir -p "${new%/*}"
        rm -rf "$new.kubedrill-part"
        cp -a "$old" "$new.kubedrill-part"
        mv -T "$new.kubedrill-part" "$new"
        mv -T "$old" "$old.copied"
        echo "$path"
    fi
done"""


def find_set_aside_disks(docker: Docker, cluster: str) -> dict[str, str]:
    """Return the volume that was last set aside for each lost node of a cluster, by host name."""
    volumes = docker.volumes(f"{CLUSTER}={cluster}")
    set_aside = [volume for volume in volumes if LOST in (volume["Labels"] or {})]
    # Names end in a number. Sort so that -10 follows -9, and the newest volume of a node wins.
    set_aside.sort(key=lambda volume: (len(volume["Name"]), volume["Name"]))
    return {volume["Labels"][LOST]: volume["Name"] for volume in set_aside}


def copy_back(
    docker: Docker, cluster: str, node: str, kept: str, paths: Sequence[str]
) -> list[str]:
    """Copy directories below /var from a set-aside volume to a node that lacks them.

    Args:
        kept: the name of the set-aside volume.

    Returns:
        The directories that were copied.

    Raises:
        KubedrillError: the copy failed. The volume still has the data.
    """
    # Use a temporary container that mounts both volumes. Its labels let kubedrill clean it up.
    result, _ = docker.run_once(
        docker.inspect_container(node)["Image"],
        ["sh", "-c", _COPY_SCRIPT, "sh", *paths],
        host={"binds": [f"{kept}:/old", f"{disk(node)}:/new"]},
        labels={TEMPORARY_LABEL: "salvage", HELPER_OF: cluster},
    )
    if result.status != 0:
        raise KubedrillError(
            f"volumes could not be copied to {node}; "
            f"the {engine.name()} volume {kept} still has them",
            evidence=result.stderr.strip().splitlines()[-5:],
            todo=[
                "check whether the disk is full: df -h",
                f"then: kubedrill up{name_flag(cluster)}",
            ],
        )
    return result.stdout.splitlines()
