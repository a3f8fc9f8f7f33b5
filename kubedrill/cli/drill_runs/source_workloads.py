"""End the drills on a twin with a prediction for the workloads of its source, which no twin has.

The workloads are read before the drills: the login is still fresh then, and the reading takes no
CPU from a measurement. They stay in this process. The child that writes the reports never gets
them, so they can neither reach a file nor change a verdict.
"""

import shlex
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from kubedrill.apps.checkup import live, prediction
from kubedrill.apps.checkup.prediction import WorkloadPrediction
from kubedrill.cluster.kube.access.login import Login
from kubedrill.drill.results import run_files
from kubedrill.drill.results.disruption import Disruption
from kubedrill.drill.results.outcomes import DrillOutcome
from kubedrill.production.shared.rights import Kubectl
from kubedrill.system import live_line
from kubedrill.system.errors import CommandFailed, KubedrillError
from kubedrill.system.shell import Result
from kubedrill.system.terminal.console import Console, several
from kubedrill.system.terminal.terminal_text import printable

FAULT_BY_DRILL = {
    "drain": Disruption.DRAIN,
    "maintenance": Disruption.DRAIN,
    "node-failure": Disruption.NODE_LOSS,
    "node-failure-default": Disruption.NODE_LOSS,
}
# The time for all requests together.
_READ_SECONDS = 60


@dataclass(frozen=True)
class SourceWorkloads:
    """The prediction for the workloads of a context, or else the reason why there is none."""

    context: str
    predicted: WorkloadPrediction | None = None
    why_unread: str = ""


def list_faults(drill_names: Iterable[str]) -> list[Disruption]:
    """Return the faults of these drills for which `checkup` has rules, each once."""
    faults = [FAULT_BY_DRILL[name] for name in drill_names if name in FAULT_BY_DRILL]
    return list(dict.fromkeys(faults))


def read(context: str, faults: Sequence[Disruption], console: Console) -> SourceWorkloads:
    """Read the workloads of a kubeconfig context, and predict the faults. No failure is raised."""
    # No reason quotes its error: kubectl's output holds objects, whose variables may be passwords.
    try:
        with live_line.showing(printable(f"reading the workloads of {context}")):
            inventory = live.read_inventory(_limit_time(Login.of(context).kubectl))
            predicted = prediction.predict(inventory, faults)
    except CommandFailed as error:
        return SourceWorkloads(context, why_unread=_explain_failure(error))
    except KubedrillError, OSError:
        return SourceWorkloads(context, why_unread="kubectl could not be run")
    except ValueError, LookupError, TypeError, AttributeError:
        return SourceWorkloads(context, why_unread="checkup could not examine them")
    console.say(printable(f"read {several(len(inventory.workloads), 'workload')} of {context}"))
    return SourceWorkloads(context, predicted)


def _limit_time(kubectl: Kubectl) -> Kubectl:
    deadline = time.monotonic() + _READ_SECONDS

    def run(
        *arguments: str, stdin: str | None = None, check: bool = True, timeout: float = 90
    ) -> Result:
        timeout = min(timeout, deadline - time.monotonic())
        return kubectl(*arguments, stdin=stdin, check=check, timeout=timeout)

    return run


def _explain_failure(error: CommandFailed) -> str:
    if error.status is None:
        return f"reading them took more than {_READ_SECONDS} s"
    if "forbidden" in error.output:
        return "you may not list them in all namespaces"
    return "kubectl could not read them"


def describe(drills: Sequence[DrillOutcome], source: SourceWorkloads | None) -> list[str]:
    """Return the last lines of a command; none unless a drill with a known fault has a result.

    Args:
        source: None without `--like`. The drills may then have run on a saved or a kept twin.
    """
    finished = [outcome for outcome in drills if outcome.report and outcome.drill in FAULT_BY_DRILL]
    if not finished:
        return []
    source = source or _find_unread_source(finished)
    if source is None:
        return []
    checkup = shlex.join(["kubedrill", "checkup", "--context", source.context])
    if source.predicted is None:
        uncovered = f"the result does not cover the workloads of {source.context}"
        return [printable(f"{uncovered}: {source.why_unread}; to check them: {checkup}")]
    lines = [f"PREDICTION for {source.context}, by checkup: not tested, and not in the verdict"]
    for fault in list_faults(outcome.drill for outcome in finished):
        lines += prediction.describe_fault(source.predicted, fault)
    lines.append(prediction.describe_left_out(source.predicted))
    lines.append(f"all findings, with their fixes: {checkup}")
    return [printable(line) for line in lines]


def _find_unread_source(finished: Sequence[DrillOutcome]) -> SourceWorkloads | None:
    """Return the source of the twin on which a drill ran; None if no cluster was a twin."""
    for outcome in finished:
        assert outcome.report
        try:
            cluster = run_files.load(outcome.report.parent).cluster
        except OSError, ValueError:
            continue  # the report was deleted or damaged during a long run
        context = (cluster.get("imported") or {}).get("like")
        if context:
            return SourceWorkloads(context, why_unread="a saved or kept twin has none")
    return None
