"""Find the work that was pending at a cut, and that the second run has left undone."""

import math
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from kubedrill.drill.judge.findings.flaws import Flaw
from kubedrill.production.runbook.cuts.settings_files import SettingsFiles
from kubedrill.production.runbook.cuts.steps import RunbookStep
from kubedrill.production.runbook.evidence import NodeHistory

_RESTARTING_MODULES = ("reboot", "service", "systemd", "systemd_service", "sysvinit")
_HAS_CHANGED = re.compile(
    r"\(? *(?P<variable>\w+)(\.changed|\[.changed.\]| +is +changed)"
    r"( *\| *(bool|default\(\w+\)))* *\)?"
)
_REMEMBER_ON_THE_NODE = (
    "let the node show that a restart is due: create a marker file before the change, restart if "
    "it exists, and then remove it; or restart in any case"
)


@dataclass(frozen=True)
class TwoRuns:
    """What is known of an interrupted runbook. All mappings are by the key of a node.

    Args:
        cut_at: when the first run was killed, in seconds of the drill.
        settings: those before the first run, at the cut, and after the second run.
    """

    first: Sequence[RunbookStep]
    second: Sequence[RunbookStep]
    cut_at: float
    histories: Mapping[str, NodeHistory]
    settings: tuple[SettingsFiles, SettingsFiles, SettingsFiles]


def list_forgotten(runs: TwoRuns) -> list[Flaw]:
    """Return the restarts and handlers that the first run made due, and that never came."""
    flaws = []
    for node, history in runs.histories.items():
        if any(end > runs.cut_at for _, end in history.reboots):
            continue
        restarted = [name for name, start in history.started.items() if start > runs.cut_at]
        first = [step for step in runs.first if node in step.nodes]
        second = [step for step in runs.second if node in step.nodes]
        lost = {**_find_lost_handlers(first, second), **_find_lost_follow_ups(first, second)}
        problems = []
        for name, cause in lost.items():
            # Another task has done the work of one such as "Restart the kubelet".
            if not any(program in name.lower() for program in restarted):
                problems.append(f'"{name}" never ran on {node}: {cause}')
        problems = problems or list(_describe_old_settings(runs, node))
        flaws += [Flaw(problem, _REMEMBER_ON_THE_NODE) for problem in problems]
    return flaws


def _find_lost_handlers(
    first: Sequence[RunbookStep], second: Sequence[RunbookStep]
) -> dict[str, str]:
    """Return why each handler was lost. Ansible keeps notifications only in its memory."""
    notifiers: dict[str, str] = {}
    for step in first:
        notifiers = {name: task for name, task in notifiers.items() if name not in step.handles}
        notifiers.update(dict.fromkeys(step.notifies, step.task))
    repeated = {name for step in second for name in (*step.notifies, *step.handles)}
    return {
        name: f'"{task}" notified that handler before the cut, and did not in the second run'
        for name, task in notifiers.items()
        if name not in repeated
    }


def _find_lost_follow_ups(
    first: Sequence[RunbookStep], second: Sequence[RunbookStep]
) -> dict[str, str]:
    """Return why each task with a condition such as `when: result.changed` never ran."""
    changes = [step for step in first if step.state == "changed"]
    changers = {variable: step.task for step in changes for variable in step.registers}
    reached = {step.place for step in first}
    done = {step.place for step in second if step.has_ended_well}
    lost = {}
    for step in second:
        is_acting = step.module in _RESTARTING_MODULES or step.has_changing_command
        if not is_acting or step.place in reached | done:
            continue
        for variable in _list_awaited_changes(step.conditions):
            if variable in changers:
                lost[step.task] = (
                    f'it runs only if "{changers[variable]}" changes something, '
                    "which that task did before the cut, and not in the second run"
                )
    return lost


def _list_awaited_changes(conditions: Sequence[str]) -> list[str]:
    """Return the variables of 'a.changed or b is changed'; none if anything else is required."""
    if len(conditions) != 1:
        return []
    terms = [_HAS_CHANGED.fullmatch(term.strip()) for term in conditions[0].split(" or ")]
    return [] if " and " in conditions[0] else [term["variable"] for term in terms if term]


def _describe_old_settings(runs: TwoRuns, node: str) -> Iterator[str]:
    """Describe each program that is older than a file which the first run has changed."""
    before, at_cut, after = runs.settings
    # If the runbook does not restart a program even without a cut, then it means not to.
    left_running = {
        program
        for other in runs.histories
        if not _list_outdated(runs, other, before, at_cut)
        for program in _list_outdated(runs, other, at_cut, after)
    }
    for program, path in _list_outdated(runs, node, before, at_cut).items():
        if program not in left_running:
            yield f"{program} on {node} was never restarted, though {path} changed before the cut"


def _list_outdated(
    runs: TwoRuns, node: str, earlier: SettingsFiles, later: SettingsFiles
) -> dict[str, str]:
    """Return a file for each running program that has not started since that file has changed."""
    history = runs.histories[node]
    if node not in earlier or node not in later:  # the node was down
        return {}
    outdated = {}
    for path, file in later[node].items():
        is_new = path not in earlier[node] or earlier[node][path].digest != file.digest
        is_unread = history.started.get(file.program, -math.inf) < file.written_at
        if is_new and is_unread and file.program in history.running:
            outdated[file.program] = path
    return outdated


def list_skipped(
    first: Sequence[RunbookStep], second: Sequence[RunbookStep], node: str
) -> list[str]:
    """Return the tasks that the second run skipped on a node, and that do something otherwise."""
    working_places = set()
    for step in (*first, *second):
        is_include = step.module.startswith("include") and step.has_ended_well
        if step.has_changed_something or step.has_changing_command or is_include:
            working_places.add(step.place)
    settled_places = {
        step.place for step in first if node in step.nodes and not step.has_ended_well
    }
    skipped = [step for step in second if node in step.nodes and step.state == "skipped"]
    tasks = [step.task for step in skipped if step.place in working_places - settled_places]
    return list(dict.fromkeys(tasks))
