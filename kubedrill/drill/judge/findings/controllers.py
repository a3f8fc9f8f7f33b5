"""Record whether the user's controllers survived a fault, and describe the result.

Each result is an `Observation`. It is stored as the `rule` of a `Requirement`, so report.json needs
no separate key for it.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import ClassVar, get_args

from kubedrill.drill.judge.findings.controller_advice import (
    HANGING_REQUEST_ADVICE,
    STALE_CACHE_ADVICE,
    Symptom,
    find_remedy,
)
from kubedrill.drill.judge.words import rated_text
from kubedrill.drill.results.run import OF_APPLICATION, CellState, Requirement, Run
from kubedrill.system.formats import find_adapter
from kubedrill.system.terminal.console import join_first

CONTROLLER_COLUMNS = ("controller", "watches", "watched again after", "restarts")
REACTION_COLUMNS = ("reaction", "before the fault", "after it")
_UNMEASURED = "not measured"
_MAX_NAMED = 3
_STATE_SUFFIXES = {"failed": ": FAIL", "undecided": ": UNDECIDED", "known": ": known"}


class NoEvidence(StrEnum):
    """Why a workload has no verdict."""

    NO_REQUEST = "no-request"
    FORBIDDEN = "forbidden"
    LATE = "late"
    RARE = "rare"
    WAITING = "waiting"
    ENDED = "ended"
    NOT_FROZEN = "not-frozen"
    LOST = "lost"


_REASONS = {
    NoEvidence.NO_REQUEST: "no watch or list with its pod's token",
    NoEvidence.FORBIDDEN: "the API forbids its requests",
    NoEvidence.LATE: "it began only after the fault",
    NoEvidence.RARE: "it reads too rarely",
    NoEvidence.WAITING: "its wait for one object shows no end",
    NoEvidence.ENDED: "its pods have ended",
    NoEvidence.NOT_FROZEN: "it holds no Lease",
    NoEvidence.LOST: "it stopped at kubedrill's own restart",
}


@dataclass(frozen=True)
class DeafPod:
    """A pod or kubelet that no longer watches some kinds of objects.

    Args:
        agent: its user agent.
        is_stale: whether its cache is from before a restore of etcd.
    """

    name: str
    kinds: tuple[str, ...]
    agent: str
    is_stale: bool = False
    symptom: Symptom = Symptom.SILENT
    selectors: str = ""


@dataclass(frozen=True)
class ControllerRow:
    """The result for the watches of all pods of one workload. Times are seconds.

    Args:
        kinds: the kinds of objects that the workload watches.
        after: the time until the last watch was reopened; None if a watch never was.
        polls: whether the workload has no watch, and is judged by its list requests.
        slow_agent: the user agent of the slowest watch, if that watch first had to detect a silent
            connection.
        known: the time that a rehearsal's baseline accepts, if it exceeds `limit`.
    """

    KIND: ClassVar = "controller"
    name: str
    kinds: tuple[str, ...]
    after: float | None
    limit: float
    restarts: int = 0
    deaf: tuple[DeafPod, ...] = ()
    polls: bool = False
    slow_agent: str | None = None
    known: float = 0

    @property
    def is_ok(self) -> bool:
        """Whether all watches were open again in time."""
        return self.after is not None and self.after <= self.allowed_seconds

    @property
    def allowed_seconds(self) -> float:
        """The limit, or the baseline's time if that is longer."""
        return max(self.limit, self.known)

    def describe(self) -> str:
        """Return the result in a sentence, with a fix if the limit was missed."""
        if self.after is None:
            return self._describe_deafness()
        verb = "listed" if self.polls else "watched"
        text = f"{self.name} {verb} again after {self.after:.0f} s {_describe_limit(self)}"
        if self.is_ok:
            return text
        # With no dead connection to detect, the time went into the client's back-off.
        if self.slow_agent is None:
            return f"{text}; fix: shorten its pauses between tries"
        return f"{text}; fix: {find_remedy(Symptom.SILENT, self.slow_agent)}"

    def _describe_deafness(self) -> str:
        pod, *other_pods = self.deaf
        others = f", like {len(other_pods)} more of {self.name}" if other_pods else ""
        kinds = join_first(pod.kinds, _MAX_NAMED, last=" and ")
        if pod.is_stale:
            problem = f"kept its cache of {kinds} from before the restore{others}"
            return f"{pod.name} {problem}; fix: {STALE_CACHE_ADVICE}"
        verb = "lists" if pod.symptom is Symptom.NO_POLL else "watches"
        objects = " with ".join(filter(None, [kinds, pod.selectors]))
        problem = f"no longer {verb} {objects}{others} (waited: {self.allowed_seconds:g} s)"
        return f"{pod.name} {problem}; fix: {find_remedy(pod.symptom, pod.agent)}"

    def list_cells(self) -> tuple[str, ...]:
        deaf_kinds = [kind for pod in self.deaf for kind in pod.kinds]
        first_kind, *other_kinds = dict.fromkeys([*deaf_kinds, *self.kinds])
        kinds = f"{first_kind} and {len(other_kinds)} more" if other_kinds else first_kind
        if self.polls:
            kinds += " (polls)"
        return self.name, kinds, _describe_time(self.after), str(self.restarts or "")


