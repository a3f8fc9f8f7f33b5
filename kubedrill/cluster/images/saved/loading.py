"""Install a saved build: `kubedrill build --load`.

The names of the image and the volume are made from the checksums of their contents, never taken
from the file. So a load cannot replace anything else, and loading the same build again changes
nothing.
"""

import functools
import json
import shlex
import tarfile
import uuid
from collections.abc import Callable, Iterator, Mapping
from dataclasses import asdict, replace
from pathlib import Path
from typing import IO, Any

from filelock import FileLock

from kubedrill.cluster.config import versions
from kubedrill.cluster.host import cache
from kubedrill.cluster.host.docker import engine
from kubedrill.cluster.images import digest
from kubedrill.cluster.images.build import Built
from kubedrill.cluster.images.nodes import store
from kubedrill.cluster.images.saved import loaded, saved_build, saving
from kubedrill.cluster.images.saved.saved_build import NODE, PROGRAMS, STORE, Description
from kubedrill.cluster.images.saved.saved_location import BuildFile, InRegistry
from kubedrill.cluster.nodes import files
from kubedrill.cluster.nodes.docker.docker_client import TEMPORARY_LABEL, Docker
from kubedrill.system import dry_run, formats, paths
from kubedrill.system.errors import BuildFailed, InvalidSpec, KubedrillError, NotFound

_PATH = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
# Shell script that unpacks the store into its volume. tar only warns if the file system refuses an
# extended attribute, so any output counts as a failure. The script then writes its argument to the
# file FINISHED, which marks the store as complete.
_UNPACK = f"""
set -eu
told=$({saving.TAR} --extract --gzip --warning=no-timestamp --directory /store --file /{STORE} \\
    --anchored --exclude ./{store.FINISHED} 2>&1) && [ -z "$told" ] || {{ echo "$told" >&2; exit 1; }}
sync --file-system /store
printf %s "$1" >/store/{store.FINISHED}
"""  # noqa: E501


def load(
    docker: Docker, origin: BuildFile | InRegistry, wanted: str, say: Callable[[str], None]
) -> Description:
    """Check a saved build, install it for this user, and return its description.

    Args:
        origin: the file or the registry address that has the build.
        wanted: the Kubernetes version that the build must have. With DEFAULT, any version is
            loaded.

    Raises:
        KubedrillError: the build is missing, damaged, or does not fit. Nothing was changed.
        BuildFailed: the store could not be unpacked.
    """
    with cache.locked_temporary_directory(paths.cache()) as directory:
        if isinstance(origin, BuildFile):
            file = origin
        else:
            file = BuildFile(_pull(docker, origin, directory / "pulled.tar", say))
        description, checksums = _check_and_unpack(file, directory, str(origin))
        if wanted != versions.DEFAULT and not loaded.is_wanted(wanted, description.kubernetes):
            raise InvalidSpec(
                f"{origin} holds Kubernetes {description.kubernetes}, not {wanted}; "
                "nothing was changed",
                todo=["to load it anyway, leave out --kubernetes"],
            )
        built = _with_local_names(description, checksums, str(origin))
        built_fields = formats.find_adapter(Built).dump_python(built, mode="json")
        description = description.model_copy(update={"built": built_fields})
        change = f"load Kubernetes {description.kubernetes} from {origin} into {engine.name()}"
        dry_run.stop_before_change(change)
        _import_into_docker(docker, built, description, directory, say)
        _install_in_cache(docker, description, checksums, directory)
    return description


def _import_into_docker(
    docker: Docker,
    built: Built,
    description: Description,
    directory: Path,
    say: Callable[[str], None],
) -> None:
    """Import the node image and the image store from `directory`, unless Docker has them."""
    with FileLock(paths.cache() / f"{built.store.volume}.lock"):
        if not docker.has_image(built.node_image):
            say("importing the node image")
            docker.load_image(_node_archive(description, built.node_image, directory / NODE))
        if not store.is_finished(docker, built.store.volume, built.node_image):
            say(f"unpacking the image store of Kubernetes {description.kubernetes}")
            _unpack_store(docker, built, directory / STORE)


def _install_in_cache(
    docker: Docker, description: Description, checksums: Mapping[str, str], directory: Path
) -> None:
    """Create the build's directory in the cache, by which later commands find the build."""
    name = f"{description.kubernetes}-{digest.content_address(*checksums.values())}"
    build_directory = cache.ensure(
        paths.cache() / loaded.DIRECTORY / name,
        functools.partial(_fill_build_directory, docker, description, directory),
    )
    # Update the timestamp: among several builds of one version, the last loaded is used.
    (build_directory / saved_build.DESCRIPTION).touch()


def read_image_config() -> dict[str, Any]:
    """Return the node image's environment, stop signal and entrypoint, from images/Dockerfile.

    They are needed because a saved build holds only the image's files.
    """
    dockerfile = (paths.repository() / "images" / "Dockerfile").read_text()
    last_arguments = {}
    variables = [_PATH]
    for line in dockerfile.splitlines():
        instruction, _, arguments = line.partition(" ")
        last_arguments[instruction] = arguments
        if instruction == "ENV":
            variables += shlex.split(arguments)
    return {
        "Env": variables,
        "StopSignal": last_arguments["STOPSIGNAL"],
        "Entrypoint": json.loads(last_arguments["ENTRYPOINT"]),
    }


