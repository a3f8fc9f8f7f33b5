"""Play `--interrupt` for one runbook: notice the cut, prepare the second run, and judge it."""

import contextlib
import re
from collections.abc import Callable, Sequence

from kubedrill.cluster.kube import client
from kubedrill.cluster.nodes.base import Node
from kubedrill.drill.judge.findings import flaws
from kubedrill.drill.judge.findings.flaws import Flaw
from kubedrill.drill.results.run import CutRecord
from kubedrill.drill.run.checks import baseline
from kubedrill.drill.run.lab import Lab
from kubedrill.production.runbook.checks import wholeness
from kubedrill.production.runbook.checks.node_records import NodeRecords
from kubedrill.production.runbook.cuts import pending, settings_files, steps
from kubedrill.production.runbook.cuts.cut import Cut
from kubedrill.production.runbook.cuts.settings_files import SettingsFiles
from kubedrill.production.runbook.cuts.steps import RunbookStep
from kubedrill.production.runbook.jump_host import JumpHost
from kubedrill.production.runbook.runbook import Runbook
from kubedrill.production.runbook.stops import known_errors
from kubedrill.production.runbook.stops.model import FailedStep, StopCause, StopSide
from kubedrill.system import live_line
from kubedrill.system.errors import KubedrillError, TimedOut
from kubedrill.system.terminal.terminal_text import printable

# Seconds for which the second run waits for jobs and API servers.
_REST_TIMEOUT = 120
_NOTHING_IS_FORGOTTEN = "the second run does what the first has left pending"
_BLOCKED_DRAIN = re.compile(r"disruption budget|Too Many Requests")
_MAKE_REPEATABLE = "let that step look at what is done already, and skip only that"
_OWN_THE_CORDON = (
    "do not skip a node because it is cordoned; to spare those that somebody else has cordoned, "
    "let the runbook annotate its own first"
)


