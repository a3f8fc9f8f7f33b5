"""Ask a conda channel for packages, and fetch them.

`conda_forge` runs this module as a program of its own.

The library's threads may still run when Python ends, which can crash that process. So this program
ends without waiting for them, and nothing else runs in it.

    python -m kubedrill.images.prebuilt.conda_client list CHANNEL PLATFORM PACKAGE...
    python -m kubedrill.images.prebuilt.conda_client fetch DIRECTORY URL SHA256 [URL SHA256]...
"""

from __future__ import annotations

import asyncio
import hashlib
import json
import os
import sys
import tempfile
from pathlib import Path

from rattler import Channel, Gateway, Subdir
from rattler.exceptions import GatewayError
from rattler.networking.client import Client
from rattler.package_streaming import download_to_path, extract


async def packages(channel: str, platform: str, *names: str) -> str:
    """Return the packages of these names as a list in JSON,
    the oldest build of each version first.
    """
    with tempfile.TemporaryDirectory(prefix="kubedrill-index-") as directory:
        gateway = Gateway(cache_dir=Path(directory))
        found = await gateway.query([channel], [Subdir(platform)], names, recursive=False)
    return json.dumps(
        [
            {
                "name": item.name.normalized,
                "version": str(item.version),
                "url": item.url,
                "sha256": item.sha256.hex(),
            }
            for records in found
            for item in sorted(records, key=lambda record: record.build_number)
            if item.sha256
        ]
    )


async def fetch(folder: str, *wanted: str) -> str:
    """Fetch packages, compare each with its SHA-256, and unpack all into one directory.

    A package is named by its URL, or as CHANNEL/PLATFORM/FILE.
    """
    client = Client.default_client()
    for name, sha256 in zip(wanted[::2], wanted[1::2], strict=True):
        channel, _, path = name.partition("/")
        url = name if "://" in name else f"{Channel(channel).base_url}{path}"
        package = Path(folder, url.rpartition("/")[2])
        await download_to_path(client, url, package)
        with package.open("rb") as opened:
            found = hashlib.file_digest(opened, "sha256").hexdigest()
        if found != sha256:
            raise ValueError(f"{url} has the SHA-256 {found}, and not {sha256} as published")
        extract(package, Path(folder))
        package.unlink()
    return ""


def main(command: str, *arguments: str) -> int:
    """Run a command, print its result, and return the exit status."""
    try:
        sys.stdout.write(
            asyncio.run(packages(*arguments) if command == "list" else fetch(*arguments))
        )
    except (GatewayError, OSError, RuntimeError, ValueError) as error:
        sys.stderr.write(f"{error}\n")
        return 1
    return 0


if __name__ == "__main__":
    status = main(*sys.argv[1:])
    sys.stdout.flush()
    sys.stderr.flush()
    os._exit(status)
