"""The data of one run of a drill. `run_files.py` stores it."""

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, Literal

from kubedrill.cluster.config.parts import Parts
from kubedrill.drill.results.doubts import APPLICATION, CLUSTER, Cause, Doubt, Overload
from kubedrill.system.masking.masks import SECRETS

Outcome = Literal["ok", "failed", "unknown"]
Verdict = Literal["passed", "failed", "inconclusive"]
CellState = Literal[
    "ok",
    "failed",
    "undecided",
    "known",
    "suffers",
    "no limit",
    "not hit",
    "not played",
    "not measured",
]
# A start and an end, in seconds of the run.
Window = tuple[float, float]
# The prefix of the names of probes that call one of the user's Services.
USER_PROBE_PREFIX = "own-"
# The part of `Requirement.rule` that marks a check of the user's pods.
OF_APPLICATION = frozendict(of_application=True)
PHASES = ("assumptions", "baseline", "fault", "heal", "converge", "verify")
_PHASE_TITLES = {"assumptions": "preparation", "converge": "recovery"}


def name_phase(phase: str) -> str:
    """Return the name under which people see one of PHASES."""
    return _PHASE_TITLES.get(phase, phase)


@dataclass(frozen=True)
class Sample:
    """One request, from when it was sent until it got a response or was given up.

    Args:
        outcome: failed: refused, or a wrong response; unknown: no response, so it may have been
            carried out.
        detail: what went wrong, or which pod answered.
        failure: how a request to a service of the user's failed (failures.py); '' if that is
            unknown.
        node: where a failed request came from, if pods on several nodes send them.
    """

    start: float
    end: float
    outcome: Outcome
    detail: str = ""
    failure: str = ""
    node: str = ""

    def __post_init__(self) -> None:
        # Mask now, since the judge quotes only the beginning.
        object.__setattr__(self, "detail", SECRETS.in_text(self.detail))

    def to_line(self) -> str:
        """Return the sample as a line of its probe's file."""
        # `asdict` would take a second for the samples of a long run.
        optional = ("failure", "node")
        values = {key: value for key, value in vars(self).items() if value or key not in optional}
        values["detail"] = SECRETS.in_text(self.detail)  # more may be registered by now
        return json.dumps(values) + "\n"


@dataclass(frozen=True)
class ProbeInfo:
    """A request that is repeated throughout the run.

    Args:
        name: the identifier, which is also used as a file name: 'api-read'.
        interval: seconds between two requests.
        connection: whether each request opens a new connection, or one is kept open.
        ended: when this probe stopped; None if it ran until the end.
        target: for a user's probe, what it requests: 'shop/cart:8080/ready', a URL or a label.
        service: NAMESPACE/NAME, if `target` is the address of a Service.
    """

    name: str
    title: str
    interval: float
    kind: Literal["read", "write", "watch", "service", "dns"]
    connection: Literal["new", "kept"]
    ended: float | None = None
    target: str = ""
    service: str = ""


@dataclass(frozen=True)
class Step:
    """One line of the run's event log.

    For the kind 'wait', `measured` is the number of seconds until the awaited state was seen, and
    `expected` is the drill's prediction of that number.
    """

    time: float
    phase: str
    text: str
    kind: Literal["say", "wait", "fault", "heal", "fail"] = "say"
    expected: float | None = None
    measured: float | None = None


@dataclass(frozen=True)
class FaultSpan:
    """A fault, from its injection until it was healed.

    Args:
        target: what the fault was aimed at, for display.
        role: why the target was chosen: 'leads etcd'.
        healed: None if the undo failed.
        nodes: the full host names of the nodes in `target`; empty if that is no node.
    """

    name: str
    target: str
    role: str
    injected: float
    healed: float | None
    nodes: tuple[str, ...] = ()


@dataclass(frozen=True)
class ClusterEvent:
    """An Event of the cluster. `subject` is 'KIND NAME', and `namespace` that of the subject."""

    time: float
    subject: str
    reason: str
    message: str
    namespace: str = ""
    is_warning: bool = False


@dataclass(frozen=True)
class Phase:
    """The time that one of PHASES took, or a task of a runbook."""

    name: str
    start: float
    end: float


@dataclass(frozen=True)
class Restored:
    """A restore of etcd during a run.

    Args:
        revision: the newest revision in the snapshot.
        at: when the old store was replaced.
    """

    revision: int
    at: float


