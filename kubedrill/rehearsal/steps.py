"""A rehearsal in five steps: read, install, play, judge, report.

Each step has a module of its name, and hands values to the next.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from kubedrill.rehearsal import (
    adjustments,
    installing,
    judging,
    playing,
    reading,
    reporting,
    upgrade,
)
from kubedrill.rehearsal.reading import Plan
from kubedrill.rehearsal.record import Played, Record
from kubedrill.rehearsal.reporting import Result
from kubedrill.rehearsal.settings import Settings
from kubedrill.rehearsal.site import Site, prepare_site
from kubedrill.results import notes
from kubedrill.scenario import Scenario, runner
from kubedrill.scenario.lab import Lab
from kubedrill.terminal.console import Console


def rehearse(
    settings: Settings,
    drills: Sequence[Scenario],
    console: Console,
    *,
    name: str,
    keep: bool,
    out: Path | None,
) -> Result:
    """Rehearse on the cluster of that name, or on a new one, which `keep` leaves running."""
    plan = reading.read(settings, drills)  # 1. read
    with reporting.reserve(out):
        with prepare_site(plan, console, name=name, keep=keep) as site:
            twice = settings.with_fixes and plan.manifests.has_fixes
            result = _rehearse_once(plan, site, is_last=not twice)
            fixed = None
            if twice and result.run.cells:
                console.say("the same events again, with the fixes")
                fixed = _rehearse_once(plan.with_fixes(), site, is_last=True)
        return reporting.finish(plan, result, fixed, out)


def _rehearse_once(plan: Plan, site: Site, *, is_last: bool) -> Result:
    """Run the release, the other events, and each drill. Return the first, with all cells."""
    results = []
    remarks = []
    for number, (part, drill) in enumerate(plan.runs, 1):
        stays = is_last and number == len(plan.runs) and not site.borrowed
        result = _run(part, site, drill, stays=stays)
        reason = notes.bare(result.run)
        # A pull request that repairs the application must be able to pass.
        if part.upgrade and upgrade.OLD_FAILED in reason and not plan.settings.event:
            remarks.append(reason)
            continue
        results.append(result)
        if part is plan and drill is None and not result.run.cells:
            break  # the application does not even start
    first, *later = results
    first = replace(first, run=notes.add_notes(first.run, remarks))
    record = replace(first.record, later_runs=tuple(judging.outcome_of(item.run) for item in later))
    run = judging.judge(first.run, first.samples, record)
    return reporting.join(replace(first, run=run, record=record), later)


def _run(plan: Plan, site: Site, drill: Scenario | None, *, stays: bool) -> Result:
    """Run the events, or one drill. If `stays`, the application is not removed afterwards."""
    played = Played()
    more_samples: playing.MoreSamples = {}

    def body(lab: Lab) -> None:
        nonlocal plan, played, more_samples
        with installing.install(lab, plan, site, stays=stays) as installed:  # 2. install
            plan = installed.plan
            played, more_samples = playing.play(lab, installed, drill)  # 3. play
            if drill is None and not stays:
                adjustments.begin_clean_up(lab)

    scenario = playing.as_drill(body, drill)
    parts = playing.runner_parts(drill, cluster_goes=stays and not site.kept)
    with runner.measure(scenario, site.cluster, site.console, parts=parts) as measured:
        measured = playing.add_samples(measured, more_samples)
        record = Record(
            plan.rows.all, plan.limits, plan.advice, played, measured.ending, measured.doubts
        )
        run = judging.judge(measured.run, measured.samples, record)  # 4. judge
        return reporting.keep(measured, run, record, site.console)  # 5. report
