"""Remove the user's secrets from cluster events and logs, before a drill saves them.

The URLs and headers of the user's services may contain tokens. Other programs may have logged them,
and the saved events and logs become part of a report that gets shared.
"""

from __future__ import annotations

import re
import shutil
from collections.abc import Iterable, Sequence
from dataclasses import replace
from pathlib import Path

from kubedrill.probes import manifest
from kubedrill.probes.own_service import UserService
from kubedrill.results.run import ClusterEvent
from kubedrill.scenario.sampling.monitor import POD
from kubedrill.system import redaction

# The arguments of a probe in a list of processes.
_PROBE_ARGUMENTS = re.compile(r"(?<=/usr/local/bin/probe ).*")


def remove_from_events(
    events: Sequence[ClusterEvent], services: Sequence[UserService]
) -> tuple[ClusterEvent, ...]:
    """Return events without the secrets of these services.

    The kubelet quotes the URL of a failed readiness probe.
    """
    secrets = _collect_secrets(services)
    return tuple(
        replace(event, message=redaction.hide_words(event.message, secrets)) for event in events
    )


def remove_from_logs(
    directory: Path, services: Sequence[UserService], others: Iterable[str] = ()
) -> None:
    """Remove the services' secrets, and `others`, from the node logs in a directory.

    The user's pods may log each request, and sudo logs each command of a runbook.
    """
    # Delete the probe pods' logs entirely. They quote the URL of each failed request, and may be
    # from an earlier run, whose secrets are unknown.
    # A pod's log directory is named NAMESPACE_POD_UID, and the pod's name may have a suffix.
    for logs in list(directory.rglob(f"{manifest.NAMESPACE}_{POD}[_-]*")):
        shutil.rmtree(logs)
    secrets = {*_collect_secrets(services), *others}
    files = [path for path in directory.rglob("*") if path.is_file()]
    # Even without known secrets, the process list may show the arguments of a probe.
    if not secrets:
        files = [file for file in files if file.name == "processes.txt"]
    for file in files:
        # A rotated log is compressed, so it is deleted instead of edited.
        if file.suffix == ".gz":
            file.unlink()
            continue
        text = file.read_bytes().decode(errors="replace")
        text = _PROBE_ARGUMENTS.sub(redaction.OMITTED, text)
        file.write_bytes(redaction.hide_secrets(text, secrets).encode())


def _collect_secrets(services: Sequence[UserService]) -> set[str]:
    return {word for service in services for word in service.secrets}
