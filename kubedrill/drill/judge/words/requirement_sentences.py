"""Describe the result of one requirement in a sentence, for the terminal and the report.

A requirement's stored text says what was wanted; the sentences here say what happened, such as
'default/web was down for 4.5 s (allowed: 0 s)'. Start reading at `describe_requirement`.
"""

import math
import re
from collections.abc import Mapping, Sequence
from typing import Any

from kubedrill.drill.judge import outages, quorum, recoveries
from kubedrill.drill.judge.findings import controllers, flaws, lost_agents
from kubedrill.drill.judge.findings.lost_settings import SETTINGS_KIND
from kubedrill.drill.judge.findings.omissions import OMISSION_KIND
from kubedrill.drill.judge.limits import DOWNTIME, FAILURES, LATENCY, RECOVERY_TIME
from kubedrill.drill.judge.requirements import EXPECTATION, REQUEST_KINDS
from kubedrill.drill.judge.words import phrases
from kubedrill.drill.judge.words.phrases import LimitFinding, format_seconds
from kubedrill.drill.results import probe_names
from kubedrill.drill.results.run import (
    USER_PROBE_PREFIX,
    FaultSpan,
    Gap,
    ProbeFigures,
    Recovery,
    Requirement,
    Run,
    find_longest_window,
)
from kubedrill.system.terminal.console import several

# Probes whose display names take a plural verb: 'API reads were down'.
_PLURAL_PROBES = (
    "api-read",
    "api-read-kept",
    "api-write",
    "watch",
    "pod-api",
    "pod-watch",
    "pod-watch-plain",
)
# Failures count as *lasting* if they went on for longer than the longest outage times this factor,
# plus this margin in seconds.
_LASTING_FACTOR = 2
_LASTING_MARGIN = 3
# Fewer failed requests than this never count as lasting, however far apart they are.
_LASTING_MIN_FAILURES = 5
# A recovery gets the suffix 'or more' if its upper bound exceeds it by more than this.
_IMPRECISE_SECONDS = 2
_AFTER_UNDO = "after undo"
_NODE_KEY = re.compile(r"(control-plane|worker|etcd)-\d+|load-balancer")


def name_target(run: Run, probe: str) -> str:
    """Return what a probe calls, as its user names it: 'default/web', 'API reads'."""
    info = next((info for info in run.lanes if info.name == probe), None)
    if probe in probe_names.DISPLAY_NAMES or not info:
        return probe_names.DISPLAY_NAMES.get(probe, probe)
    # Port and path are shown only if they tell two probes of one Service apart.
    if info.service and [other.service for other in run.lanes].count(info.service) == 1:
        return info.service
    return info.target or info.title


def name_node(run: Run, node: str) -> str:
    """Return the name of a node without that of its cluster."""
    key = node.removeprefix(f"{run.cluster['name']}-") if "name" in run.cluster else node
    return key if _NODE_KEY.fullmatch(key) else node


def list_fault_targets(run: Run, fault: FaultSpan) -> list[str]:
    """Return the short names of a fault's nodes, or else the name of the one thing that it hit."""
    return [name_node(run, name) for name in fault.nodes or [fault.target]]


def name_fault_target(run: Run, fault: FaultSpan) -> str:
    return ", ".join(list_fault_targets(run, fault))


def is_user_probe(run: Run, probe: str) -> bool:
    """Return whether a probe calls a user's Service, not a test Service in namespace `drill`."""
    return probe.startswith(USER_PROBE_PREFIX) and not name_target(run, probe).startswith("drill/")


def read_limit(item: Requirement) -> tuple[str, float]:
    """Return the kind and the value of a requirement of REQUEST_KINDS."""
    kind = DOWNTIME if item.kind in ("gap", "no-failure") else item.kind
    return kind, item.rule.get("at_most", 0)


def describe_demand(run: Run, item: Requirement) -> str:
    """Return what must be true. Unlike the stored text, it names a probe as its user does."""
    if item.kind not in REQUEST_KINDS or not item.is_on_probe:
        return item.text
    limit = phrases.describe_limit(*read_limit(item), item.rule.get("when", ""))
    return f"{name_target(run, item.rule['lane'])}: {limit}"


def read_finding(run: Run, item: Requirement) -> LimitFinding | None:
    """Return what a limit on requests has found; None for other kinds, or without values."""
    kind, at_most = read_limit(item)
    figures = find_figures(run, item)
    if kind == DOWNTIME and figures:
        seconds = find_outage_seconds(run, item)
        longest = [gap for gap in list_outages(run, item) if gap.measured == seconds]
        is_unfinished = any(figures.is_unfinished(gap.end) for gap in longest)
        return LimitFinding(DOWNTIME, seconds, at_most, is_unfinished=is_unfinished)
    if kind == DOWNTIME or item.kind not in REQUEST_KINDS or "measured" not in item.found:
        return None
    return LimitFinding.of(kind, at_most, item.found, is_met=item.ok)