@dataclass(frozen=True)
class Requirement:
    """One requirement of a drill: 'API reads were down for at most 15 s'.

    Args:
        text: what must be true.
        measured: what was observed, in words.
        rule: the kind of requirement, and the parameters that drill/judge/requirements.py needs to
            judge it again from samples; empty if it is not derived from samples. In it, 'lane'
            names the probe, 'at_most' is the limit, 'between' is the (start, end) of the period
            that was judged, and 'when' is that period's name.
        undecided: the `Cause`, if the evidence cannot tell whether the requirement is met.
        excuse: why something other than the cluster may be to blame for the missed limit.
        proven: whether the requirement is certainly not met, so that neither a busy host nor late
            samples can explain the result.
        found: the values in `measured`, as data.
    """

    text: str
    measured: str
    ok: bool
    rule: Mapping[str, Any] = field(default_factory=dict)
    undecided: Cause = ""
    excuse: str = ""
    proven: bool = False
    found: Mapping[str, Any] = field(default_factory=dict)

    @property
    def state(self) -> Literal["met", "not met", "undecided"]:
        """Whether the requirement is met, in words."""
        if self.ok:
            return "met"
        return "undecided" if self.undecided else "not met"

    @property
    def kind(self) -> str:
        """The kind of requirement: 'gap'; '' if it does not follow from samples."""
        return str(self.rule.get("kind", ""))

    @property
    def is_on_probe(self) -> bool:
        """Whether the requirement limits the requests of one probe, which `rule["lane"]` names."""
        return "lane" in self.rule

    @property
    def subject(self) -> str:
        """What the requirement is about, as the scope of a doubt names it."""
        if self.is_on_probe:
            return str(self.rule["lane"])
        return APPLICATION if self.rule.get("of_application") else CLUSTER


@dataclass(frozen=True)
class Expectation:
    """A call of `Lab.expect` in a drill's own code. `seconds` is None if the state never came."""

    what: str
    within: float
    seconds: float | None


@dataclass(frozen=True)
class Gap:
    """An outage of a probe with its bounds, or a time in which one could have gone unseen.

    drill/judge/outages.py finds the gaps.

    Args:
        since: the outage began no earlier.
        start: when the first request without a good answer was sent; `end` if there is none.
        begun: when that request was given up, so the outage had begun by then; `end` if there is
            none.
        end: the outage ended no later.
        shortest: seconds that the outage lasted at least.
        silent: seconds of the gap in which a request was due and none was sent.
        bad: number of requests without a good answer; 0 if only missing requests suggest an outage.
            None if requests failed, but were not counted.
    """

    since: float
    start: float
    begun: float
    end: float
    shortest: float
    silent: float = 0.0
    bad: int | None = 0

    @property
    def measured(self) -> float:
        """Seconds from the first request without a good answer to the end."""
        return self.end - self.start

    @property
    def longest(self) -> float:
        """Seconds that the outage lasted at most."""
        return self.end - self.since

    @property
    def has_failed_requests(self) -> bool:
        """Whether an outage was seen. If not, it is only possible, since requests were missing."""
        return self.bad != 0


@dataclass(frozen=True)
class Recovery:
    """How long the requests of a probe kept failing after a fault or its undo (recoveries.py).

    Args:
        after: the event that the seconds count from. In a run without faults, it is the first
            failed request ('failure').
        fault: the number of the fault, from 1 in the order of injection; 0 if there is none.
        start: when that event began. The requests from `start` to `end` are considered.
        samples: the number of those requests, of which `failed` failed.
        stray: the number of isolated timeouts that are not counted as part of the recovery.
        first: seconds until the first failed request.
        seconds: until requests stopped failing; None if they had not stopped by `end`.
        at_least: the lower bound of `seconds`.
        at_most: the upper bound; None if too few successful requests followed to give one.
        good_in_a_row: the longest series of successful requests.
        is_cut_short: whether the requests may have recovered at `end`, although `seconds` is None.
    """

    after: Literal["fault", "undo", "failure"]
    fault: int
    start: float
    end: float
    samples: int
    failed: int
    stray: int
    first: float
    seconds: float | None
    at_least: float
    at_most: float | None
    good_in_a_row: int = 0
    is_cut_short: bool = False

    @property
    def lasted(self) -> float:
        """The seconds until the recovery, or until the end if there was none."""
        return self.end - self.start if self.seconds is None else self.seconds


