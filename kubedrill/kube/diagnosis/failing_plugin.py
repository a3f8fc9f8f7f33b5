"""Find out why a network plugin does not become ready, in the words of its own pods."""

from __future__ import annotations

import contextlib
import time
from dataclasses import dataclass, field

from kubedrill.errors import Hopeless, KubedrillError
from kubedrill.kube import objects
from kubedrill.kube.client import ApiUnavailable, Kube
from kubedrill.kube.objects import Object
from kubedrill.terminal.console import several
from kubedrill.terminal.terminal_text import printable

# A container may end a few times while it waits for another. The fourth restart comes after 70 s.
_CRASH_LOOP = 4
# Seconds for which a registry may fail to deliver an image.
_PULL_SECONDS = 90
_NEVER_STARTS = ("ErrImageNeverPull", "InvalidImageName")
_QUOTED_LINES, _LINE_WIDTH = 5, 300
_LOAD_IT = "if nodes cannot pull the image, get it into Docker: kubedrill loads it from there"


@dataclass(frozen=True)
class FailingPlugin:
    """The search for a pod of the plugin that fails."""

    api: Kube
    began: float = field(default_factory=time.monotonic)

    def why(self) -> KubedrillError | None:
        """Return the reason: Hopeless if waiting does not help, None if no pod gives one."""
        reasons: list[KubedrillError] = []
        with contextlib.suppress(ApiUnavailable):  # the wait itself reports that
            plugin = self.api.plugin()
            for workload in plugin.workloads if plugin else ():
                if workload.ready < workload.desired:
                    pods = self.api.items(f"/api/v1/namespaces/{workload.namespace}/pods")
                    own_pods = [
                        pod
                        for pod in pods
                        if pod["metadata"]["name"].startswith(f"{workload.name}-")
                    ]
                    reasons += filter(None, map(self._examine, own_pods))
        return max(reasons, key=lambda reason: isinstance(reason, Hopeless), default=None)

    def _examine(self, pod: Object) -> KubedrillError | None:
        if objects.is_ready(pod):
            return None
        subject = f"the plugin's pod {pod['metadata']['name']}"
        obstacle = objects.find_obstacle(pod)
        if obstacle.lacks == "image":
            is_late = time.monotonic() - self.began > _PULL_SECONDS
            kind = Hopeless if is_late or obstacle.reason in _NEVER_STARTS else KubedrillError
            return kind(f"{subject} does not start: {obstacle.why}", todo=[_LOAD_IT])

        init_containers = pod.get("status", {}).get("initContainerStatuses") or []
        for container in (*init_containers, *objects.containers(pod)):
            if container.get("restartCount") and not container.get("ready"):
                return self._describe_crash(subject, pod, container)
        return None

    def _describe_crash(
        self, subject: str, pod: Object, container: Object
    ) -> KubedrillError | None:
        # After a node's reboot, a container that is starting has restarts, too.
        state = container.get("state") or {}
        if "running" in state:
            return None
        ending = (
            state.get("terminated") or (container.get("lastState") or {}).get("terminated") or {}
        )
        if ending.get("reason") == "Unknown":
            return None
        restarts = container["restartCount"]
        kind = Hopeless if restarts >= _CRASH_LOOP else KubedrillError
        last_words = ending.get("message") or self._read_log(pod, container["name"])
        lines = [printable(line)[:_LINE_WIDTH] for line in last_words.strip().splitlines()]
        return kind(
            f"{subject} fails: its container {container['name']} has ended "
            f"with status {ending.get('exitCode', '?')}, after {several(restarts, 'restart')}",
            evidence=lines[-_QUOTED_LINES:],
            todo=["correct the plugin's settings; to look at its pods first, add --keep to `up`"],
        )

    def _read_log(self, pod: Object, container: str) -> str:
        try:
            return self.api.log(
                pod["metadata"]["namespace"], pod["metadata"]["name"], container, _QUOTED_LINES
            )
        except ApiUnavailable:
            return ""
