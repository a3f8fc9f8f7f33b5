"""Run Debian's own tools and the nodes' programs: on this host,
or in a container if it cannot run them.
"""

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
    """Return whether this host has Debian's tools,
    and packages of its architecture suit the nodes.
    """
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
    own = base_images.inspect(wanted)
    if base_images.fits(own):
        return wanted
    published = base_images.published(wanted)
    if own and not published:
        raise _missing(
            wanted,
            [f"Docker has it only for {own.get('Architecture')}, and its registry offers no other"],
        )
    # A registry that needs a login tells no digest. The tag is free then.
    reference = f"{wanted.rpartition(':')[0]}@{published}" if published else wanted
    if base_images.fits(base_images.inspect(reference)):
        return reference
    say(f"pulling {wanted}")
    try:
        docker.pull(reference)
    except DaemonUnavailable:
        raise
    except KubedrillError as error:
        raise _missing(wanted, error.evidence or [error.what]) from error
    if not base_images.fits(pulled := base_images.inspect(reference)):
        raise _missing(
            wanted, [f"Docker has it only for {pulled.get('Architecture', 'another processor')}"]
        )
    return reference


def _missing(wanted: str, evidence: Sequence[str]) -> BuildFailed:
    instead = (
        ["or install mmdebstrap and uidmap, which need no image"]
        if has("apt-get") and not has_mmdebstrap()
        else []
    )
    return BuildFailed(
        f"the image {wanted} is not available for {processor.of_nodes()}",
        evidence=evidence,
        todo=[
            (
                "pull it, or load it from a file: "
                f"docker pull --platform linux/{processor.of_nodes()} {wanted}"
            ),
            *instead,
        ],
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
    settings, network = base_images.apt_settings(), isolation.ONLINE
    if local := base_images.on_loopback(settings):
        if daemon_host.is_away(docker):  # no network of Docker has this host's loopback address
            settings = {key: value for key, value in settings.items() if key not in local}
        else:
            network = isolation.OF_HOST
    text = "".join(f'{key} "{value}";\n' for key, value in settings.items())
    contents = {"/etc/apt/apt.conf": text.encode(), **files}
    result, made = docker.run_once(
        base or image(docker, say),
        argv,
        host=network,
        labels={BUILDER: "workshop"},
        archives=[("/", tar_of({path: (content, 0o644) for path, content in contents.items()}))],
        fetch=fetch,
        into=into,
    )
    if result.status != 0:
        raise CommandFailed(shell.pasteable(argv), result.status, result.output, "a container")
    return made


@functools.cache  # the choice of a base must not change in the middle of a build
def reaches_archive(wanted: str) -> bool:
    """Return whether apt in a distribution's image reaches its archive.

    Pull the image if it is missing.
    """
    try:
        run(
            ["sh", "-c", _ASK_ARCHIVE],
            {},
            print,
            fetch="/tmp/release",
            base=image(Docker(), lambda _: None, wanted),
        )
    except (BuildFailed, CommandFailed):
        return False
    return True


def output(program: Path, *arguments: str) -> str:
    """Run a program for nodes, and return what it prints."""
    if processor.is_the_same():
        return shell.run([str(program), *arguments]).stdout
    docker = Docker()
    tags = [tag for image in docker.images() for tag in image.get("RepoTags") or ()]
    result, _ = docker.run_once(
        next((tag for tag in tags if tag.startswith("kubedrill/rootfs:")), "")
        or image(docker, lambda _: None),
        [f"/{program.name}", *arguments],
        host={},
        labels={BUILDER: "workshop"},
        archives=[("/", tar_of({program.name: (program.read_bytes(), 0o755)}))],
    )
    if result.status != 0:
        raise CommandFailed(
            shell.pasteable([program.name, *arguments]), result.status, result.output, "a container"
        )
    return result.stdout