@dataclass(frozen=True)
class ProbeFigures:
    """Figures that follow from the samples of a probe.

    Args:
        lane: the name of the probe.
        windows: the times in which nothing succeeded. `downtime` is their sum.
        latency: {'before' | 'during' | 'after' a fault: {'p50', 'p95', 'p99', 'max'}}, of
            successful samples.
        stalled: the longest time in which the sampler sent no request although one was due.
        overhead: share of one core that the sampler used, 0 to 1.
        refused: the times in which connections were refused, without a response in between.
        until: when sampling ended; None if that was not recorded.
        first_bad: when the first failed request was sent, and why it failed.
        recoveries: one after each fault and each undo, in order.
    """

    lane: str
    samples: int
    failed: int
    unknown: int
    downtime: float
    longest: float
    windows: tuple[Window, ...]
    latency: Mapping[str, Mapping[str, float]] = field(default_factory=dict)
    stalled: float = 0.0
    overhead: float = 0.0
    refused: tuple[Window, ...] = ()
    gaps: tuple[Gap, ...] = ()
    until: float | None = None
    interval: float = 0.0
    first_bad: str = ""
    recoveries: tuple[Recovery, ...] = ()

    @property
    def bad(self) -> int:
        """The number of requests without a good response."""
        return self.failed + self.unknown

    @property
    def has_failed_requests(self) -> bool:
        """Whether any request got no good response."""
        return self.bad > 0

    @property
    def at_most(self) -> float:
        """The longest gap that the samples allow, in seconds."""
        return max([self.longest, *(gap.longest for gap in self.gaps)])

    def is_unfinished(self, end: float) -> bool:
        """Return whether an outage with this end still went on when sampling ended."""
        return end == self.until


def find_longest_window(windows: Iterable[Window]) -> Window:
    """Return the longest of some windows; (0, 0) if there are none."""
    return max(windows, key=lambda window: window[1] - window[0], default=(0, 0))


@dataclass(frozen=True)
class Cell:
    """What the clients of one Service saw during one event of a rehearsal. Times are seconds.

    Args:
        service: NAMESPACE/NAME; or the name of a pass/fail check, which has no figures.
        state: 'known' means accepted by the baseline, an earlier result whose failures the user
            accepts. 'suffers' means that the loss of a dependency caused failures, but no limit was
            missed. 'no limit' means that requests failed, and no limit applied. 'not hit' means
            that the event affected none of the Service's pods.
        downtime: the longest outage. `at_least` and `at_most` are its bounds.
        p99: the latency of successful requests; None if there were none.
        missed: the kinds of limits that were certainly missed, even if the baseline accepts that.
        rules: the rules of the command `checkup` whose findings may explain the result.
        notes: those findings with their fixes, and other remarks.
        request: a description of the request that the row sends.
        allowed: a description of the cell's limits.
        crash_share: the percentage of requests that failed in the `crash_seconds` until a crashed
            node was marked NotReady.
        kept_requests: how many `requests` used kept-alive connections. `kept_failed` of them
            failed.
        kind: what the row measures (`RowKind` of a rehearsal), or 'check'.
        limits: by kind (cell_sentences.py), as they were before a baseline relaxed them.
        failures: by kind (failures.py), how often requests and containers failed. Empty if none
            failed, or the kinds were not recorded.
        problem: the kind of reason why a check failed.
        causes: the `notes` that may explain the failures.
        warnings: the `notes` about containers that failed without failing the cell.
        doubt: why the cell is undecided.
        recovery: the longest time from a fault until requests stopped failing; None if it was not
            measured.
        first_failure: the time from that fault to the first failed request.
        has_recovered: False if requests were still failing after `recovery` seconds.
        harms: each object that made a check fail, with what happened to it.
    """

    service: str
    event: str
    state: CellState
    requests: int = 0
    failed: int = 0
    downtime: float = 0.0
    at_least: float = 0.0
    at_most: float = 0.0
    p99: float | None = None
    missed: tuple[str, ...] = ()
    rules: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    request: str = ""
    allowed: str = ""
    crash_share: float = 0.0
    crash_seconds: float = 0.0
    kept_requests: int = 0
    kept_failed: int = 0
    kind: str = "request"
    limits: Mapping[str, float] = field(default_factory=dict)
    failures: Mapping[str, int] = field(default_factory=dict)
    problem: str = ""
    causes: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    doubt: str = ""
    recovery: float | None = None
    first_failure: float = 0.0
    has_recovered: bool = True
    harms: tuple[str, ...] = ()


