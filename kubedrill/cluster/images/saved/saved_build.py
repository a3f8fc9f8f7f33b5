"""Read and write a saved build: the file of `kubedrill build --save` and `--load`.

The file is a plain tar with one directory. In a registry, the same tar is the only layer of an
image. The image store stays a packed archive inside, because an image's layer cannot hold its
whiteouts and extended attributes.
"""

import hashlib
import json
import re
import shutil
import tarfile
from collections.abc import Mapping
from pathlib import Path
from typing import IO, Any

from pydantic import BaseModel, Field

from kubedrill.cluster.host import processor
from kubedrill.cluster.host.docker import engine
from kubedrill.cluster.images import digest
from kubedrill.system import formats, paths
from kubedrill.system.errors import KubedrillError

# Raise this number when an older kubedrill would misread a file.
FORMAT = 1
DIRECTORY = "kubedrill-build"
# The files in DIRECTORY.
SUMS = "SHA256SUMS"  # the checksums of the other four files
DESCRIPTION = "description.json"
NODE = "node.tar.gz"  # the files of the node image
STORE = "store.tar.gz"  # the image store
PROGRAMS = "programs.tar.gz"  # the binaries of optional components, such as MetalLB
_CONTENTS = (DESCRIPTION, NODE, STORE, PROGRAMS)
# At most this much of SUMS and DESCRIPTION is read into memory.
_MAX_TEXT_BYTES = 2**20


class Description(BaseModel, frozen=True):
    """Description of a saved build.

    Args:
        source: where the software came from, such as 'packages' or 'modules'.
        recipes: the hash of the directory images/ in the kubedrill that saved the build. Only a
            kubedrill with the same hash may load it.
        node_layer: the SHA-256 of the uncompressed NODE, by which Docker names that layer.
        built: the fields of `build.Built`: the node image's name, and the store's contents.
        programs: the names of the components in PROGRAMS, which are otherwise compiled at first
            use.
    """

    format: int = FORMAT
    architecture: str = Field(pattern=r"^[a-z0-9]+$")
    kubernetes: str = Field(pattern=r"^v1\.[0-9]+\.[0-9]+$")
    source: str = Field(pattern=r"^[a-z-]+$")
    recipes: str = Field(pattern=r"^[0-9a-f]+$")
    node_layer: str = Field(pattern=r"^[0-9a-f]{64}$")
    built: dict[str, Any]
    programs: tuple[str, ...] = ()


def hash_recipes() -> str:
    """Return a hash of the directory images/, which has the scripts and pins that define nodes."""
    # Ignore the files that Finder and editors create when a user merely looks around.
    return digest.hash_tree(paths.repository() / "images", without=(".DS_Store", "*~", ".*.swp"))


def sha256(opened: Any) -> str:
    """Return the SHA-256 of an open file, in hexadecimal digits."""
    return hashlib.file_digest(opened, "sha256").hexdigest()


def write(description: Description, directory: Path, sink: IO[bytes]) -> None:
    """Write a saved build from a directory that holds NODE, STORE and PROGRAMS."""
    (directory / DESCRIPTION).write_text(description.model_dump_json(indent=1) + "\n")
    sum_lines = [f"{_hash_file(directory / name)}  {name}\n" for name in _CONTENTS]
    (directory / SUMS).write_text("".join(sum_lines))
    with tarfile.open(fileobj=sink, mode="w") as tar:
        entry = tarfile.TarInfo(DIRECTORY)
        entry.type = tarfile.DIRTYPE
        entry.mode = 0o755
        tar.addfile(entry)
        for name in (SUMS, *_CONTENTS):
            entry = tarfile.TarInfo(f"{DIRECTORY}/{name}")
            entry.size = (directory / name).stat().st_size
            with (directory / name).open("rb") as opened:
                tar.addfile(entry, opened)


