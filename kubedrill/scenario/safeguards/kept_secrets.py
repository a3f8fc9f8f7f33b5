"""Remove tokens of the user's requests from what other programs wrote, before a run keeps it."""

from __future__ import annotations

import re
import shutil
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from kubedrill.probes import manifest
from kubedrill.probes.own_service import OwnService
from kubedrill.results.run import ClusterEvent
from kubedrill.scenario.sampling.monitor import POD
from kubedrill.system import redaction

# The arguments of a probe in a list of processes.
_ARGUMENTS = re.compile(r"(?<=/usr/local/bin/probe ).*")


def without(
    events: Sequence[ClusterEvent], services: Sequence[OwnService]
) -> tuple[ClusterEvent, ...]:
    """Return events without the secrets of these services.

    The kubelet quotes the URL of a failed readiness probe.
    """
    secrets = _collect_secrets(services)
    return tuple(
        replace(event, message=redaction.hide_words(event.message, secrets)) for event in events
    )


def remove_from_logs(directory: Path, services: Sequence[OwnService]) -> None:
    """Remove the secrets of these services from the logs of nodes.

    The user's pods may log each request.
    """
    # Probes quote the URL of each failed request, and nodes keep the logs of an earlier run's
    # probes for a while.
    for logs in list(directory.rglob(f"{manifest.NAMESPACE}_{POD}[_-]*")):
        shutil.rmtree(logs)
    secrets = _collect_secrets(services)
    files = [path for path in directory.rglob("*") if path.is_file()]
    if not secrets:
        files = [file for file in files if file.name == "processes.txt"]
    for file in files:
        if file.suffix == ".gz":  # an older part of a pod's log
            file.unlink()
            continue
        text = file.read_bytes().decode(errors="replace")
        text = _ARGUMENTS.sub(redaction.OMITTED, text)
        file.write_bytes(redaction.hide_words(text, secrets).encode())


def _collect_secrets(services: Sequence[OwnService]) -> set[str]:
    return {word for service in services for word in service.secrets}