@dataclass(frozen=True)
class AddressHolder:
    """A period in which a node held the virtual IP address of the API endpoint."""

    node: str
    start: float
    end: float


@dataclass(frozen=True)
class Failover:
    """How the clients of the API endpoint recovered from a fault, or from its undo.

    Args:
        when: the name of this period of the run. Requirements refer to it by `rule["when"]`.
        recoveries: seconds, for each of `failovers.PROBES`; None if that probe did not recover.
        causes: the endpoint's settings that explain a missed limit.
        is_return: whether this is the recovery from the undo.
        at_least: with `at_most`, the bounds of `recoveries`.
    """

    title: str
    when: str
    recoveries: tuple[float | None, ...]
    causes: tuple[str, ...] = ()
    is_return: bool = False
    at_least: tuple[float, ...] = ()
    at_most: tuple[float | None, ...] = ()


@dataclass(frozen=True)
class DrillFigure:
    """A figure that a drill has measured itself during a fault.

    Less is better; a count has no unit.
    """

    fault: str
    name: str
    value: float
    unit: str = ""


@dataclass(frozen=True)
class CutRecord:
    """What `--interrupt` adds to the run of a runbook.

    Args:
        after: the task after which the runbook was killed, in words; '' if it ran whole.
        skipped: the tasks that the second run skipped on `node`, which is that of the cut.
        possible: after the whole run of `--interrupt each`, the value of that flag for each cut.
    """

    after: str = ""
    node: str = ""
    skipped: tuple[str, ...] = ()
    possible: tuple[str, ...] = ()

    def __bool__(self) -> bool:
        return bool(self.after or self.possible)


@dataclass(frozen=True)
class SearchRecord:
    """What `explore` adds to the run that shows the result of its whole search.

    Args:
        sentence: why the search has its verdict.
        possible: how many steps it could have played.
        found: the shortest sequence of steps that has failed again, in words.
        advice: where its drill is.
        lost: what never came back. Without it, `sentence` has the run's own reason for a failure.
    """

    sentence: str = ""
    seed: int = 0
    possible: int = 0
    played: int = 0
    without_verdict: int = 0
    found: tuple[str, ...] = ()
    advice: str = ""
    lost: str = ""

    def __bool__(self) -> bool:
        return bool(self.sentence)


@dataclass(frozen=True)
class DrillRecord:
    """What a drill's own code has recorded, apart from requirements, facts and notes.

    Args:
        summary: what the drill has found out, as a sentence for the verdict of a pass.
        readings: the figures that the drill has measured itself.
        placement: by watched Service and node, the number of ready pods before the first fault.
        tasks: the tasks of the user's runbook.
        is_users: whether the user has written the drill.
    """

    summary: str = ""
    readings: tuple[DrillFigure, ...] = ()
    placement: Mapping[str, Mapping[str, int]] = field(default_factory=dict)
    tasks: tuple[Phase, ...] = ()
    omissions: tuple[Doubt, ...] = ()
    expectations: tuple[Expectation, ...] = ()
    is_users: bool = False
    cuts: CutRecord = field(default_factory=CutRecord)
    search: SearchRecord = field(default_factory=SearchRecord)


@dataclass(frozen=True)
class EndpointRecord:
    """What `Lab.endpoint` has recorded of the API endpoint.

    Args:
        name: the load balancer setup that `--endpoint` named; '' for kubedrill's default.
        holders: which node held the virtual IP address, and when.
    """

    name: str = ""
    holders: tuple[AddressHolder, ...] = ()
    failovers: tuple[Failover, ...] = ()


@dataclass(frozen=True)
class TableRecord:
    """What a rehearsal adds to a run.

    Args:
        cells: the table; `with_fixes` is that of the same events after the fixes.
        by_cells: whether the cells explain the verdict. A drill or a broken probe may decide
            instead.
        left_out: by name, why a default event could not be played. Such an event has no cells.
        later_controllers: by drill, the requirements on controllers of the further runs.
        blocked: the targets that the firewall has blocked, if that may be why there is no verdict.
    """

    cells: tuple[Cell, ...] = ()
    with_fixes: tuple[Cell, ...] = ()
    by_cells: bool = False
    left_out: Mapping[str, str] = field(default_factory=dict)
    later_controllers: Mapping[str, tuple[Requirement, ...]] = field(default_factory=dict)
    blocked: tuple[str, ...] = ()

    @property
    def all_cells(self) -> tuple[Cell, ...]:
        """The cells of both tables."""
        return (*self.cells, *self.with_fixes)


