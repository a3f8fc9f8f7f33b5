"""Run Debian's tools and the nodes' binaries: on this host if possible, else in a container."""

from __future__ import annotations

import functools
import shutil
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from kubedrill._renamed import old_parameters
from kubedrill.errors import BuildFailed, CommandFailed, DaemonUnavailable, KubedrillError
from kubedrill.host import facts, processor
from kubedrill.host.docker import base_images
from kubedrill.images import digest
from kubedrill.providers.docker import daemon_host, isolation
from kubedrill.providers.docker.docker_client import BUILDER, Docker
from kubedrill.providers.files import tar_of
from kubedrill.system import shell

# Earlier releases made an image of this name, which `invoke prune` removes.
IMAGE = "kubedrill/workshop"
BASE = base_images.DEBIAN.image
# Downloads the first file that `apt-get update` would. Behind a firewall that drops packets, that
# would take minutes.
_ASK_ARCHIVE = """set -e
url=$(apt-get update --print-uris | head -n 1 | cut -d "'" -f 2)
timeout 10 /usr/lib/apt/apt-helper download-file "$url" /tmp/release"""


def has(*programs: str) -> bool:
    """Return whether this host has these tools, and the same architecture as the nodes."""
    return processor.is_the_same() and all(map(shutil.which, programs))


def has_mmdebstrap() -> bool:
    """Return whether this user can run mmdebstrap on this host."""
    return has("mmdebstrap") and (facts.is_root() or has("newuidmap"))


def name() -> str:
    """Return a name below IMAGE.

    No image gets it any more; programs for earlier releases call this.
    """
    return f"{IMAGE}:{digest.content_address(BASE, *processor.mark())}"


@old_parameters(engine="docker")
def image(docker: Docker, say: Callable[[str], None], wanted: str = BASE) -> str:
    """Return the name under which Docker has a distribution's image for its processor.

    Pull the image if it is missing.

    The pull goes by digest, so that no tag of the user moves.
    """
    local_image = base_images.inspect(wanted)
    if base_images.fits(local_image):
        return wanted
    published_digest = base_images.published(wanted)
    if local_image and not published_digest:
        architecture = local_image.get("Architecture")
        why = f"Docker has it only for {architecture}, and its registry offers no other"
        raise _missing_image_error(wanted, [why])
    # A registry that needs a login tells no digest. The tag is free then.
    reference = f"{wanted.rpartition(':')[0]}@{published_digest}" if published_digest else wanted
    if base_images.fits(base_images.inspect(reference)):
        return reference
    say(f"pulling {wanted}")
    try:
        docker.pull(reference)
    except DaemonUnavailable:
        raise
    except KubedrillError as error:
        raise _missing_image_error(wanted, error.evidence or [error.what]) from error
    pulled_image = base_images.inspect(reference)
    if not base_images.fits(pulled_image):
        architecture = pulled_image.get("Architecture", "another processor")
        raise _missing_image_error(wanted, [f"Docker has it only for {architecture}"])
    return reference


def _missing_image_error(wanted: str, evidence: Sequence[str]) -> BuildFailed:
    architecture = processor.of_nodes()
    todo = [
        f"pull it, or load it from a file: docker pull --platform linux/{architecture} {wanted}"
    ]
    if has("apt-get") and not has_mmdebstrap():
        todo.append("or install mmdebstrap and uidmap, which need no image")
    return BuildFailed(
        f"the image {wanted} is not available for {architecture}", evidence=evidence, todo=todo
    )


def run(
    argv: Sequence[str],
    files: Mapping[str, bytes],
    say: Callable[[str], None],
    *,
    fetch: str,
    into: Path | None = None,
    base: str = "",
) -> bytes:
    """Run a command in a container that reaches the network, with the apt sources of its own image.

    Args:
        files: {path in the container: content}.
        fetch: the path of what the command makes.
        into: a file of this host that receives the file at `fetch`.
        base: a result of `image`. Default: Debian's image.

    Returns:
        A tar of what was made; nothing with `into`.
    """
    docker = Docker()
    settings = base_images.apt_settings()
    network = isolation.ONLINE
    if loopback_keys := base_images.on_loopback(settings):
        if daemon_host.is_remote(docker):  # no network of Docker has this host's loopback address
            settings = {key: value for key, value in settings.items() if key not in loopback_keys}
        else:
            network = isolation.OF_HOST
    apt_conf = "".join(f'{key} "{value}";\n' for key, value in settings.items())
    contents = {"/etc/apt/apt.conf": apt_conf.encode(), **files}
    tar = tar_of({path: (content, 0o644) for path, content in contents.items()})
    result, fetched = docker.run_once(
        base or image(docker, say),
        argv,
        host=network,
        labels={BUILDER: "workshop"},
        archives=[("/", tar)],
        fetch=fetch,
        into=into,
    )
    if result.status != 0:
        raise CommandFailed(shell.pasteable(argv), result.status, result.output, "a container")
    return fetched


@functools.cache  # the choice of a base must not change in the middle of a build
def reaches_archive(wanted: str) -> bool:
    """Return whether apt in a distribution's image reaches its archive.

    Pull the image if it is missing.
    """
    try:
        base = image(Docker(), lambda _: None, wanted)
        run(["sh", "-c", _ASK_ARCHIVE], {}, print, fetch="/tmp/release", base=base)
    except (BuildFailed, CommandFailed):
        return False
    return True


def output(program: Path, *arguments: str) -> str:
    """Run a program for nodes, and return what it prints."""
    if processor.is_the_same():
        return shell.run([str(program), *arguments]).stdout
    docker = Docker()
    result, _ = docker.run_once(
        _find_rootfs_image(docker) or image(docker, lambda _: None),
        [f"/{program.name}", *arguments],
        host={},
        labels={BUILDER: "workshop"},
        archives=[("/", tar_of({program.name: (program.read_bytes(), 0o755)}))],
    )
    if result.status != 0:
        command = shell.pasteable([program.name, *arguments])
        raise CommandFailed(command, result.status, result.output, "a container")
    return result.stdout


def _find_rootfs_image(docker: Docker) -> str:
    """Return the name of any rootfs that Docker has; '' if it has none."""
    for details in docker.images():
        for tag in details.get("RepoTags") or ():
            if tag.startswith("kubedrill/rootfs:"):
                return str(tag)
    return ""
