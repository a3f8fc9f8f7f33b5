"""A `Lab` for drills of controllers. Its audit log is a list, and time passes only in waits."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

from kubedrill.cluster.kube.client import PodSnapshot
from kubedrill.drill.judge.requirements import with_excuse
from kubedrill.drill.judge.verdict import Inconclusive
from kubedrill.drill.results.doubts import Doubt, DoubtKind
from kubedrill.drill.results.run import Requirement, Window
from kubedrill.drill.run.controllers import controller_check, leaders, workloads
from kubedrill.drill.run.controllers.api_requests import ApiRequest
from kubedrill.drill.run.controllers.demands import ControllerDemands
from kubedrill.drill.run.controllers.workloads import ContainerRun
from kubedrill.system.errors import TimedOut

FIRST, SECOND = "shop/mirror-1", "shop/mirror-2"
DNS = "kube-system/coredns-1"


def watch(client: str, start: float, end: float | None = None, **fields: Any) -> ApiRequest:
    return replace(
        ApiRequest(client, "kopf/1.43.0", "watch", "configmaps", "", "", 500, start, end), **fields
    )


def _ignore(*_: object, **__: object) -> None:
    pass


class ControllerLab:
    """Begins at 100 s. CoreDNS watches again at 110 s."""

    from_now = baseline = verify = require_downtime = require_failures = too_slow = _ignore

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.time = 100.0
        self.record = self
        self.requests = [watch(DNS, 1), watch(DNS, 110)]
        self.containers = [ContainerRun(pod, "main", 0, 0, True) for pod in (DNS, FIRST, SECOND)]
        self.holder = "mirror-1"
        self.busy = ""
        self.messages: list[str] = []
        self.cuts: list[float] = []
        self.spans: list[Any] = []
        self.requirements: list[Requirement] = []
        self.say = self.note = self.messages.append
        self.controllers = ControllerDemands()
        self.cluster = SimpleNamespace(limit=lambda seconds: seconds)
        self.monitor = SimpleNamespace(own_services=[])
        self.api = SimpleNamespace(pods=self._list_pods, items=self._list_leases)
        log = SimpleNamespace(read=self._read_log, rewind=_ignore, mark_cut=self.cuts.append)
        monkeypatch.setattr(controller_check, "AuditLog", lambda *_: log)
        monkeypatch.setattr(
            controller_check, "BuiltInReactions", lambda *_: SimpleNamespace(list_all=list)
        )
        monkeypatch.setattr(controller_check.workload, "run_hello", _ignore)
        for module in (workloads, leaders):
            monkeypatch.setattr(module, "list_containers", lambda _: self.containers)

    def add_requirement(self, requirement: Requirement, moments: Sequence[Window] = ()) -> None:
        is_excused = self.busy and any(start < end for start, end in moments)
        excuse = Doubt(DoubtKind.STARVED, self.busy, overload="nodes") if is_excused else None
        self.requirements.append(with_excuse(requirement, excuse))

    def _read_log(self) -> list[ApiRequest]:
        begun = [request for request in self.requests if request.start <= self.time]
        seen = [replace(item, end=None) if item.is_open_at(self.time) else item for item in begun]
        return sorted(seen, key=lambda request: request.start)

    def _list_pods(self) -> list[PodSnapshot]:
        pods = []
        for namespace, name in (container.pod.split("/") for container in self.containers):
            pods.append(
                PodSnapshot(
                    namespace,
                    name,
                    "n",
                    "",
                    "Running",
                    True,
                    0,
                    False,
                    {},
                    owner=f"Set/{name[:-2]}",
                )
            )
        return pods

    def _list_leases(self, *_: object, **__: object) -> list[dict[str, Any]]:
        return [{"spec": {"holderIdentity": self.holder}}]

    def pod_nodes(self) -> list[Any]:
        return [SimpleNamespace(name="n", role="worker")]

    def now(self) -> float:
        return self.time

    def read(self, read: Callable[[], Any]) -> Any:
        return read()

    def kubectl(self, *_: object, **__: object) -> SimpleNamespace:
        return SimpleNamespace(stdout="configmaps cm v1 true ConfigMap\n")

    def assume_true(self, what: str, ok: bool, _: object) -> None:
        if not ok:
            raise Inconclusive(what)

    def poll(
        self, read: Callable[[], Any], check: Callable[..., Any], *, within: float, every: float
    ) -> Any:
        end = self.time + within
        while not check(state := read())[0]:
            self.time += every
            if self.time > end:
                raise TimedOut("the time is up")
        return state