@dataclass(frozen=True)
class RunSoftware:
    """The software of a run, apart from the version of Kubernetes.

    Args:
        version: of kubedrill, with its commit if that is known.
        parts: the software components of the nodes. Empty if they are unknown.
        plugin: the user's network plugin with its version; '' for kubedrill's flannel, which is
            among the `parts`.
    """

    version: str = ""
    parts: Parts = ()
    plugin: str = ""


@dataclass(frozen=True)
class RunInvocation:
    """How a run was started.

    Args:
        command: the command that repeats the run, with possible secrets masked.
        cluster_flags: the flags with which a command names the cluster.
        previous: the name of the sibling directory with the last run of the same `command`.
        is_cluster_temporary: whether the cluster is removed after the drills.
        is_cut_short: whether a signal ended the drill before it could judge anything.
    """

    command: str = ""
    cluster_flags: tuple[str, ...] = ()
    previous: str = ""
    is_cluster_temporary: bool = False
    is_cut_short: bool = False


@dataclass(frozen=True)
class Run:
    """A whole run, except for its samples, which have one file for each probe.

    Args:
        bare_reason: why the run has its verdict, without the notes.
        cluster: the cluster's configuration.
        lanes: the probes that were sampled.
        ended: why the drill stopped early; empty if it ran to its end.
        lacks_precondition: whether `ended` is a precondition of the drill that does not hold.
        targets: for each node that a fault targeted, why it was chosen.
        facts: named values that the drill has recorded for the report.
        cause: kind of reason for an inconclusive verdict: 'busy' if only full cores or late samples
            prevent a verdict, otherwise 'other'. Empty for runs that passed or failed.
        doubt: the kind of the doubt that has kept the run from a verdict; '' if none has.
        overload: what overloaded the host, if `cause` is 'busy' and that is known.
        lanes_in_reason: probes whose missed or undecided requirements the reason names.
        by_requirements: whether requirements alone explain a verdict other than passed.
        remarks: the notes, apart from that on failed requests.
        failed_requests: the note on failed requests that the reason does not name; '' if none.
        background: the notes that only explain. The terminal prints them with `--verbose`.
    """

    drill: str
    title: str
    verdict: Verdict
    bare_reason: str
    started: str
    duration: float
    cluster: Mapping[str, Any]
    kubernetes: str
    machine: str
    phases: tuple[Phase, ...] = ()
    steps: tuple[Step, ...] = ()
    faults: tuple[FaultSpan, ...] = ()
    events: tuple[ClusterEvent, ...] = ()
    lanes: tuple[ProbeInfo, ...] = ()
    figures: tuple[ProbeFigures, ...] = ()
    requirements: tuple[Requirement, ...] = ()
    ended: str = ""
    lacks_precondition: bool = False
    targets: Mapping[str, str] = field(default_factory=dict)
    facts: Mapping[str, str] = field(default_factory=dict)
    cause: Cause = ""
    doubt: str = ""
    overload: Overload = ""
    lanes_in_reason: tuple[str, ...] = ()
    by_requirements: bool = False
    remarks: tuple[str, ...] = ()
    failed_requests: str = ""
    background: tuple[str, ...] = ()
    recorded: DrillRecord = field(default_factory=DrillRecord)
    endpoint: EndpointRecord = field(default_factory=EndpointRecord)
    table: TableRecord = field(default_factory=TableRecord)
    software: RunSoftware = field(default_factory=RunSoftware)
    invocation: RunInvocation = field(default_factory=RunInvocation)

    @property
    def notes(self) -> tuple[str, ...]:
        """What the verdict alone would hide."""
        return (*self.remarks, self.failed_requests) if self.failed_requests else self.remarks

    @property
    def reason(self) -> str:
        """Why the run has its verdict, followed by the notes."""
        return "; ".join([self.bare_reason, *self.notes])

    @property
    def has_cells(self) -> bool:
        """Whether the run has the table of a rehearsal."""
        return bool(self.table.cells)

    @property
    def has_stopped_early(self) -> bool:
        """Whether the drill did not run to its end."""
        return bool(self.ended)
