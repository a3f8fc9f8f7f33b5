"""Quote what the user's programs printed, without the secrets of the user's requests."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from kubedrill.application.pods import all_containers
from kubedrill.kube.objects import Object
from kubedrill.scenario.lab import Lab
from kubedrill.system import redaction

_LONGEST = 300
# The kubelet sends these errors in place of a log, and kubectl takes them for one.
_OF_KUBELET = (
    "unable to retrieve container logs",
    "failed to try resolving symlinks",
    "failed to open log file",
    "failed to create fsnotify watcher",
)


def one_line(lines: Sequence[str], secrets: Collection[str]) -> str:
    """Return the end of a program's output in one short line."""
    return redaction.hide_words(" | ".join(lines), secrets)[-_LONGEST:]


def read_log(lab: Lab, pod: Object, *flags: str) -> list[str]:
    """Return the lines that the containers of a pod have printed. `flags` are those of kubectl."""
    metadata = pod["metadata"]
    lines = []
    for container in all_containers(pod["spec"]):
        selectors = (f"--namespace={metadata['namespace']}", f"--container={container['name']}")
        result = lab.kubectl("logs", metadata["name"], *selectors, *flags, check=False)
        if result.status == 0 and not result.stdout.startswith(_OF_KUBELET):
            lines += result.stdout.strip().splitlines()
    return lines