def read(
    source: IO[bytes], directory: Path, location: str
) -> tuple[Description, Mapping[str, str]]:
    """Check a saved build, and copy its files into a directory.

    Args:
        location: the file name or registry address, for error messages.

    Returns:
        The description, and the SHA-256 of each file.

    Raises:
        KubedrillError: this is no saved build, it is damaged, or it does not fit this kubedrill or
            this Docker.
    """
    try:
        with tarfile.open(fileobj=source, mode="r:") as tar:
            first_entry = tar.next()
            if first_entry is None or first_entry.name.partition("/")[0] != DIRECTORY:
                raise not_a_build_error(location)
            try:
                return _check_and_copy(tar, directory, location)
            except (tarfile.TarError, KeyError) as error:
                raise _damaged_error(location, f"it is cut off or incomplete: {error}") from error
    except tarfile.TarError as error:
        raise not_a_build_error(location) from error


def not_a_build_error(location: str) -> KubedrillError:
    """Return the error for a file or an image that is no saved build."""
    return KubedrillError(
        f"{location} is not a saved build; nothing was changed",
        todo=[
            "create one with: kubedrill build --save FILE.tar",
            "to load an image into a cluster instead, use `kubedrill load`",
        ],
    )


def _check_and_copy(
    tar: tarfile.TarFile, directory: Path, location: str
) -> tuple[Description, Mapping[str, str]]:
    sums_text = _open_member(tar, SUMS).read(_MAX_TEXT_BYTES).decode(errors="replace")
    pairs = re.findall(r"^([0-9a-f]{64})  (\S+)$", sums_text, flags=re.MULTILINE)
    checksums = {file: checksum for checksum, file in pairs}

    def copy(file: str) -> Path:
        with (directory / file).open("wb") as sink:
            shutil.copyfileobj(_open_member(tar, file), sink, 2**20)
        if _hash_file(directory / file) != checksums.get(file):
            raise _damaged_error(location, f"{file} does not match its checksum")
        return directory / file

    # Check the small description first, before the large archives are copied.
    description = _read_description(copy(DESCRIPTION), location)
    _require_compatible(description, location)
    for file in (NODE, STORE, PROGRAMS):
        copy(file)
    return description, {file: checksums[file] for file in _CONTENTS}


def _open_member(tar: tarfile.TarFile, file: str) -> IO[bytes]:
    member = tar.getmember(f"{DIRECTORY}/{file}")
    is_regular = member.isfile() and not member.issparse()
    opened = tar.extractfile(member) if is_regular else None
    if opened is None:
        raise KeyError(f"{file} is not a regular file")
    return opened


def _read_description(file: Path, location: str) -> Description:
    try:
        with file.open("rb") as opened:
            fields = json.loads(opened.read(_MAX_TEXT_BYTES))
        saved_format = formats.parse_number(fields["format"], DESCRIPTION)
        if saved_format != FORMAT:
            why = f"it has format {saved_format}, and this kubedrill reads format {FORMAT}"
            raise _other_version_error(location, why)
        return Description.model_validate(fields)
    except (*formats.DAMAGE, RecursionError) as error:
        raise _damaged_error(location, f"{DESCRIPTION} is invalid") from error


def _require_compatible(description: Description, location: str) -> None:
    """Raise if a build is for another CPU architecture, or from another version of kubedrill."""
    if description.architecture != processor.node_architecture():
        raise KubedrillError(
            f"{location} is for {description.architecture}, but {engine.name()} runs on "
            f"{processor.node_architecture()}; nothing was changed",
            todo=[
                f"load a build that was saved on {processor.node_architecture()}",
                "or build here: kubedrill build",
            ],
        )
    if description.recipes != hash_recipes():
        why = f"its images/ had the digest {description.recipes}; yours has {hash_recipes()}"
        raise _other_version_error(location, why)


def _other_version_error(location: str, why: str) -> KubedrillError:
    return KubedrillError(
        f"{location} was saved by another version of kubedrill; nothing was changed",
        evidence=[why],
        todo=[
            (
                "use the same version of kubedrill as whoever saved it, "
                "with no changed or added files in images/"
            ),
            "or build here: kubedrill build",
        ],
    )


def _damaged_error(location: str, why: str) -> KubedrillError:
    return KubedrillError(
        f"{location} is damaged; nothing was changed",
        evidence=[why],
        todo=["download or copy it again"],
    )


def _hash_file(file: Path) -> str:
    with file.open("rb") as opened:
        return sha256(opened)
