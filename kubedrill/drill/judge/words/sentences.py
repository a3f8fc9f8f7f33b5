"""State the verdict of a run in one sentence: who was affected, how long, and what was allowed.

All lines are derived from the stored report.
"""

from collections.abc import Collection
from functools import partial
from itertools import chain
from typing import NamedTuple

from kubedrill.cluster.firewall import blocked_targets
from kubedrill.drill.judge import quorum
from kubedrill.drill.judge.findings import controllers, failovers, flaws, lost_agents, omissions
from kubedrill.drill.judge.limits import RECOVERY, RECOVERY_TIME
from kubedrill.drill.judge.requirements import EXPECTATION
from kubedrill.drill.judge.words import cell_sentences, notes
from kubedrill.drill.judge.words import requirement_sentences as words
from kubedrill.drill.judge.words.requirement_sentences import describe_requirement, name_target
from kubedrill.drill.results.run import Failover, ProbeFigures, Requirement, Run

# The built-in probes that behave like real clients. The others call one fixed server or node, even
# if it is dead.
_CLIENT_PROBES = ("pod-service", "address", "pod-dns", "api-write", "api-read", "pod-api")


class _Line(NamedTuple):
    """A line of the verdict, with the requirement or the failover that it is about."""

    text: str
    about: Requirement | Failover | None = None
    label: str = ""

    def __str__(self) -> str:
        return f"{self.label}: {self.text}" if self.label else self.text


def headline(run: Run) -> str:
    """Return the verdict and its sentence: 'FAILED: default/web was down for 4.5 s ...'."""
    return f"{name_verdict(run)}: {describe_verdict(run)}"


def name_verdict(run: Run) -> str:
    """Return the word of the verdict. A measurement without a limit has passed nothing."""
    has_limit = any(item.is_on_probe for item in run.requirements)
    if run.drill == notes.MEASURE_DRILL and run.verdict == "passed" and not has_limit:
        return "MEASURED"
    return run.verdict.upper()


def describe_verdict(run: Run) -> str:
    """Return why a drill or a rehearsal has its verdict, in one line without the verdict's name."""
    return _list_lines(run)[0].text + _describe_substitutes(run)


def _describe_substitutes(run: Run) -> str:
    """Return a remark on a cut, another version or network plugin, and accepted omissions."""
    imported = run.cluster.get("imported") or {}
    substitutes = []
    if run.recorded.cuts.after:
        substitutes.append(f"killed after {run.recorded.cuts.after}, and run again")
    wanted = imported.get("kubernetes")
    version = run.kubernetes.removeprefix("v")
    if wanted and version and not f"{version}.".startswith(f"{wanted}."):
        substitutes.append(f"on Kubernetes {version}, since your {wanted} cannot run here")
    plugin = imported.get("missingPlugin")
    if plugin:
        substitutes.append(f"with flannel instead of your {plugin}")
    accepted_names = omissions.list_accepted(run.requirements)
    if accepted_names:
        substitutes.append(f"accepted: {', '.join(accepted_names)}")
    return f" ({'; '.join(substitutes)})" if substitutes else ""


def list_details(run: Run, shown: Collection[Requirement | Failover] = ()) -> list[str]:
    """Return the lines below the verdict: other missed requirements, evidence and advice.

    Args:
        shown: the requirements, and the failovers' causes, that the reader sees elsewhere.
    """
    return [str(line) for line in _list_lines(run)[1:] if line.about not in shown]


def list_unmet(run: Run) -> list[Requirement]:
    """Return the requirements that are missed or undecided. The one that decides comes first."""
    return sorted((item for item in run.requirements if not item.ok), key=partial(_rank, run))


def _list_lines(run: Run) -> list[_Line]:
    """Return the verdict's sentence, followed by the lines of detail.

    If a run failed for a reason other than a limit on requests, the sentence begins with the worst
    outage, so that the reader still learns the impact on clients.
    """
    first, *others = _list_reasons(run)
    search = run.recorded.search
    if search:
        steps = [_Line(step, label=f"step {number}") for number, step in enumerate(search.found, 1)]
        is_covered = run.verdict == "passed" or (run.verdict == "failed" and not search.lost)
        return [_Line(search.sentence), *steps, *([] if is_covered else [first]), *others]
    if run.table.blocked:
        return [_Line(blocked_targets.describe_names(run.table.blocked)), first, *others]
    if run.verdict != "failed" or run.has_cells or any(item.proven for item in list_unmet(run)):
        return [first, *others]
    # If the network plugin's agents lost the API, that is the root cause, so it goes first.
    missed_by_agents = lost_agents.find_missed(run)
    if missed_by_agents and first.about is not missed_by_agents:
        further = [line for line in others if line.about is not missed_by_agents]
        others = [first._replace(label="also"), *further]
        first = _tell(run, missed_by_agents)
    has_given_up = run.has_stopped_early and any(step.kind == "fail" for step in run.steps)
    is_stop_the_reason = not run.by_requirements or _is_expectation_first(run)
    if missed_by_agents or (has_given_up and is_stop_the_reason):
        first = _Line("; ".join(filter(None, [describe_worst_outage(run), first.text])))
    return [first, *others]


