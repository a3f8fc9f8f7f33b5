"""Save a build to a file or a registry, for use on another machine: `kubedrill build --save`.

Credentials that may have got into the build, such as a proxy's password, are removed, or else the
build is refused.
"""

import gzip
import json
import re
import tarfile
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from kubedrill.cluster.host import cache, processor
from kubedrill.cluster.host.docker import engine
from kubedrill.cluster.images import build
from kubedrill.cluster.images.compiled import components
from kubedrill.cluster.images.nodes import metallb, store
from kubedrill.cluster.images.saved import loaded, new_file, saved_build
from kubedrill.cluster.images.saved.saved_location import BuildFile, InRegistry
from kubedrill.cluster.nodes.docker.docker_client import TEMPORARY_LABEL, Docker
from kubedrill.system import formats, paths
from kubedrill.system.errors import BuildFailed, KubedrillError, NotFound

# Optional Go programs that kubedrill compiles at first use. A saved build includes those that have
# been compiled already.
OPTIONAL_COMPONENTS = ("kwok", "metallb", "metrics-server", "porcupine", "registry")
# Label of the temporary image that Docker pushes. It identifies the leftover of a killed push.
LABEL = "kubedrill.saved-build"
# Docker settings for a container that packs or unpacks the store. overlayfs marks replaced
# directories with trusted.* attributes, and reading or writing those needs this capability.
TRUSTED_ATTRIBUTES: Mapping[str, Any] = {"cap_add": ["SYS_ADMIN"]}
# The tar command for both directions. It keeps extended attributes, except SELinux labels, which
# are specific to one machine.
TAR = (
    "tar --numeric-owner --xattrs --xattrs-include='trusted.overlay.*' --xattrs-include='user.*' "
    "--xattrs-include=security.capability"
)
# Matches the USER:PASSWORD@ in a URL.
_LOGIN_IN_URL = r'://[^/@" ]+@'
# Shell script that removes credentials and logs, and packs the node's files. Only the files are
# saved, because the image's history and environment may name a proxy with its password. Three files
# in /etc are left out, because Docker mounts them with this machine's host names. images/base.sh
# says why /proc and /sys are left out entirely.
_PACK_NODE = f"""
set -euo pipefail
rm -rf /etc/apt/auth.conf /etc/apt/auth.conf.d/* /root/.netrc
find /var/log -type f -exec truncate --size 0 {{}} +
find /etc/apt /etc/environment -type f ! -name '*.gpg' ! -name '*.asc' \\
    -exec sed -i -E -e '/(::|_)proxy/Id' -e 's#{_LOGIN_IN_URL}#://#g' {{}} + 2>/dev/null || [ ! -e /etc/environment ]
mkdir /packed
{TAR} --create --directory / --one-file-system --anchored --exclude ./packed --exclude ./.dockerenv \\
    --exclude ./etc/hosts --exclude ./etc/hostname --exclude ./etc/resolv.conf --exclude './*sbin/docker-init' \\
    --exclude './dev/*' --exclude ./proc --exclude ./sys . | gzip -3 >/packed/tar
"""  # noqa: E501
# Shell script that packs the store, unless its registry settings contain a login.
_PACK_STORE = f"""
set -euo pipefail
if grep -rlE '{_LOGIN_IN_URL}' /store/certs.d 2>/dev/null; then
    echo 'the address of the mirror in this file contains a login' >&2
    exit 1
fi
mkdir /packed
{TAR} --create --directory /store --anchored --exclude ./{store.FINISHED} . | gzip -3 >/packed/tar
"""


def require_free_target(docker: Docker, target: BuildFile | InRegistry, *, overwrite: bool) -> None:
    """Raise if `save` would refuse a target. Call this before the build, since it is quick."""
    if isinstance(target, BuildFile):
        new_file.require_free(target.path, overwrite=overwrite)
        return
    if docker.has_image(target.image()) and LABEL not in docker.image_labels(target.image()):
        raise KubedrillError(
            f"{engine.name()} has another image named {target.image()}; nothing was changed",
            todo=["give another tag"],
        )
    try:
        # This call only tests whether the registry has the tag already.
        docker.digest_in_registry(target.image())
    except NotFound:
        return
    if not overwrite:
        raise new_file.exists_error(target)


