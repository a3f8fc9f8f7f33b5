"""Say the verdict of a run in one plain sentence: who was affected, for how long, what was allowed.

Pure. The sentence is derived from what a report stores, so older reports get one too.
"""

from __future__ import annotations

from kubedrill.results import cell_sentences, controllers, notes, plain_reasons
from kubedrill.results import requirement_sentences as words
from kubedrill.results.requirement_sentences import requirement as requirement
from kubedrill.results.requirement_sentences import subject as subject
from kubedrill.results.run import Requirement, Run


def headline(run: Run) -> str:
    """Return the verdict and its sentence: 'FAILED: default/web was down for 4.5 s ...'."""
    return f"{run.verdict.upper()}: {verdict(run)}"


def verdict(run: Run) -> str:
    """Return why a drill or a rehearsal has its verdict, in one line without the verdict's name."""
    return _lines(run)[0]


def details(run: Run) -> list[str]:
    """Return what the verdict's sentence leaves out: other missed requirements, evidence, advice."""
    return _lines(run)[1:]


def _lines(run: Run) -> list[str]:
    of_controllers = controllers.describe_pass(run.requirements) if run.verdict == "passed" else ""
    if of_controllers and all(cell.kind == "pods" for cell in run.cells):
        return [of_controllers]
    if of_controllers:
        return [f"{cell_sentences.verdict(run)}; {of_controllers}"]
    if run.by_cells:
        return [cell_sentences.verdict(run)]
    if run.verdict == "passed":
        return [_passed(run)]
    reason = notes.bare(run)
    missed = [item for item in run.requirements if not item.ok]
    missed.sort(key=lambda item: not words.is_users(run, item.rule.get("lane", "")))
    named = [item for item in missed if f"{item.text}: {item.measured}" in reason]
    others = [f"also: {requirement(run, item)}" for item in missed if item not in named]
    if run.verdict == "inconclusive" and any(step.text == reason for step in run.steps):
        return [f"this precondition does not hold: {reason}", *others]  # of `Lab.assume_true`
    if not named or _rest(reason, named):
        return [*plain_reasons.reworded(reason).splitlines(), *others] or ["no reason was recorded"]
    # A requirement that is not met decides, even if the reason begins with an undecided one.
    first, *more = sorted(named, key=lambda item: item.state != "not met")
    return [requirement(run, first), *(f"also: {requirement(run, item)}" for item in more), *others]


def _rest(reason: str, named: list[Requirement]) -> str:
    """Return what a reason says besides these requirements."""
    for item in named:
        reason = reason.replace(f"{item.text}: {item.measured}", "")
        reason = reason.replace(f" ({item.excuse})", "")
    return reason.replace("not met:", "").strip("; ")


def _passed(run: Run) -> str:
    """Name the user's own Service, else the longest outage that had a limit."""
    limits = [item for item in run.requirements if "lane" in item.rule]
    own_limits = [item for item in limits if words.is_users(run, item.rule["lane"])]
    if own_limits:
        return requirement(run, _worst(run, own_limits))
    watched = [figures for figures in run.figures if words.is_users(run, figures.lane)]
    if not watched and run.drill == notes.MEASURE:
        watched = list(run.figures)
    if watched:
        return words.without_limit(run, max(watched, key=lambda figures: figures.longest))
    if not limits:
        return _all_met(run)
    worst = _worst(run, limits)
    if not words.outage(run, worst) and len(run.requirements) > 1:
        if worst.kind != "no-failure":
            return _all_met(run)
        return f"{_all_met(run)}, and {subject(run, worst.rule['lane'])} lost no request"
    sentence = requirement(run, worst)
    if any(item.kind == "writes" and "restored" not in item.rule for item in run.requirements):
        return f"{sentence.partition('; ')[0]}, and no acknowledged write was lost"
    return sentence


def _worst(run: Run, limits: list[Requirement]) -> Requirement:
    return max(limits, key=lambda item: words.outage(run, item))


def _all_met(run: Run) -> str:
    if not run.requirements:
        return notes.bare(run)
    if len(run.requirements) == 1:
        return requirement(run, run.requirements[0])
    return f"the cluster met all {len(run.requirements)} requirements of {run.drill}"
