"""Prepare a first run: its command, and a disk without builds whose settings lead to `outside`."""

import json
import shlex
import tarfile
import tomllib
from collections.abc import Callable
from pathlib import Path

from host import disk, machine, outside
from host.disk import System
from host.machine import Host

from kubedrill.cluster.host import cache
from kubedrill.cluster.host.go import go_toolchain
from kubedrill.cluster.images import digest
from kubedrill.cluster.images.prebuilt import official_downloads
from kubedrill.system import paths, shell

_WHEELS = "opt/wheels"
_GO = "usr/local/go"


def first_command() -> str:
    """Return the README's first command for a clone."""
    lines = (paths.repository() / "README.md").read_text().splitlines()
    return next(line.strip() for line in lines if line.startswith("    python3.15 -m venv .venv "))


def settings() -> dict[str, str]:
    """Return the files that tell pip, Go, kubedrill, apt and Docker where to download."""
    variables = {
        "PIP_NO_INDEX": "1",
        "PIP_FIND_LINKS": f"/{_WHEELS}",
        "GOPROXY": outside.url(outside.MODULES),
        official_downloads.MIRROR: outside.url(outside.SITES),
    }
    apt = {
        "Acquire::http::Proxy": outside.url(outside.ARCHIVE),
        # A slowed clock falls behind the dates in the archive.
        "Acquire::Check-Date": "false",
    }
    docker = {
        "registry-mirrors": [outside.url(outside.SITES)],
        "insecure-registries": [f"{machine.OUTSIDE}:{outside.SITES}"],
    }
    return {
        "/etc/environment": "".join(f"{name}={value}\n" for name, value in variables.items()),
        "/etc/apt/apt.conf.d/proxy": "".join(f'{name} "{value}";\n' for name, value in apt.items()),
        "/etc/docker/daemon.json": json.dumps(docker),
    }


def ensure(system: System, say: Callable[[str], None]) -> Path:
    """Return a disk on top of the system's, with Go, wheels for pip, and the `settings`."""

    def make(layer: Path) -> None:
        archive = layer.with_name("downloads.tar")
        _pack(system, archive)
        machine.new_layer(system.directory / "disk.raw", layer)
        with machine.booted(system, layer, layer.parent, factor=1) as host:
            unpack = f"tar -xf {host.share(archive)} -C / --no-same-owner"
            host.run(unpack, user="root", within=3600)
            for path, text in settings().items():
                write = f"install -D -m 644 /dev/stdin {shlex.quote(path)}"
                host.run(write, user="root", stdin=text)
            host.power_off()

    inputs = [go_toolchain.compiler(), json.dumps(settings()), *_build_requirements()]
    address = digest.content_address(system.directory.name, *inputs)
    report = cache.timed(say, "installing Go in the emulated host", "installed Go")
    return cache.ensure(disk.directory() / f"fresh-{address}.qcow2", make, report)


def refuse_lookups(host: Host) -> None:
    """Let lookups of names fail at once. QEMU's closed network drops them.

    Docker asks Docker Hub beside its mirror, and would take longer for that than kubedrill waits.
    """
    # This is the host's own address, on which no name server listens.
    host.run("echo nameserver 10.0.2.15 >/etc/resolv.conf", user="root")


def _pack(system: System, archive: Path) -> None:
    wheels = archive.with_name("wheels")
    disk.download_wheels(system.processor, [*disk.dependencies(), *_build_requirements()], wheels)
    go, environment = go_toolchain.go_command()
    root = shell.run([*go, "env", "GOROOT"], env=environment).stdout.strip()
    with tarfile.open(archive, "w", dereference=True) as tar:
        tar.add(wheels, _WHEELS)
        tar.add(root, _GO, filter=_without_tests)


def _without_tests(entry: tarfile.TarInfo) -> tarfile.TarInfo | None:
    """Leave out Go's own tests: they are more than half of its files."""
    is_test = entry.name == f"{_GO}/test" or entry.name.endswith(("/testdata", "_test.go"))
    return None if is_test else entry


def _build_requirements() -> list[str]:
    project = tomllib.loads((paths.repository() / "pyproject.toml").read_text())
    return list(project["build-system"]["requires"])
