"""What a drill found out about controllers, and its words. Pure.

Each finding is stored as the `rule` of a requirement, so a report needs no key for it.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import ClassVar

from pydantic import TypeAdapter

from kubedrill.results.run import Requirement

CONTROLLER_COLUMNS = ("controller", "watches", "watched again after", "restarts")
REACTION_COLUMNS = ("reaction", "before the fault", "after it")
_RELIST = (
    "restore etcd with `etcdutl snapshot restore --bump-revision 1000000000 --mark-compacted`, "
    "or restart every controller after a restore"
)
_ANY_CLIENT = (
    "give each request a timeout in the client or HTTP/2 pings, and open a watch again after every end or error"
)
# By a pattern of the user agent.
_REMEDIES = {
    r"kopf/(0\.|1\.([0-9]|[1-3][0-9]|4[0-3])\.)": (
        "upgrade kopf to 1.44.0 or later, or set settings.watching.client_timeout"
    ),
    r"kopf/": "lower settings.watching.inactivity_timeout, or set client_timeout there",
    r"OpenAPI-Generator/.*/python": (
        "pass _request_timeout=60 to Watch.stream and to every other call, and open the watch again in a loop"
    ),
    r"fabric8-kubernetes-client": "use an informer, and keep kubernetes.websocket.ping.interval on",
    r"Kubernetes Java Client": "give the ApiClient's OkHttpClient a pingInterval or a readTimeout",
    r"\S+ \(\w+/\w+\) kubernetes/": (
        "use an informer of client-go 0.20 or later, and leave HTTP/2 and its health check on"
    ),
}


@dataclass(frozen=True)
class DeafPod:
    """A pod, or a kubelet, that did not open some of its watches again.

    Args:
        kinds: what it no longer watches, in the plural.
        agent: the user agent of these watches.
        is_stale: whether it went on from a revision that a restore has taken back.
    """

    name: str
    kinds: tuple[str, ...]
    agent: str
    is_stale: bool = False


@dataclass(frozen=True)
class ControllerRow:
    """The watches of all pods of one workload. Times are seconds.

    Args:
        after: until the last watch was open again; None if one never was.
    """

    KIND: ClassVar = "controller"
    name: str
    kinds: tuple[str, ...]
    after: float | None
    limit: float
    restarts: int = 0
    deaf: tuple[DeafPod, ...] = ()

    @property
    def is_ok(self) -> bool:
        """Whether all watches were open again in time."""
        return self.after is not None and self.after <= self.limit

    def describe_wanted(self) -> str:
        """Return what must be true."""
        return f"{self.name} watches again within {self.limit:g} s"

    def describe(self) -> str:
        """Return what was so, with the remedy for a failure."""
        if self.after is not None:
            return f"{self.name} watched again after {self.after:.0f} s (allowed: {self.limit:g} s)"
        first = self.deaf[0]
        others = f", like {len(self.deaf) - 1} more of {self.name}" if self.deaf[1:] else ""
        if first.is_stale:
            what = f"kept its cache of {_list(first.kinds)} from before the restore{others}"
            return f"{first.name} {what}; fix: {_RELIST}"
        what = f"no longer watches {_list(first.kinds)}{others} (waited: {self.limit:g} s)"
        return f"{first.name} {what}; fix: {find_remedy(first.agent)}"

    def list_cells(self) -> tuple[str, ...]:
        """Return the row of the table."""
        deaf = [kind for pod in self.deaf for kind in pod.kinds]
        first, *more = dict.fromkeys([*deaf, *self.kinds])
        kinds = f"{first} and {len(more)} more" if more else first
        return self.name, kinds, _describe_time(self.after, self.is_ok), str(self.restarts or "")


@dataclass(frozen=True)
class RestartCount:
    """How often the containers of a controller started again, and how often they may."""

    KIND: ClassVar = "restarts"
    name: str
    count: int
    limit: int

    @property
    def is_ok(self) -> bool:
        """Whether the limit was kept."""
        return self.count <= self.limit

    def describe_wanted(self) -> str:
        """Return what must be true."""
        return f"{self.name} restarts at most {self.limit} times"

    def describe(self) -> str:
        """Return what was so, with the usual remedy for a failure."""
        times = "once" if self.count == 1 else f"{self.count} times"
        text = f"{self.name} restarted {times} (allowed: {self.limit})"
        if self.is_ok:
            return text
        return (
            f"{text}; if its log says 'leader election lost', fix: a lease duration of 137 s, a "
            "renew deadline of 107 s, and a retry period of 26 s"
        )


@dataclass(frozen=True)
class ReactionTime:
    """The seconds from a change to its effect.

    Args:
        before: on the healthy cluster; None if that cannot be tried.
        after: once the fault has struck; None if the effect did not come.
        problem: what the last look showed, if the effect did not come.
    """

    KIND: ClassVar = "reaction"
    name: str
    before: float | None
    after: float | None
    limit: float
    problem: str = ""

    @property
    def is_ok(self) -> bool:
        """Whether the effect came in time."""
        return self.after is not None and self.after <= self.limit

    def describe_wanted(self) -> str:
        """Return what must be true."""
        return f'"{self.name}" within {self.limit:g} s'

    def describe(self) -> str:
        """Return what was so."""
        if self.after is None:
            why = f": {self.problem}" if self.problem else ""
            return f'"{self.name}" did not happen within {self.limit:g} s{why}'
        return f'"{self.name}" took {self.after:.0f} s (allowed: {self.limit:g} s)'

    def list_cells(self) -> tuple[str, ...]:
        """Return the row of the table."""
        before = "" if self.before is None else f"{self.before:.0f} s"
        return self.name, before, _describe_time(self.after, self.is_ok)


Observation = ControllerRow | RestartCount | ReactionTime
_TYPES: dict[str, type[Observation]] = {kind.KIND: kind for kind in (ControllerRow, RestartCount, ReactionTime)}


def as_requirement(observation: Observation) -> Requirement:
    """Return an observation as a report stores it."""
    adapter = TypeAdapter(type(observation))
    rule = {"kind": observation.KIND, **adapter.dump_python(observation, mode="json")}
    return Requirement(observation.describe_wanted(), observation.describe(), observation.is_ok, rule)


def read(requirements: Iterable[Requirement]) -> list[Observation]:
    """Return the observations among the requirements of a run."""
    observations: list[Observation] = []
    for item in requirements:
        if item.kind in _TYPES:
            observations.append(TypeAdapter(_TYPES[item.kind]).validate_python(item.rule))
    return observations


def list_tables(
    requirements: Iterable[Requirement],
) -> list[tuple[Sequence[str], list[Sequence[str]]]]:
    """Return the columns and rows of the table of controllers, and of that of reactions."""
    observations = read(requirements)
    tables: list[tuple[Sequence[str], list[Sequence[str]]]] = [
        (
            CONTROLLER_COLUMNS,
            [item.list_cells() for item in observations if isinstance(item, ControllerRow)],
        ),
        (
            REACTION_COLUMNS,
            [item.list_cells() for item in observations if isinstance(item, ReactionTime)],
        ),
    ]
    return [(columns, rows) for columns, rows in tables if rows]


def describe_pass(requirements: Iterable[Requirement]) -> str:
    """Return the sentence of a run that has passed; '' if it has no row of a controller."""
    rows = [item for item in read(requirements) if isinstance(item, ControllerRow)]
    if not rows:
        return ""
    last = max(rows, key=lambda row: row.after or 0)
    if len(rows) == 1:
        return last.describe()
    count = "both" if len(rows) == 2 else f"all {len(rows)}"
    return f"{count} controllers watch again; as the last, {last.describe()}"


def describe_unproven(rows: Sequence[ControllerRow], reactions: Sequence[ReactionTime]) -> str:
    """Return a note if the user's controllers watch again, but were not seen to act; else ''."""
    if not rows or not all(row.is_ok for row in rows):
        return ""
    if not reactions:
        return (
            f"no reaction of {_list([row.name for row in rows])} was tested, and a controller can watch and "
            "still hang; add one to `reactions` in rehearse.yaml"
        )
    if any(reaction.after is None for reaction in reactions):
        return (
            "your watches are open again, so your controller may hang in another request, on a connection "
            "from before the fault; fix: give every request a timeout"
        )
    return ""


def find_remedy(agent: str) -> str:
    """Return what keeps the watches of a client library from going deaf."""
    for pattern, remedy in _REMEDIES.items():
        if re.match(pattern, agent):
            return remedy
    return _ANY_CLIENT


def _list(kinds: Sequence[str]) -> str:
    if len(kinds) > 3:
        return f"{', '.join(kinds[:3])} and {len(kinds) - 3} more"
    return " and ".join(filter(None, [", ".join(kinds[:-1]), kinds[-1]]))


def _describe_time(seconds: float | None, is_ok: bool) -> str:
    text = "never" if seconds is None else f"{seconds:.0f} s"
    return text if is_ok else f"{text}: FAIL"
