"""Build the Docker image that runs users' runbooks: the nodes' distribution, plus Ansible.

The tag is a hash of the inputs, so a change of the inputs causes a new build.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from kubedrill.endpoints import programs
from kubedrill.errors import BuildFailed, CommandFailed
from kubedrill.host import cache, processor
from kubedrill.images import build, digest
from kubedrill.providers.docker.docker_client import TEMPORARY_LABEL, Docker
from kubedrill.providers.files import tar_stream
from kubedrill.runbooks import preparation
from kubedrill.runbooks.assets import read_asset
from kubedrill.system import dry_run, paths, python, shell

IMAGE = "kubedrill/ansible"
# The minor versions of ansible-core, oldest first.
VERSIONS = ("2.16", "2.18", "2.22")
# The version of ansible-core.
CORE_VERSION = "2.18.19"
_CORE_SHA256 = "00f53c10d97ce001f6e49857820901b3e8d2f234cb9f5fd9fdf8092c14109fa0"
# Requirements for pip. The package `ansible` is upstream's selection of collections for this
# version of ansible-core. Later versions lack the `yaml` callback plugin.
_PIP_REQUIREMENTS = f"""\
ansible-core=={CORE_VERSION} --hash=sha256:{_CORE_SHA256}
ansible==11.13.0 --hash=sha256:7f1c9c6a6026ff214d9240647e4d2b019b2a9d4c7a2bc733932bcf92af80ab04
"""
_PACKAGES = (
    "curl git gpg gpg-agent openssh-client rsync python3 python3-cryptography python3-jinja2 "
    "python3-jmespath python3-jsonpatch python3-kubernetes python3-netaddr python3-packaging "
    "python3-resolvelib python3-yaml"
)
# Seconds. The wheels are 60 MB in size.
_DOWNLOAD_TIMEOUT = 1800


def ensure(docker: Docker, say: Callable[[str], None]) -> str:
    """Return the name of the image, and build it if it is missing."""
    script = read_asset("install_ansible.sh")
    tag = digest.content_address(_PIP_REQUIREMENTS, _PACKAGES, script, *processor.cache_key_parts())
    name = f"{IMAGE}:{tag}"
    if not docker.has_image(name):
        _build_image(docker, name, script, say)
    return name


def _build_image(docker: Docker, name: str, script: str, say: Callable[[str], None]) -> None:
    """Download Ansible and its dependencies, and install them with `script` into a new image."""
    dry_run.stop_before_change("fetch Ansible, and let it check the runbook")
    base_image = build.ensure_base(docker, say)
    fetch_script = preparation.FETCH_SCRIPT.format(packages=_PACKAGES)
    packages_tar = programs.fetch_in_image(
        base_image, say, "ansible", fetch_script, "Python and ssh for Ansible"
    )
    progress = cache.timed(say, f"fetching ansible-core {CORE_VERSION}", "fetched Ansible")
    with progress, cache.locked_temporary_directory(paths.cache()) as directory:
        wheels = _download_wheels(directory)
        # Each entry is a directory in the container, and a tar archive to unpack there.
        archives = [("/", tar_stream(wheel, f"/build/{wheel.name}")) for wheel in wheels]
        archives.append(("/", tar_stream(packages_tar, "/build/programs.tar")))
        result, _ = docker.run_once(
            base_image,
            ["sh", "-c", script],
            host={},
            labels={TEMPORARY_LABEL: "ansible"},
            archives=archives,
            keep=name,
        )
        if result.status != 0:
            raise _make_build_error("Ansible could not be installed", result.output)


def _download_wheels(directory: Path) -> list[Path]:
    """Download with this host's pip, which knows the user's index, proxy and certificates."""
    requirements = directory / "requirements.txt"
    requirements.write_text(_PIP_REQUIREMENTS)
    pip = python.build_command("pip", "download", "--quiet", "--no-deps", "--only-binary=:all:")
    try:
        shell.run(
            [*pip, f"--requirement={requirements}", f"--dest={directory}"],
            timeout=_DOWNLOAD_TIMEOUT,
        )
    except CommandFailed as error:
        raise _make_build_error("pip could not fetch Ansible", error.output) from error
    return sorted(directory.glob("*.whl"))


def _make_build_error(what: str, output: str) -> BuildFailed:
    return BuildFailed(
        f"{what}; nothing was changed",
        evidence=output.splitlines()[-5:],
        todo=[f"check that this works: pip download --no-deps ansible-core=={CORE_VERSION}"],
    )
