"""Judge each workload: has it taken up its habits again after a fault? Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from kubedrill.judge.findings.controller_advice import Symptom
from kubedrill.judge.findings.controllers import ControllerRow, DeafPod, NoEvidence, Unmeasured
from kubedrill.scenario.controllers.api_requests import KUBELET, ApiRequest
from kubedrill.scenario.controllers.habits import Habit, HabitKind, count_together, list_habits
from kubedrill.scenario.controllers.workloads import is_drills, is_users

# Seconds. A watch from a revision that is too old ends at once.
_AT_ONCE = 0.5
_GONE, _FORBIDDEN = 410, 403
_READS = ("watch", "list")
_STEADY = (HabitKind.WATCHES, HabitKind.POLLS)


@dataclass(frozen=True)
class Interruption:
    """What a fault did to watches. Times are seconds of the run.

    Args:
        since: no watch from before this moment works any more.
        zero: from this moment, controllers could watch again.
        restored: the revision of the snapshot that etcd went back to, if it did.
        frozen: if only some clients lost their watches, these. Any pod of their workloads may
            take over.
        is_silent: whether connections died without a word to their clients.
    """

    since: float
    zero: float
    restored: int | None = None
    frozen: tuple[str, ...] = ()
    is_silent: bool = False


@dataclass(frozen=True)
class PodsAtFault:
    """The pods at the last moment at which nothing was broken.

    Args:
        workloads: of `name_workloads`.
        kinds: the plural of the kind of each resource.
    """

    moment: float
    workloads: Mapping[str, str]
    kinds: Mapping[str, str]


class WatchComparison:
    """The requests before a fault, and those after it until now.

    Args:
        requests: in the order of their starts.
        workloads: of `name_workloads`, now.
    """

    def __init__(
        self,
        requests: Iterable[ApiRequest],
        before: PodsAtFault,
        workloads: Mapping[str, str],
        fault: Interruption,
        now: float,
    ) -> None:
        self._before, self._fault, self._now = before, fault, now
        self._living = dict(workloads)
        self._requests: dict[str, list[ApiRequest]] = defaultdict(list)
        for request in requests:
            self._requests[request.client].append(request)
            if request.client.startswith(f"{KUBELET} "):
                self._living[request.client] = KUBELET
        self._workloads = {**before.workloads, **self._living}
        self._habits = {
            pod: list_habits(self._requests[pod], before.moment) for pod in self._workloads
        }

    def list_rows(self, limit: float) -> list[ControllerRow | Unmeasured]:
        """Return a row for each workload of the user's, and for each other one that watched."""
        rows = []
        for name in sorted(set(self._workloads.values())):
            row = self._judge(name, limit)
            if isinstance(row, ControllerRow) or (is_users(name) and not is_drills(name)):
                rows.append(row)
        return rows

    def _judge(self, name: str, limit: float) -> ControllerRow | Unmeasured:
        pods = [pod for pod, workload in self._workloads.items() if workload == name]
        hit = [pod for pod in pods if not self._fault.frozen or pod in self._fault.frozen]
        if not hit:
            return Unmeasured(name, NoEvidence.NOT_FROZEN)
        if name not in self._living.values():
            return Unmeasured(name, NoEvidence.ENDED)
        habits = [habit for pod in hit for habit in self._habits[pod]]
        certain = [habit for habit in habits if habit.kind is not HabitKind.UNKNOWN]
        returns = {habit: self._find_return(habit, pods) for habit in certain or habits}
        times = [time for time in returns.values() if time is not None]
        after = round(max([self._fault.zero, *times]) - self._fault.zero, 1)
        # Without a known period, a late request may be on time.
        if not certain and (not times or after > limit):
            return Unmeasured(name, NoEvidence.RARE if habits else self._explain_absence(hit))
        lost: dict[str, list[Habit]] = defaultdict(list)
        for habit in certain:
            if returns[habit] is None and habit.kind is not HabitKind.WAITS:
                lost[habit.last.client].append(habit)
        if certain and not lost and None in returns.values() and after <= limit:
            return Unmeasured(name, NoEvidence.WAITING)
        slowest = max(returns, key=lambda habit: returns[habit] or 0)
        return ControllerRow(
            name,
            self._list_kinds(returns),
            None if lost else after,
            limit,
            deaf=tuple(map(self._describe_deaf, lost.values())),
            polls=all(habit.last.verb == "list" for habit in returns),
            slow_agent=slowest.last.agent if self._fault.is_silent else None,
        )

    def _explain_absence(self, pods: Sequence[str]) -> NoEvidence:
        reads = [request for pod in pods for request in self._requests[pod]]
        reads = [request for request in reads if request.verb in _READS]
        if any(request.is_granted for request in reads):
            return NoEvidence.LATE
        is_refused = any(request.status == _FORBIDDEN for request in reads)
        return NoEvidence.FORBIDDEN if is_refused else NoEvidence.NO_REQUEST

    def _find_return(self, habit: Habit, pods: Sequence[str]) -> float | None:
        """Return when the pod, or one that has taken its place, had the habit again."""
        times = []
        for pod in pods:
            working = [item for item in self._list_tries(habit, pod) if self._works(item, habit)]
            fresh = [item for item in working if self._is_fresh(item)]
            for request in fresh:
                if habit.count == 1 or count_together(fresh, request.start) >= habit.count:
                    times.append(request.start)
                    break
        return min(times, default=None)

    def _list_tries(self, habit: Habit, pod: str) -> list[ApiRequest]:
        """Another pod counts if it has become the leader, but not if it has always watched."""
        old, fault = habit.last, self._fault
        is_standby = bool(fault.frozen) and pod not in fault.frozen
        watching = [other.last for other in self._habits[pod] if other.kind in _STEADY]
        held = {request.key for request in watching if not request.is_cut}
        is_peer = pod != old.client and old.client in self._living and not is_standby
        if is_peer and ((old.key in held and not old.is_cut) or self._workloads[pod] == KUBELET):
            return []
        # Some user agents and selectors have the name of their pod.
        old_name, name = old.client.partition("/")[2], pod.partition("/")[2]
        key = tuple(part.replace(old_name, name) for part in old.key)
        others = {other.last.key for other in self._habits[pod]} - {old.key}
        tries = []
        for request in self._requests[pod]:
            is_new = request.start >= fault.since or (
                is_standby and request.is_open_at(fault.since)
            )
            if not is_new or request.resource != old.resource:
                continue
            if habit.kind in _STEADY:
                is_same = request.verb == old.verb and request.key in (key, old.key)
            else:  # the next wait, or a last look at the object, shows that the pod has gone on
                is_same = request.verb in _READS and request.key not in others
            if is_same:
                tries.append(request)
        return tries

    def _works(self, request: ApiRequest, habit: Habit) -> bool:
        if not request.is_granted or _is_rejected(request):
            return False
        is_finished_wait = habit.kind not in _STEADY and request.end is not None
        if request.verb == "list" or request.has_timed_out or is_finished_wait:
            return True
        return request.measure(self._now) >= max(habit.lasting, 0 if request.end else _AT_ONCE)

    def _is_fresh(self, watch: ApiRequest) -> bool:
        """After a restore, a watch is worth nothing if it goes on from the lost history."""
        fault = self._fault
        if fault.restored is None or watch.revision <= fault.restored:
            return True
        for request in self._requests[watch.client]:
            # Some libraries list under another user agent.
            is_same = request.key._replace(agent=watch.agent) == watch.key and request.is_granted
            has_all = request.verb == "list" or (request.verb == "watch" and not request.revision)
            if is_same and has_all and fault.since <= request.start <= watch.start:
                return True
        return False

    def _describe_deaf(self, lost: Sequence[Habit]) -> DeafPod:
        first = lost[0]
        tries = self._list_tries(first, first.last.client)
        working = [request for request in tries if self._works(request, first)]
        symptom = Symptom.SILENT if self._fault.is_silent else Symptom.GAVE_UP
        if self._fault.frozen:
            symptom = Symptom.NO_SUCCESSOR
        elif first.kind is HabitKind.POLLS:
            symptom = Symptom.NO_POLL
        elif sum(map(_is_rejected, tries)) > 2:
            symptom = Symptom.LOOPS
        elif first.last.is_cut:
            symptom = Symptom.GAVE_UP
        return DeafPod(
            first.last.client,
            self._list_kinds(lost),
            first.last.agent,
            is_stale=bool(working) and not any(map(self._is_fresh, working)),
            symptom=symptom,
            selectors=first.last.selectors if len(lost) == 1 else "",
        )

    def _list_kinds(self, habits: Iterable[Habit]) -> tuple[str, ...]:
        # Operators watch CRDs and Namespaces only to find their real subjects, which come first.
        def rank(kind: str) -> tuple[bool, str]:
            return kind in ("CustomResourceDefinitions", "Namespaces"), kind

        resources = {habit.last.resource for habit in habits}
        return tuple(sorted({self._before.kinds.get(name, name) for name in resources}, key=rank))


def _is_rejected(watch: ApiRequest) -> bool:
    """Return whether a watch's revision was too old. The log has no error inside a response."""
    is_brief = watch.end is not None and watch.end - watch.start < _AT_ONCE
    has_revision = watch.verb == "watch" and watch.is_granted and watch.revision > 0
    return watch.status == _GONE or (has_revision and is_brief)


def read_kinds(api_resources: str) -> dict[str, str]:
    """Return the plural of each kind by its resource, from `kubectl api-resources --no-headers`."""
    kinds = {}
    for line in api_resources.splitlines():
        plural, *_, version, _, kind = line.split()
        resource = ".".join(filter(None, [plural, version.rpartition("/")[0]]))
        stem = kind[:-1]  # 'NetworkPolic' and 'ies'
        kinds[resource] = stem + plural[len(stem) :] if plural.startswith(stem.lower()) else plural
    return kinds