def save(
    docker: Docker,
    built: build.Built,
    target: BuildFile | InRegistry,
    say: Callable[[str], None],
    *,
    overwrite: bool,
) -> tuple[str, saved_build.Description]:
    """Save a build with the programs that are compiled already.

    Returns:
        The location with its digest, for `--load`, and the description.
    """
    with cache.locked_temporary_directory(paths.cache()) as directory:
        description = _pack(docker, built, directory)
        if isinstance(target, BuildFile):
            digest = _write_file(description, directory, target.path, overwrite=overwrite)
            return f"{target}@sha256:{digest}", description
        layer = directory / "layer.tar"
        with layer.open("wb") as sink:
            saved_build.write(description, directory, sink)
        require_free_target(docker, target, overwrite=overwrite)
        say(f"pushing {target.image()}")
        digest = _push(docker, layer, target.image())
        return str(InRegistry(target.repository, target.tag, digest)), description


def _write_file(
    description: saved_build.Description, directory: Path, path: Path, *, overwrite: bool
) -> str:
    """Write the archives in `directory` to a file as a saved build. Return the file's SHA-256."""
    with new_file.writing(path, overwrite=overwrite) as file, file.open("w+b") as sink:
        saved_build.write(description, directory, sink)
        sink.seek(0)
        return saved_build.sha256(sink)


def _push(docker: Docker, layer: Path, image: str) -> str:
    """Push an image with this one layer, and return its digest. Docker keeps no copy."""
    docker.remove_image(image)
    try:
        docker.import_configured(layer, image, [f"LABEL {LABEL}=1"])
        return docker.push(image)
    finally:
        docker.remove_image(image)


def _pack(docker: Docker, built: build.Built, directory: Path) -> saved_build.Description:
    """Write the three archives of a saved build into `directory`, and return its description."""
    programs = _find_compiled_components()
    fields = formats.find_adapter(build.Built).dump_python(built, mode="json")
    if re.search(_LOGIN_IN_URL, json.dumps(fields)):
        raise KubedrillError(
            "the list of this build's parts has an address with a login; nothing was saved",
            todo=["build from a mirror whose address contains no login"],
        )
    store_host_config = {**TRUSTED_ATTRIBUTES, "binds": [f"{built.store.volume}:/store:ro"]}
    packed_store = directory / saved_build.STORE
    _pack_in_container(docker, built.node_image, _PACK_STORE, store_host_config, packed_store)
    _pack_in_container(docker, built.node_image, _PACK_NODE, {}, directory / saved_build.NODE)
    _pack_programs(programs, directory)
    with gzip.open(directory / saved_build.NODE) as layer:
        return saved_build.Description(
            architecture=processor.node_architecture(),
            kubernetes=built.store.kubernetes,
            source=built.source,
            recipes=saved_build.hash_recipes(),
            node_layer=saved_build.sha256(layer),
            built=fields,
            programs=tuple(programs),
        )


def _pack_in_container(
    docker: Docker, image: str, script: str, host: Mapping[str, Any], into: Path
) -> None:
    """Run a packing script in a container, and copy its result to `into`.

    `host` is the container's Docker HostConfig.
    """
    result, _ = docker.run_once(
        image,
        ["bash", "-c", script],
        host=host,
        labels={TEMPORARY_LABEL: "save"},
        fetch="/packed/tar",
        into=into,
    )
    if result.status != 0:
        raise BuildFailed(
            f"could not pack {into.name}; nothing was saved",
            evidence=result.output.splitlines()[-10:],
            todo=[f"if the disk is full, see: {engine.program()} system df"],
        )


def _find_compiled_components() -> dict[str, Path]:
    """Return the directories of the OPTIONAL_COMPONENTS that are loaded or compiled."""
    compiler = build.compiler_or_none()
    directories = {}
    for name in OPTIONAL_COMPONENTS:
        if loaded_directory := loaded.find_binaries(name):
            directories[name] = loaded_directory
        elif compiler:
            cached_directory = components.cached(name, compiler)
            if cached_directory.is_dir():
                directories[name] = cached_directory
    return directories


def _pack_programs(programs: Mapping[str, Path], directory: Path) -> None:
    files = {}
    for component, component_directory in programs.items():
        for file in sorted(component_directory.iterdir()):
            files[f"{component}/{file.name}"] = file
    if metallb.COMPONENT in programs:
        (directory / metallb.MANIFEST).write_text(metallb.published_manifest())
        files[f"{metallb.COMPONENT}/{metallb.MANIFEST}"] = directory / metallb.MANIFEST
    with tarfile.open(directory / saved_build.PROGRAMS, "w:gz", compresslevel=3) as tar:
        for name, file in files.items():
            entry = tarfile.TarInfo(name)  # without the name of this user
            entry.size = file.stat().st_size
            entry.mode = 0o755
            with file.open("rb") as opened:
                tar.addfile(entry, opened)