def _node_archive(description: Description, tag: str, layer: Path) -> Iterator[bytes]:
    """Yield the bytes of an archive for `docker load`, with the node image as a single layer.

    `docker import` would be simpler, but in Docker 20.10 it cannot set an image's stop signal.
    """
    config = {
        "architecture": description.architecture,
        "os": "linux",
        # A fixed date gives each import the same ID. Otherwise a repeated import leaves the first
        # image nameless.
        "created": "1970-01-01T00:00:00Z",
        "config": read_image_config(),
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{description.node_layer}"]},
        "history": [{"created_by": "kubedrill build --load"}],
    }
    manifest = [{"Config": "config.json", "RepoTags": [tag], "Layers": [NODE]}]
    for name, content in (("config.json", config), ("manifest.json", manifest)):
        data = json.dumps(content).encode()
        entry = tarfile.TarInfo(name)
        entry.size = len(data)
        padding = bytes(-entry.size % tarfile.BLOCKSIZE)
        yield entry.tobuf() + data + padding
    yield from files.tar_stream(layer, NODE)


def _pull(docker: Docker, origin: InRegistry, file: Path, say: Callable[[str], None]) -> Path:
    """Pull a saved build from a registry into `file`, and return `file`."""
    image_digest = origin.digest or docker.digest_in_registry(origin.image())
    # Pull by digest: a pull by tag would take that tag away from a local image of the user.
    image = f"{origin.repository}@{image_digest}"
    dry_run.stop_before_change(details=[f"first it would pull {image}"])
    say(f"pulling {image}")
    with docker.pulled(image), file.open("wb") as sink:
        try:
            docker.copy_from_image(
                image, f"/{saved_build.DIRECTORY}", sink, {TEMPORARY_LABEL: "load"}
            )
        except NotFound as error:
            raise saved_build.not_a_build_error(str(origin)) from error
    return file


def _check_and_unpack(
    file: BuildFile, directory: Path, name: str
) -> tuple[Description, Mapping[str, str]]:
    """Verify a saved build and unpack it. Return its description, and {file: SHA-256}.

    `name` is the build's location, for error messages.
    """
    with file.path.open("rb") as opened:
        if file.digest:  # the user need not give one
            _require_digest(opened, file.digest, name)
        opened.seek(0)
        return saved_build.read(opened, directory, name)


def _require_digest(opened: IO[bytes], expected_digest: str, name: str) -> None:
    actual_digest = f"sha256:{saved_build.sha256(opened)}"
    if actual_digest != expected_digest:
        raise KubedrillError(
            f"{name} does not have the digest that you gave; nothing was changed",
            evidence=[f"expected {expected_digest}", f"found    {actual_digest}"],
            todo=[
                "check that the digest is that of this file",
                "if it is, download or copy the file again",
            ],
        )


def _with_local_names(description: Description, checksums: Mapping[str, str], name: str) -> Built:
    """Return the build of a description, with the names that its image and its volume get here."""
    try:
        built = loaded.parse_build(description)
    except ValueError as error:
        raise saved_build.not_a_build_error(name) from error
    if (built.store.kubernetes, built.source) != (description.kubernetes, description.source):
        raise saved_build.not_a_build_error(name)
    store_address = digest.content_address(STORE, checksums[STORE])
    image_address = digest.content_address(description.node_layer, json.dumps(read_image_config()))
    volume = f"kubedrill-store-{description.kubernetes}-{store_address}"
    image = f"kubedrill/node:{image_address}"
    return replace(built, node_image=image, store=replace(built.store, volume=volume))


def _unpack_store(docker: Docker, built: Built, packed: Path) -> None:
    volume = built.store.volume
    build_id = uuid.uuid4().hex
    _require_no_foreign_volume(docker, volume)
    # Remove the containers and the volume of an interrupted load. Docker refuses to remove a volume
    # that a node uses.
    docker.remove_builders(volume)
    docker.remove_volume(volume)
    docker.create_volume(volume, {store.LABEL: build_id})
    record = json.dumps({"build": build_id, "store": asdict(built.store)}, indent=1)
    result, _ = docker.run_once(
        built.node_image,
        ["bash", "-c", _UNPACK, "bash", record],
        host={**saving.TRUSTED_ATTRIBUTES, "binds": [f"{volume}:/store"]},
        labels={TEMPORARY_LABEL: "load"},
        archives=[("/", files.tar_stream(packed, STORE))],
    )
    if result.status != 0 or not store.is_finished(docker, volume, built.node_image):
        docker.remove_volume(volume)
        raise BuildFailed(
            f"could not unpack the image store of Kubernetes {built.store.kubernetes}",
            evidence=result.output.splitlines()[-10:],
            todo=[f"check that there is free disk space: {engine.program()} system df"],
        )


def _require_no_foreign_volume(docker: Docker, volume: str) -> None:
    """Raise if Docker has a volume of this name that kubedrill did not create."""
    is_foreign_volume = any(
        item["Name"] == volume and store.LABEL not in (item["Labels"] or {})
        for item in docker.volumes()
    )
    if is_foreign_volume:
        raise KubedrillError(
            f"{engine.name()} has a volume {volume} that is not an image store",
            todo=[
                f"see it: {engine.program()} volume inspect {volume}",
                "remove it if you do not need it, and load again",
            ],
        )


def _fill_build_directory(
    docker: Docker, description: Description, directory: Path, target: Path
) -> None:
    """Fill a loaded build's directory: its binaries, kubectl for this host, and its description."""
    target.mkdir()
    with tarfile.open(directory / PROGRAMS, "r:gz") as tar:
        files.extract(tar, target)
    built = loaded.parse_build(description)
    # The container does nothing. It only serves to copy kubectl out of the volume.
    docker.run_once(
        built.node_image,
        ["true"],
        host={"binds": [f"{built.store.volume}:/store:ro"]},
        labels={TEMPORARY_LABEL: "load"},
        fetch="/store/bin/kubectl",
        into=target / "kubectl",
    )
    (target / "kubectl").chmod(0o755)
    (target / saved_build.DESCRIPTION).write_text(description.model_dump_json(indent=1))