@dataclass(frozen=True)
class Unmeasured:
    """A workload that could not be measured. If `is_doubt` is set, the run cannot pass."""

    KIND: ClassVar = "unmeasured"
    name: str
    reason: NoEvidence
    is_doubt: bool = False

    @property
    def is_ok(self) -> bool:
        """Whether the run can pass without it."""
        return not self.is_doubt

    def describe(self) -> str:
        """Return why the workload was not measured, with advice if that prevents a pass."""
        text = f"{self.name} was {_UNMEASURED}: {_REASONS[self.reason]}"
        if self.reason is NoEvidence.LOST:
            advice = "restart it, and test it with `kubedrill rehearse --event api-outage`"
            return f"{text} of the API server, and may still be deaf; {advice}"
        if self.is_doubt:
            return f"{text}; to measure it, add --service, or `reactions` in rehearse.yaml"
        return text

    def list_cells(self) -> tuple[str, ...]:
        return self.name, f"({_REASONS[self.reason]})", _UNMEASURED, ""


@dataclass(frozen=True)
class RestartCount:
    """How often the containers of a controller started again, and how often they may."""

    KIND: ClassVar = "restarts"
    name: str
    count: int
    limit: int

    @property
    def is_ok(self) -> bool:
        return self.count <= self.limit

    def describe(self) -> str:
        """Return the result in a sentence, with the usual fix if the limit was missed."""
        times = "once" if self.count == 1 else f"{self.count} times"
        text = f"{self.name} restarted {times} (allowed: {self.limit})"
        fix = "a lease duration of 137 s, a renew deadline of 107 s, and a retry period of 26 s"
        return text if self.is_ok else f"{text}; if its log says 'leader election lost', fix: {fix}"


@dataclass(frozen=True)
class ReactionTime:
    """The seconds from a change to its effect.

    Args:
        before: measured on the healthy cluster; None if that was not possible.
        after: measured after the fault; None if the effect never came. `problem` then says why.
        known: as in `ControllerRow`.
    """

    KIND: ClassVar = "reaction"
    name: str
    before: float | None
    after: float | None
    limit: float
    problem: str = ""
    known: float = 0
    is_measured: bool = True

    @property
    def is_ok(self) -> bool:
        """Whether the effect came in time."""
        return self.after is not None and self.after <= max(self.limit, self.known)

    def describe(self) -> str:
        if not self.is_measured:
            return f'"{self.name}" was {_UNMEASURED}: {self.problem}'
        if self.after is None:
            why = f": {self.problem}" if self.problem else ""
            return f'"{self.name}" did not happen within {self.limit:g} s{why}'
        return f'"{self.name}" took {self.after:.0f} s {_describe_limit(self)}'

    def list_cells(self) -> tuple[str, ...]:
        before = "" if self.before is None else f"{self.before:.0f} s"
        after = _describe_time(self.after) if self.is_measured else _UNMEASURED
        return self.name, before, after


Observation = ControllerRow | Unmeasured | RestartCount | ReactionTime
_TYPES_BY_KIND: dict[str, type[Observation]] = {kind.KIND: kind for kind in get_args(Observation)}
# Templates for the text of a requirement, by the kind of observation.
_REQUIREMENT_TEXTS = {
    "controller": "{name} watches again within {limit:g} s",
    "unmeasured": "{name} is measured",
    "restarts": "{name} restarts at most {limit} times",
    "reaction": '"{name}" within {limit:g} s',
}


def as_requirement(observation: Observation) -> Requirement:
    """Return an observation as a report stores it."""
    fields = find_adapter(type(observation)).dump_python(observation, mode="json")
    rule = {"kind": observation.KIND, **fields, **OF_APPLICATION}
    text = _REQUIREMENT_TEXTS[observation.KIND].format(**rule)
    requirement = Requirement(text, observation.describe(), observation.is_ok, rule)
    if isinstance(observation, Unmeasured) and observation.is_ok:
        return replace(requirement, text=f"{text}, or another workload is")
    lacks_evidence = isinstance(observation, Unmeasured) or not rule.get("is_measured", True)
    if lacks_evidence and not requirement.ok:
        return replace(requirement, undecided="other")
    return requirement


def read_observations(requirements: Iterable[Requirement]) -> list[Observation]:
    """Return the observations among the requirements of a run."""
    return [
        find_adapter(_TYPES_BY_KIND[item.kind]).validate_python(item.rule)
        for item in requirements
        if item.kind in _TYPES_BY_KIND
    ]


def list_verdicts(requirements: Iterable[Requirement]) -> list[tuple[Observation, CellState]]:
    """Return the observations among the requirements of a run, each with its state."""
    verdicts: list[tuple[Observation, CellState]] = []
    for requirement in requirements:
        for observation in read_observations([requirement]):
            verdicts.append((observation, _choose_state(requirement, observation)))
    return verdicts