def _tell(run: Run, item: Requirement, label: str = "") -> _Line:
    return _Line(describe_requirement(run, item), item, label)


def _is_expectation_first(run: Run) -> bool:
    return any(item.kind == EXPECTATION for item in list_unmet(run)[:1])


def _list_reasons(run: Run) -> list[_Line]:
    """Return the reasons for the verdict, the most important first."""
    controller_requirements = chain.from_iterable(controllers.group_by_drill(run).values())
    controller_sentence = (
        controllers.describe_pass(controller_requirements) if run.verdict == "passed" else ""
    )
    # If a rehearsal sent no requests and only watched pods, its cells add nothing.
    if controller_sentence and all(cell.kind == "pods" for cell in run.table.cells):
        return [_Line(controller_sentence)]
    if controller_sentence or run.table.by_cells:
        clauses = [cell_sentences.describe_verdict(run), controller_sentence]
        return [_Line("; ".join(filter(None, clauses)))]
    if run.verdict == "passed":
        return [_Line(_describe_pass(run))]
    if not (run.by_requirements or run.has_stopped_early):
        controller_lines = _describe_later_controllers(run)
        if controller_lines:
            return controller_lines
    missed = list_unmet(run)
    if missed and run.by_requirements:
        return _describe_missed(run, missed)
    return _describe_stored_reason(run, missed)


def _describe_stored_reason(run: Run, missed: list[Requirement]) -> list[_Line]:
    """Return the lines of the run's own reason, and a line for each other unmet requirement."""
    reason = run.bare_reason
    items = [item for item in missed if not _is_the_ending(run, item)]
    if has_unmet_precondition(run):
        lines = [_Line(f"this precondition does not hold: {reason}")]
    else:
        lines = list(map(_Line, reason.splitlines() or ["no reason was recorded"]))
    earlier = next((item for item in items if _is_obstacle(run, item)), None)
    if earlier:
        items.remove(earlier)
        lines = [_tell(run, earlier), lines[0]._replace(label="also"), *lines[1:]]
    return [*lines, *(_tell(run, item, "also") for item in items)]


def _is_the_ending(run: Run, item: Requirement) -> bool:
    """Return whether a requirement stands for the error with which a drill has broken off."""
    is_excused_wait = item.kind == EXPECTATION and bool(item.excuse) and item.undecided == run.cause
    return run.has_stopped_early and (is_excused_wait or bool(item.found.get(flaws.ENDS_DRILL)))


def has_unmet_precondition(run: Run) -> bool:
    return run.verdict == "inconclusive" and run.lacks_precondition


def _is_obstacle(run: Run, item: Requirement) -> bool:
    """Return whether the drill itself met an obstacle, such as a failed task, before its end."""
    if run.verdict != "inconclusive" or run.has_cells:
        return False
    return item.undecided == "other" and not item.is_on_probe


def _describe_later_controllers(run: Run) -> list[_Line]:
    """Return the lines for a rehearsal whose verdict came from a follow-up drill on controllers."""
    state = "not met" if run.verdict == "failed" else "undecided"
    lines = []
    for drill, items in run.table.later_controllers.items():
        lines += [
            _Line(f"in {drill}, {describe_requirement(run, item)}")
            for item in items
            if item.state == state
        ]
    return lines[:1] + [line._replace(label="also") for line in lines[1:]]


def _describe_missed(run: Run, missed: list[Requirement]) -> list[_Line]:
    """Return a line for each unmet requirement.

    All requirements on the same failover of the API endpoint share one line, followed by its
    causes.
    """
    lines: list[_Line] = []
    described_failovers = []
    for item in missed:
        failover = failovers.find_limited_failover(run, item)
        if failover in described_failovers:
            continue
        sentence, *evidence = describe_requirement(run, item).splitlines() or [""]
        lines += [_Line(sentence, item, "also" if lines else ""), *map(_Line, evidence)]
        if failover:
            described_failovers.append(failover)
            lines += [_Line(cause, failover, "cause") for cause in failover.causes]
    return lines