class RunbookInterruption:
    """Call `begin` before the first run, `end_first_run` after it, and so on, in their order.

    With `--interrupt each`, nothing is cut, and the run only learns its cuts.
    """

    def __init__(
        self,
        lab: Lab,
        runbook: Runbook,
        jump_host: JumpHost,
        records: NodeRecords,
        servers: Sequence[Node],
    ) -> None:
        self._lab = lab
        self._runbook = runbook
        self._jump_host = jump_host
        self._records = records
        self._servers = servers
        self._prefix = f"{lab.cluster.spec.name}-"
        self._first: list[RunbookStep] = []
        self._second: list[RunbookStep] = []
        self._settings: list[SettingsFiles] = []
        self._cut_at: float | None = None
        self._is_left_stopped = False

    def begin(self) -> None:
        self._jump_host.take_steps(self._runbook)  # those of an earlier drill on this cluster
        self._read_settings()

    def end_first_run(self) -> bool:
        """Return whether the first run was cut. If so, end all that is left of it."""
        lab = self._lab
        is_cut = self._jump_host.kill_if_cut(self._runbook)
        self._first = self._take_steps()
        if is_cut:
            self._cut_at = lab.now()
            lab.record.set_cuts(CutRecord(after=self._find_cut().describe()))
            lab.change(printable(f"killed the runbook after {lab.record.cuts.after}"))
            self._read_settings()
        return is_cut

    def await_rest(
        self, list_jobs: Callable[[], Sequence[str]], list_lost: Callable[[], Sequence[Flaw]]
    ) -> None:
        """Wait for what comes back by itself, as an operator would before the second run.

        Args:
            list_lost: returns the programs that cannot come back by themselves.
        """
        lab = self._lab
        servers = baseline.create_api_clients(lab, lab.cluster)

        def list_awaited() -> Sequence[str]:
            self._jump_host.extend_life()
            awaited = list_jobs() or client.list_unready_servers(servers)
            self._is_left_stopped = bool(awaited and list_lost())
            return [] if self._is_left_stopped else awaited

        with contextlib.suppress(TimedOut), live_line.waiting_for("the API, for the second run"):
            lab.poll(
                list_awaited,
                lambda awaited: (not awaited, "; ".join(awaited)),
                within=_REST_TIMEOUT,
                every=1,
            )

    def end_second_run(self) -> None:
        self._second = self._take_steps()
        cut = self._find_cut()
        skipped = pending.list_skipped(self._first, self._second, cut.node)
        self._lab.record.set_cuts(CutRecord(cut.describe(), cut.node, tuple(skipped)))

    def explain_stop(self, stop: FailedStep) -> StopCause | None:
        """Return the cause if the second run broke off at what the first has left."""
        failed = self._find_failed_step()
        if failed is None:
            return None
        record = self._lab.record.cuts
        if record.skipped and _BLOCKED_DRAIN.search(stop.error) and self._is_cordoned(record.node):
            problem = f"the second run had left {record.node} cordoned, so the pods had no place"
            return StopCause(StopSide.PRODUCTION, problem, _OWN_THE_CORDON)
        had_worked = any(
            (step.place, step.nodes) == (failed.place, failed.nodes) and step.has_ended_well
            for step in self._first
        )
        if had_worked and (self._is_left_stopped or not known_errors.may_pass(stop.error)):
            problem = "it had worked before the cut, and cannot run on what the first run has left"
            return StopCause(StopSide.PRODUCTION, problem, _MAKE_REPEATABLE)
        return None

    def judge(self, *, has_broken_off: bool) -> None:
        """Require that the cut happened, and that nothing stayed pending. Read histories first."""
        if has_broken_off:
            return
        if self._cut_at is not None:
            self._require_nothing_pending(self._cut_at)
        elif isinstance(self._runbook.interrupt, Cut):
            self._add_undecided(
                f"{self._runbook.interrupt.describe()} never ran, so nothing was interrupted",
                "name a task that runs, or write --interrupt each",
            )
        else:
            self._learn_cuts()

    def _require_nothing_pending(self, cut_at: float) -> None:
        self._read_settings()
        before, at_cut, after = self._settings
        histories = {
            name.removeprefix(self._prefix): history
            for name, history in self._records.histories.items()
        }
        runs = pending.TwoRuns(
            self._first, self._second, cut_at, histories, (before, at_cut, after)
        )
        forgotten = pending.list_forgotten(runs)
        requirement = flaws.require_none(_NOTHING_IS_FORGOTTEN, forgotten, "it does")
        self._lab.record.add_requirement(requirement)

    def _learn_cuts(self) -> None:
        cuts = steps.list_cuts(self._first, is_playbook=self._runbook.is_playbook)
        self._lab.record.set_cuts(CutRecord(possible=tuple(map(str, cuts))))
        if not cuts:
            self._add_undecided(
                "no task has reported a change, so there is no cut", "name one: --interrupt TASK"
            )

    def _add_undecided(self, problem: str, cure: str) -> None:
        obstacle = Flaw(printable(problem), cure)
        self._lab.record.add_requirement(flaws.leave_undecided("the runbook is cut", obstacle))

    def _find_cut(self) -> Cut:
        """Return the cut that has happened, with its node even if the user has named none."""
        cut = self._runbook.interrupt
        assert isinstance(cut, Cut)
        last_nodes = self._first[-1].nodes if self._first else ()
        if cut.node or not self._runbook.is_playbook or not last_nodes:
            return cut
        return Cut(cut.task, last_nodes[0], cut.number)

    def _find_failed_step(self) -> RunbookStep | None:
        """Return the step at which the second run ended. A script's log does not mark it."""
        failed = [step for step in self._second if step.state == "failed"]
        candidates = failed if self._runbook.is_playbook else self._second
        return candidates[-1] if candidates else None

    def _is_cordoned(self, node: str) -> bool:
        with contextlib.suppress(KubedrillError):
            return f"{self._prefix}{node}" in wholeness.list_cordoned(self._lab)
        return False

    def _take_steps(self) -> list[RunbookStep]:
        log = self._jump_host.take_steps(self._runbook)
        if self._runbook.is_playbook:
            return steps.parse_tasks(log, self._prefix)
        return steps.parse_lines(log)

    def _read_settings(self) -> None:
        files = self._records.read_each(
            self._servers,
            "settings",
            lambda node: settings_files.read(node, self._records.start_timestamp),
        )
        self._settings.append({name.removeprefix(self._prefix): files[name] for name in files})