def _choose_state(requirement: Requirement, observation: Observation) -> CellState:
    if not requirement.ok:
        return "undecided" if requirement.undecided else "failed"
    if isinstance(observation, Unmeasured):
        return "not measured"
    if not isinstance(observation, RestartCount) and (observation.after or 0) > observation.limit:
        # The limit was exceeded, and the requirement is met only thanks to the baseline.
        return "known"
    return "ok"


def group_by_drill(run: Run) -> dict[str, tuple[Requirement, ...]]:
    """Return a run's requirements on controllers, keyed by the name of the drill.

    A rehearsal can run further drills after its main run.
    """
    on_controllers = tuple(item for item in run.requirements if item.kind in _TYPES_BY_KIND)
    by_drill = {run.drill: on_controllers} if on_controllers else {}
    return {**by_drill, **run.table.later_controllers}


def list_tables(run: Run) -> list[tuple[Sequence[str], list[Sequence[str]]]]:
    """Return the columns and rows of each drill's tables of controllers and of reactions."""
    tables: dict[Sequence[str], list[Sequence[str]]] = {}
    for drill, requirements in group_by_drill(run).items():
        verdicts = list_verdicts(requirements)
        restarts = {item.name: state for item, state in verdicts if isinstance(item, RestartCount)}
        for item, state in verdicts:
            if isinstance(item, RestartCount):
                continue
            columns = REACTION_COLUMNS if isinstance(item, ReactionTime) else CONTROLLER_COLUMNS
            title, *other_columns = columns
            if run.table.later_controllers:
                title += f" in {drill}"
            cells = list(item.list_cells())
            # The cells of the time and of the restarts each get their verdict.
            time_column, restarts_column = 2, 3
            cells[time_column] = _add_state(cells[time_column], state)
            if isinstance(item, ControllerRow):
                restart_state = restarts.get(item.name, "ok")
                cells[restarts_column] = _add_state(cells[restarts_column], restart_state)
            tables.setdefault((title, *other_columns), []).append(cells)
    return list(tables.items())


def _add_state(text: str, state: str) -> str:
    return rated_text.rate(text + _STATE_SUFFIXES.get(state, ""), rated_text.BAD_CELLS.get(state))


def is_in_table(run: Run, requirement: Requirement) -> bool:
    """Return whether `list_tables` shows a requirement. Restarts need their controller's row."""
    if requirement.kind != RestartCount.KIND:
        return requirement.kind in _TYPES_BY_KIND
    rows = [item for item in run.requirements if item.kind == ControllerRow.KIND]
    return requirement.ok or any(row.rule["name"] == requirement.rule["name"] for row in rows)


def describe_pass(requirements: Iterable[Requirement]) -> str:
    """Summarize a passed run by its slowest controller; return '' if it measured none."""
    observations = read_observations(requirements)
    rows = [item for item in observations if isinstance(item, ControllerRow)]
    if not rows:
        return ""
    names = {row.name for row in rows}
    text = max(rows, key=lambda row: row.after or 0).describe()
    if len(names) > 1:
        count = "both" if len(names) == 2 else f"all {len(names)}"
        text = f"{count} controllers watch again; as the last, {text}"
    unmeasured = sorted(
        {item.name for item in observations if isinstance(item, Unmeasured)} - names
    )
    listed = join_first(unmeasured, _MAX_NAMED, last=" and ")
    return f"{text}; {_UNMEASURED}: {listed}" if unmeasured else text


def sum_up(requirements: Sequence[Requirement]) -> str:
    """Return the verdict on the controllers alone, in one line."""
    verdicts = list_verdicts(requirements)
    for bad_state in ("failed", "undecided"):
        observations = [item for item, state in verdicts if state == bad_state]
        if observations:
            first, *others = observations
            line = f"controllers{_STATE_SUFFIXES[bad_state]}: {first.describe()}"
            if others:
                names = join_first([item.name for item in others], _MAX_NAMED, last=" and ")
                line += f"; also: {names}"
            return line
    return f"controllers: PASS: {describe_pass(requirements) or 'each reaction came in time'}"


def describe_unproven(rows: Sequence[ControllerRow], reactions: Sequence[ReactionTime]) -> str:
    """Return a note if the user's controllers watch again, but were not seen to act; else ''."""
    if not rows or not all(row.is_ok for row in rows):
        return ""
    if not reactions:
        names = join_first([row.name for row in rows], _MAX_NAMED, last=" and ")
        untested = f"no reaction of {names} was tested"
        return (
            f"{untested}, and a controller can watch and still hang; "
            "add one to `reactions` in rehearse.yaml"
        )
    return HANGING_REQUEST_ADVICE if any(reaction.after is None for reaction in reactions) else ""


def _describe_limit(timed: ControllerRow | ReactionTime) -> str:
    known = f", or {timed.known:g} s by the baseline" if timed.known else ""
    return f"(allowed: {timed.limit:g} s{known})"


def _describe_time(seconds: float | None) -> str:
    return "never" if seconds is None else f"{seconds:.0f} s"