def find_longest_outage(figures: ProbeFigures) -> LimitFinding:
    """Return the longest outage of a probe in the whole run."""
    start, end = find_longest_window(figures.windows)
    is_unfinished = end > start and figures.is_unfinished(end)
    return LimitFinding(DOWNTIME, end - start, failed=figures.bad, is_unfinished=is_unfinished)


def describe_result(run: Run, item: Requirement) -> tuple[str, str]:
    """Return what was measured and allowed, and an optional suffix that counts the failures."""
    finding = read_finding(run, item)
    if not finding:
        return _describe_other_kind(item), ""
    kind, at_most = read_limit(item)
    sentence = _describe_finding(run, item.rule.get("lane", ""), finding, describe_period(item))
    allowed = f" (allowed: {phrases.describe_allowed(kind, at_most, beside=kind)})"
    figures = find_figures(run, item)
    if kind == DOWNTIME and figures:
        if finding.value:
            fault_recoveries = list_fault_recoveries(figures, item.rule.get("between"))
            sentence += allowed + describe_lasting(fault_recoveries, finding.value)
        return sentence, _count_failed_in_outages(run, item, figures)
    if kind in (FAILURES, LATENCY):
        return f"{sentence}{allowed}", ""
    count_suffix = f"; {phrases.describe_failed(finding.failed, finding.sent)} then"
    if kind == RECOVERY_TIME and finding.is_unfinished and finding.value:
        sentence += f", {_describe_open_end(run, item)}"
    elif kind == RECOVERY_TIME and not (finding.is_unfinished or finding.value):
        allowed = ", apart from one lone timeout" if finding.failed else ""
    return f"{sentence}{allowed}", count_suffix


def describe_requirement(run: Run, item: Requirement) -> str:
    """Return what was measured and what was allowed. If that is undecided, also say why."""
    figures = find_figures(run, item)
    measured, count_suffix = describe_result(run, item)
    doubt = item.excuse if item.state == "undecided" else ""
    explanation = item.found.get("explanation")
    if explanation:
        return f"{measured}{count_suffix}; {explanation}"
    if not doubt:
        return f"{measured}{count_suffix}"
    if figures and _begins_after_sampling(item, figures):
        return f"no request was sent to {name_target(run, figures.lane)}{describe_period(item)}"
    return f"{measured}, but {doubt}"


def _begins_after_sampling(item: Requirement, figures: ProbeFigures) -> bool:
    """Return whether a requirement's period began only after its probe had stopped."""
    between = item.rule.get("between")
    if not between or figures.until is None:
        return False
    start, _end = between
    return bool(start >= figures.until)


def find_figures(run: Run, item: Requirement) -> ProbeFigures | None:
    """Return the figures of the probe that a requirement is about, if any."""
    return next((figures for figures in run.figures if figures.lane == item.rule.get("lane")), None)


def list_outages(run: Run, item: Requirement) -> list[Gap]:
    """Return the outages in the part of a run for which a requirement holds."""
    figures = find_figures(run, item)
    if not figures:
        return []
    gaps = outages.select_gaps(figures.gaps, item.rule.get("between"))
    return [gap for gap in gaps if gap.has_failed_requests]


def find_outage_seconds(run: Run, item: Requirement) -> float:
    """Return the seconds of the longest of `list_outages`."""
    return max((gap.measured for gap in list_outages(run, item)), default=0.0)


def describe_period(item: Requirement) -> str:
    """Return the part of the run for which a requirement holds, after a space; '' for all of it."""
    name = item.rule.get("when")
    return f' in the period "{name}"' if name else ""


def _describe_finding(run: Run, probe: str, finding: LimitFinding, period: str = "") -> str:
    return finding.describe(name_target(run, probe), period, is_plural=probe in _PLURAL_PROBES)


def _count_failed_in_outages(run: Run, item: Requirement, figures: ProbeFigures) -> str:
    failed = outages.count_failed_in_gaps(list_outages(run, item))
    if failed is None or not item.rule.get("between"):
        return f"; {_describe_failed(figures)}"
    return f"; {phrases.describe_failed(failed, None)}" if failed else ""


def _describe_open_end(run: Run, item: Requirement) -> str:
    """Say what became of requests that still failed at the end of a limit's period."""
    figures = find_figures(run, item)
    between = item.rule.get("between")
    if figures and between and describe_recovery(figures, between) == _AFTER_UNDO:
        return "until the fault was undone"
    return "and did not recover"


def list_fault_recoveries(figures: ProbeFigures, between: Sequence[float] | None) -> list[Recovery]:
    """Return the recoveries of a probe from the faults in a part of the run; None is all of it."""
    start, end = between or (-math.inf, math.inf)
    return [
        recovery
        for recovery in figures.recoveries
        if recovery.after != "undo" and start <= recovery.start < end
    ]