def _rank(run: Run, item: Requirement) -> tuple[bool, ...]:
    """Return a sort key that prefers what decides the verdict, proofs, causes, user Services.

    Otherwise the order stays that in which the drill saw things go wrong. A lost quorum is judged
    at the end, but precedes all that is found afterwards.
    """
    is_built_in_probe = not words.is_user_probe(run, item.rule.get("lane", ""))
    if run.verdict == "failed":
        is_cause = run.has_stopped_early and not item.is_on_probe and not item.proven
        is_later = item.kind != quorum.LOSS_KIND
        return item.state != "not met", is_later, not item.proven, not is_cause, is_built_in_probe
    is_obstacle = _is_obstacle(run, item)
    return item.state != "undecided", not is_obstacle, is_built_in_probe


def _describe_pass(run: Run) -> str:
    """Return the sentence of a passed drill.

    It gives the result for the user's Services and the drill's own summary. Without either, it
    gives the longest outage that had a limit.
    """
    limits = [item for item in run.requirements if item.is_on_probe]
    user_sentences = _describe_user_services(run, limits)
    if run.recorded.summary or user_sentences:
        return "; ".join(filter(None, [*user_sentences, run.recorded.summary]))
    if not limits:
        return _describe_all_met(run)
    worst = _find_worst(run, limits)
    if not words.find_outage_seconds(run, worst) and len(run.requirements) > 1:
        sentence = _describe_all_met(run)
        if worst.kind == "no-failure":
            sentence += f", and {name_target(run, worst.rule['lane'])} lost no request"
        return sentence
    if any(item.kind == "writes" and "restored" not in item.rule for item in run.requirements):
        outage_clause, _failure_count = words.describe_result(run, worst)
        return f"{outage_clause}, and no acknowledged write was lost"
    return describe_requirement(run, worst)


def _describe_user_services(run: Run, limits: list[Requirement]) -> list[str]:
    """Return a sentence on the user's worst Service, and one on another whose failures lasted."""
    watched = [figures for figures in run.figures if words.is_user_probe(run, figures.lane)]
    if not watched and run.drill == notes.MEASURE_DRILL:
        watched = list(run.figures)
    if not watched:
        return []
    user_limits = [item for item in limits if words.is_user_probe(run, item.rule["lane"])]
    if user_limits:
        worst = _find_worst(run, user_limits)
        sentences = [describe_requirement(run, worst)]
        # A limit on a share or on latency does not tell how long requests failed.
        described_probe = worst.rule["lane"] if worst.kind in ("gap", RECOVERY_TIME) else ""
    else:
        longest = max(watched, key=lambda figures: figures.longest)
        sentences = [words.describe_unlimited_probe(run, longest)]
        described_probe = longest.lane
    for figures in watched:
        is_lasting = words.describe_lasting(
            words.list_fault_recoveries(figures, None), figures.longest
        )
        if is_lasting and figures.lane != described_probe:
            return [*sentences, words.describe_unlimited_probe(run, figures)]
    return sentences


def _find_worst(run: Run, limits: list[Requirement]) -> Requirement:
    # A RECOVERY has no figure to tell.
    timed = [item for item in limits if item.kind != RECOVERY] or limits
    return max(
        timed, key=lambda item: (words.find_outage_seconds(run, item), item.found.get("failed", 0))
    )


def _describe_all_met(run: Run) -> str:
    if not run.requirements:
        return run.bare_reason
    if len(run.requirements) == 1:
        return describe_requirement(run, run.requirements[0])
    return f"the cluster met all {len(run.requirements)} requirements of {run.drill}"


def describe_worst_outage(run: Run) -> str:
    """Return a clause on the longest failures, or ''. The user's Services come first.

    Without this, the verdict would not mention the impact on clients.
    """
    with_outage = [figures for figures in run.figures if figures.windows]
    user_probes = [figures for figures in with_outage if words.is_user_probe(run, figures.lane)]
    drill_probes = [figures for figures in with_outage if figures.lane in _CLIENT_PROBES]
    worst = max(user_probes or drill_probes, key=_count_failing_seconds, default=None)
    return words.describe_longest(run, worst) if worst else ""


def _count_failing_seconds(figures: ProbeFigures) -> float:
    """Return for how long requests kept failing, even if some succeeded in between."""
    seconds = [figures.longest]
    for recovery in words.list_fault_recoveries(figures, between=None):
        # From the first failed request until the failures stopped.
        failing = recovery.lasted - recovery.first
        failed_count = recovery.failed - recovery.stray  # without an isolated late timeout
        if words.is_lasting(failed_count, failing, figures.longest):
            seconds.append(failing)
    return max(seconds)
