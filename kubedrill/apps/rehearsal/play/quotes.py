"""Read and shorten the output of the user's programs, to quote it in a rehearsal's report."""

from collections.abc import Sequence

from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests import secret_objects
from kubedrill.cluster.manifests.pods import all_containers
from kubedrill.drill.run.lab import Lab
from kubedrill.system.masking.masks import SECRETS

_MAX_QUOTE_LENGTH = 300
# The kubelet sends these errors in place of a log, and `kubectl logs` prints them as a success.
_KUBELET_ERRORS = (
    "unable to retrieve container logs",
    "failed to try resolving symlinks",
    "failed to open log file",
    "failed to create fsnotify watcher",
)


def shorten_to_one_line(lab: Lab, lines: Sequence[str]) -> str:
    """Return the end of a program's output as one short line, without secrets."""
    secret_objects.register_cluster(lab.api)
    masked_lines = SECRETS.in_text("\n".join(lines)).split("\n")
    quote = " | ".join(line for line in masked_lines if line.strip())
    if len(quote) <= _MAX_QUOTE_LENGTH:
        return quote
    # Begin with a whole word: half a host name would pass the mask of what is published.
    end = quote[-_MAX_QUOTE_LENGTH:]
    return f"... {end.partition(' ')[2] or end}"


def read_log(lab: Lab, pod: Object, *flags: str) -> list[str]:
    """Return the log lines of all containers of a pod. `flags` are passed to `kubectl logs`."""
    metadata = pod["metadata"]
    lines = []
    for container in all_containers(pod["spec"]):
        selectors = (f"--namespace={metadata['namespace']}", f"--container={container['name']}")
        result = lab.kubectl("logs", metadata["name"], *selectors, *flags, check=False)
        if result.status == 0 and not result.stdout.startswith(_KUBELET_ERRORS):
            lines += result.stdout.strip().splitlines()
    return lines