def describe_recovery(figures: ProbeFigures, between: Sequence[float] | None = None) -> str:
    """Return the longest recovery of a probe in few words; '' if none was measured."""
    from_faults = list_fault_recoveries(figures, between)
    worst = recoveries.find_longest(from_faults)
    if worst is None:
        return "" if figures.has_failed_requests else "0 s"
    if worst.seconds is None:
        return _describe_unrecovered(figures, worst)
    words = format_seconds(worst.seconds) if worst.seconds else "0 s"
    undo = recoveries.find_longest(item for item in figures.recoveries if item.after == "undo")
    # If the faults themselves caused no failures but an undo did, report the undo.
    if not worst.seconds and not between and undo and undo.seconds != 0:
        length = _describe_missing(undo) if undo.seconds is None else format_seconds(undo.seconds)
        words = f"undo: {length}"
    upper_bound = max(recoveries.as_measurement(item).at_most for item in from_faults)
    if upper_bound > worst.seconds + _IMPRECISE_SECONDS:
        words += " or more"
    lone_timeouts = sum(item.stray for item in from_faults)
    return f"{words} + {several(lone_timeouts, 'lone timeout')}" if lone_timeouts else words


def _describe_unrecovered(figures: ProbeFigures, unfinished: Recovery) -> str:
    """Say what became of requests that still failed at the end of a fault."""
    later = [item for item in figures.recoveries if item.start >= unfinished.end and item.samples]
    if not later:
        return _describe_missing(unfinished)
    following = later[0]
    # A few failures just before the end do not take a recovery back.
    is_back = (
        following.seconds is not None or following.good_in_a_row >= recoveries.SUCCESSES_NEEDED
    )
    return _AFTER_UNDO if is_back else _describe_missing(following)


def _describe_missing(recovery: Recovery) -> str:
    """Return 'never' if requests still failed at the end, and else 'not seen'."""
    return "not seen" if recovery.is_cut_short else "never"


def is_lasting(failed: int, failing: float, longest_outage: float) -> bool:
    """Return whether requests kept failing for much longer than their longest outage.

    Args:
        failed: the number of failed requests.
        failing: seconds from the first failure until the failures stopped.
    """
    return (
        failed >= _LASTING_MIN_FAILURES
        and failing > _LASTING_FACTOR * longest_outage + _LASTING_MARGIN
    )


def describe_lasting(candidates: Sequence[Recovery], longest_outage: float) -> str:
    """Return a clause on failures that went on for much longer than the longest outage, or ''."""
    lasting = [
        item
        for item in candidates
        if is_lasting(item.failed - item.stray, item.lasted - item.first, longest_outage)
    ]
    worst = recoveries.find_longest(lasting)
    if worst is None:
        return ""
    since = "the fault" if worst.fault else "the first one"
    failing = phrases.describe_failing(worst.lasted, since, has_recovered=worst.seconds is not None)
    return f", but requests {failing}"


def describe_unlimited_probe(run: Run, figures: ProbeFigures) -> str:
    """Return what the clients of a probe saw in the whole run."""
    remark = " (no limit was set)" if figures.has_failed_requests else ""
    return f"{describe_longest(run, figures, remark)}; {_describe_failed(figures)}"


def describe_longest(run: Run, figures: ProbeFigures, remark: str = "") -> str:
    """Describe the longest outage of a probe, and failures that outlasted it."""
    outage = _describe_finding(run, figures.lane, find_longest_outage(figures))
    lasting = describe_lasting(list_fault_recoveries(figures, None), figures.longest)
    return f"{outage}{remark}{lasting}"


def _describe_failed(figures: ProbeFigures) -> str:
    return phrases.describe_failed(figures.bad, figures.samples)


def _describe_other_kind(item: Requirement) -> str:
    """Describe any other kind of requirement. The fallback is 'expected: ...; saw: ...'."""
    if item.kind in (OMISSION_KIND, quorum.LOSS_KIND, EXPECTATION):
        return item.measured
    obstacle = flaws.describe_obstacle(item)
    if obstacle:
        return obstacle
    controller_observations = controllers.read_observations([item])
    if controller_observations:
        return controller_observations[0].describe()
    values = item.found
    sentence = _describe_values(item, values) if values else ""
    if sentence or item.ok:
        return sentence or item.text
    return f"expected: {item.text}; saw: {' '.join(item.measured.split())}"


def _describe_values(item: Requirement, values: Mapping[str, Any]) -> str:
    if item.kind == "within":
        duration = format_seconds(values["measured"], values["limit"])
        return f'it took {duration} until "{values["what"]}" (allowed: {values["limit"]:g} s)'
    if item.kind == "writes" and values["lost"]:
        return (
            f"etcd lost {values['lost']:.0f} of {values['acknowledged']:.0f} acknowledged writes "
            "(allowed: 0)"
        )
    if item.kind == SETTINGS_KIND and values["lost"]:
        settings = values["lost"]
        return f"the upgrade lost {several(len(settings), 'setting')}: {'; '.join(settings)}"
    if item.kind == flaws.FLAWS_KIND:
        return "; ".join(values["problems"])
    if item.kind == lost_agents.AGENTS_KIND and values["lost"]:
        return lost_agents.describe(values)
    if item.kind == "together" and item.proven:
        probes = " and ".join(values["lanes"])
        together = f"{probes} were down together for {values['measured']:.2f} s"
        return f"{together} (allowed: one at a time)"
    return ""
