"""Copy directories from the disk that a lost node left to the node that replaces it."""

from __future__ import annotations

from collections.abc import Sequence

from kubedrill.errors import KubedrillError
from kubedrill.providers.docker.docker_client import BUILDER, Docker
from kubedrill.providers.docker.labels import CLUSTER, HELPS, LOST, disk

# The kubelet must never see half a directory. The original is renamed, so that it is not taken for
# current data after a later loss.
_COPY = """set -e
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


def kept_disks(docker: Docker, cluster: str) -> dict[str, str]:
    """Return the Docker volume that was last set aside for each lost node of a cluster,
    by host name.
    """
    kept = [
        volume
        for volume in docker.volumes(f"{CLUSTER}={cluster}")
        if LOST in (volume["Labels"] or {})
    ]
    return {
        volume["Labels"][LOST]: volume["Name"]
        for volume in sorted(kept, key=lambda item: (len(item["Name"]), item["Name"]))
    }


def copy_back(
    docker: Docker, cluster: str, node: str, kept: str, paths: Sequence[str]
) -> list[str]:
    """Copy directories below /var from a kept disk to a node that lacks them,
    and return those that were copied.

    Raises:
        KubedrillError: the copy failed. The kept disk still has the data.
    """
    result, _ = docker.run_once(
        docker.inspect_container(node)["Image"],
        ["sh", "-c", _COPY, "sh", *paths],
        host={"binds": [f"{kept}:/old", f"{disk(node)}:/new"]},
        labels={BUILDER: "salvage", HELPS: cluster},
    )
    if result.status != 0:
        raise KubedrillError(
            f"volumes could not be copied to {node}; the Docker volume {kept} still has them",
            evidence=result.stderr.strip().splitlines()[-5:],
            todo=["check whether the disk is full: df -h", f"then: invoke up --name {cluster}"],
        )
    return result.stdout.splitlines()
