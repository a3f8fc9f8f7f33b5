"""Find and describe the containers that were killed or crashed during an event.

Such a container may have lost work, even if no request has failed.
"""

from collections.abc import Sequence
from typing import NamedTuple

from kubedrill.drill.judge import failures
from kubedrill.drill.judge.outages import is_within
from kubedrill.drill.judge.services.events import EventCategory, PlayedEvent
from kubedrill.drill.judge.services.measured_row import WATCH_LAG_SECONDS
from kubedrill.drill.judge.services.record import ContainerEnd, PodLife


class FailedContainer(NamedTuple):
    """A container that failed during an event, with its pod."""

    pod: PodLife
    end: ContainerEnd


def list_failed(pods: Sequence[PodLife], event: PlayedEvent) -> list[FailedContainer]:
    """Return the containers that failed during an event, unless the event itself killed them."""
    kills_pods = event.kind.nature is EventCategory.OUTAGE
    start, end = event.window
    containers = []
    for pod in pods:
        for container_end in pod.ends:
            # Ignore nodes that this or an earlier part took down. A node reports its dead
            # containers only when it is back, which may be during a later part.
            earlier_parts = [part for part in event.parts or () if part.start <= container_end.time]
            is_lost = any(pod.node in part.lost_nodes for part in earlier_parts)
            is_killed_on_purpose = kills_pods and container_end.failure == failures.KILLED
            if start <= container_end.time <= end and not (is_lost or is_killed_on_purpose):
                containers.append(FailedContainer(pod, container_end))
    return containers


def may_lack_api(containers: Sequence[FailedContainer], event: PlayedEvent) -> bool:
    """Return whether a lost API server may explain all crashes, if there are any.

    A controller that cannot renew its Lease exits on purpose.
    """
    windows = [part.api_trouble for part in event.parts or () if part.lost_control_plane]
    crashes = [item.end for item in containers if item.end.failure == failures.CRASHED]
    return bool(crashes) and all(
        end.reason != "OOMKilled" and is_within(end.time, windows) for end in crashes
    )


def has_unseen_end(pods: Sequence[PodLife], event: PlayedEvent) -> bool:
    """Return whether a pod that was deleted in an event was still stopping after it.

    Pods on the nodes that the event took down do not count.
    """
    start, end = event.window
    lost_nodes = {node for part in event.parts or () for node in part.lost_nodes}
    for pod in pods:
        if not pod.stopping or pod.node in lost_nodes:
            continue
        deleted_at, gone_at = pod.stopping
        has_outlived_event = not pod.is_gone or gone_at > end + WATCH_LAG_SECONDS
        if start <= deleted_at <= end and has_outlived_event:
            return True
    return False


def describe(failed: Sequence[FailedContainer]) -> list[str]:
    """Return a sentence for each kind of failure of each container, with its first pod."""
    by_container: dict[tuple[str, str], list[FailedContainer]] = {}
    for item in failed:
        by_container.setdefault((item.end.container, item.end.failure), []).append(item)
    sentences = []
    for first, *others in by_container.values():
        subject = f"the container {first.end.container} of {first.pod.name}"
        more = f" (and {len(others)} more like it)" if others else ""
        if first.end.failure == failures.KILLED:
            sentences.append(
                f"{subject} was killed at the end of its grace period of {first.pod.grace:g} s"
                f"{more}; fix: let the program handle SIGTERM (a shell script must start it with "
                "exec), and give it enough terminationGracePeriodSeconds"
            )
        else:
            reason = f", {first.end.reason}" if first.end.reason not in ("", "Error") else ""
            sentences.append(f"{subject} crashed with status {first.end.status}{reason}{more}")
    return sentences
