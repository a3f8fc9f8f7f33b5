"""Fetch keepalived and nginx for the distribution of a cluster's nodes. Nodes have HAProxy."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from kubedrill.errors import BuildFailed, CommandFailed
from kubedrill.host import cache
from kubedrill.images import digest, workshop
from kubedrill.providers.base import Node
from kubedrill.providers.docker.docker_client import Docker
from kubedrill.system import paths

# Checks commonly call killall, nc, netstat and wget. apt verifies all packages.
# Debian's keepalived 2.3 exits without its keepalived.config-opts.
_FETCH = """\
set -eu
mkdir -p /build/debs/partial /build/tree /build/out/bin /build/out/lib /build/out/nginx/logs
cd /build
apt="apt-get --quiet -o Acquire::Retries=3 -o Acquire::Languages=none"
$apt --error-on=any update
$apt --yes --no-install-recommends --download-only -o Dir::Cache::archives=/build/debs \\
    install keepalived nginx libnginx-mod-stream psmisc netcat-openbsd net-tools wget
for package in debs/*.deb; do dpkg-deb --extract "$package" tree; done
for name in keepalived nginx killall nc.openbsd netstat wget; do
    find tree -type f -path "*bin/$name" -exec cp {} "out/bin/${name%.*}" ';'
done
find tree -name keepalived.config-opts -exec cp {} out/bin ';'
find tree -name 'lib*.so.*' -exec cp -P {} out/lib ';'
cp -r tree/usr/lib/nginx/modules tree/etc/nginx/mime.types out/nginx
LD_LIBRARY_PATH=out/lib out/bin/keepalived --version
tar --create --file programs.tar --directory out .
"""


def fetch(node: Node, say: Callable[[str], None]) -> Path:
    """Return a tar with the binaries, and with the libraries that this node lacks."""
    return fetch_tar(node, say, "endpoint", _FETCH, "keepalived and nginx")


def fetch_tar(
    node: Node, say: Callable[[str], None], name: str, script: str, description: str
) -> Path:
    """Return the cached /build/programs.tar that a script makes in the image of nodes."""
    image = Docker().inspect_container(node.name)["Image"]
    return fetch_in_image(image, say, name, script, description)


def fetch_in_image(
    image: str, say: Callable[[str], None], name: str, script: str, description: str
) -> Path:
    """Return the cached /build/programs.tar that a script makes in an image."""
    target = paths.cache() / "packages" / f"{name}-{digest.content_address(image, script)}.tar"
    report = cache.timed(say, f"fetching {description}", f"fetched {description}")

    def make(file: Path) -> None:
        argv = ["sh", "-c", script]
        workshop.run(argv, {}, say, fetch="/build/programs.tar", into=file, base=image)

    try:
        return cache.ensure(target, make, report)
    except CommandFailed as error:
        raise BuildFailed(
            f"{description} could not be fetched; nothing was changed",
            evidence=error.output.splitlines()[-5:],
            todo=["check that containers reach the distribution's archive, or set HTTP_PROXY"],
        ) from error
