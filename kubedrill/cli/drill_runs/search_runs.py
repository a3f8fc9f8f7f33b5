"""Run the drill `explore`: its rounds and replays are runs, and one of them gets the verdict."""

import contextlib
import secrets
import shutil
import time
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

from kubedrill.cli.drill_runs.request import DrillRequest
from kubedrill.cluster.host.cpu import TimeAndLoad
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.faults.errors import FaultRefused
from kubedrill.drill.faults.network import Partition
from kubedrill.drill.judge.words import sentences
from kubedrill.drill.results.run import Run
from kubedrill.drill.run import Scenario, runner
from kubedrill.drill.run.caretaker import Caretaker
from kubedrill.drill.run.lab import Lab
from kubedrill.drill.run.lab_parts import fault_effects
from kubedrill.drill.run.output import repeat_command, result_screen
from kubedrill.drill.run.pool import Pool
from kubedrill.drill.run.sampling.monitor import Monitor
from kubedrill.drill.search import conclusion, found_drill, method, roles, steps
from kubedrill.drill.search.conclusion import RoundReport, SearchResult
from kubedrill.drill.search.method import PlayedRound, Steps
from kubedrill.drill.search.rounds import SearchRound
from kubedrill.drill.search.steps import SearchStep
from kubedrill.system.terminal import command_line
from kubedrill.system.terminal.console import several
from kubedrill.system.terminal.terminal_text import printable

_MAX_RANDOM_SEED = 100_000

# Runs a drill on a cluster with these parts, and prints no result.
RunDrill = Callable[[Scenario, Cluster, runner.Parts], tuple[Run, Path]]


class _TrendlessCaretaker(Caretaker):
    """A caretaker for rounds, whose figures come from other faults each time."""

    def record(self, run: Run, taken: TimeAndLoad) -> None:
        """Add nothing to the trends."""


class ClusterSearch:
    """One search on the clusters of a pool. It is the `SearchWorld` of `method`.

    Args:
        get_cluster: returns a prepared cluster for the drill, which is new after `Pool.discard`.

    Attributes:
        cluster: that of the last round.
    """

    def __init__(
        self,
        drill: Scenario,
        request: DrillRequest,
        pool: Pool,
        get_cluster: Callable[[], Cluster],
        run_drill: RunDrill,
    ) -> None:
        self._drill = drill
        self._request = request
        self._pool = pool
        self._console = pool.console
        self._get_cluster = get_cluster
        self._run_drill = run_drill
        seed = request.search.seed
        self._seed = secrets.randbelow(_MAX_RANDOM_SEED) if seed is None else seed
        self._played_count = 0
        self._limit: float | None = None
        self.cluster = get_cluster()
        self._deadline = time.monotonic() + 60 * request.search.minutes

    def run(self, announce_failure: Callable[[Run, Path], None]) -> tuple[Run, Path]:
        """Search, and print the result. Return the run that shows it, and its directory.

        Args:
            announce_failure: gets the failed round before the shrinking, which takes so long that
                this process may be killed meanwhile.
        """
        line = self._request.command_line
        command_line.remember(replace(line, flags={**line.flags, "seed": self._seed}))
        all_steps = self.plan_steps()
        self._console.say(
            f"the seed is {self._seed}; of {several(len(all_steps), 'step')}, "
            f"as many are played as fit into {self._request.search.minutes:g} minutes"
        )
        result = SearchResult(self._seed, len(all_steps), method.explore(all_steps, self))
        if result.exploration.is_interrupted:
            raise runner.InterruptedAfterReport(*self._conclude(result))
        if result.verdict != "failed" or not result.exploration.history:
            return self._conclude(result)
        announce_failure(conclusion.build_run(result, advice=""), result.deciding.directory)
        return self._shrink_and_conclude(result)

    def _shrink_and_conclude(self, result: SearchResult) -> tuple[Run, Path]:
        result = replace(result, shrinking="broken off")
        try:
            for shortest in method.shrink(result.exploration.history, self):
                result = replace(result, shortest=shortest)
        except KeyboardInterrupt as interruption:
            raise runner.InterruptedAfterReport(*self._conclude(result)) from interruption
        # No error undoes the failure. The skip of a drill is no `Exception`.
        except BaseException as error:  # noqa: BLE001
            reason = str(error) or type(error).__name__
            for line in f"the shrinking broke off: {reason}".splitlines():
                self._console.say(printable(line))
            return self._conclude(result)
        return self._conclude(replace(result, shrinking="finished"))

    def plan_steps(self) -> list[SearchStep]:
        with runner.setting_up(self.cluster, self._console) as lab:
            holders = lab.read(partial(roles.read, lab))
        first, *others = (node.name for node in self.cluster.nodes)
        can_partition = True
        try:
            fault_effects.require_effect(Partition(first, tuple(others)), self.cluster)
        except FaultRefused as refusal:
            can_partition = False
            self._console.say(f"no step cuts a node off: {refusal.what}")
        return steps.order(list(holders), self._seed, can_partition=can_partition)

    def has_time(self) -> bool:
        return time.monotonic() < self._deadline

    def play_round(self, pending: Sequence[SearchStep]) -> PlayedRound[RoundReport]:
        search_round = SearchRound(pending, self.has_time, self._played_count, self._limit)
        try:
            played = self._play(search_round)
        except runner.InterruptedAfterReport as interruption:
            played = _record_round(search_round, interruption.run, interruption.directory)
            return replace(played, is_interrupted=True)
        self._console.say(f"this round is in {played.evidence.directory / 'index.html'}")
        self._played_count += len(played.steps)
        if search_round.check:
            self._limit = search_round.check.limit
        return played

    def replay(self, steps: Steps, purpose: str) -> PlayedRound[RoundReport]:
        self._console.line()
        self._console.say(f"{purpose}: {several(len(steps), 'step')} on a new cluster")
        self.reset()
        return self._play(SearchRound(steps))

    def reset(self) -> None:
        self._pool.discard(self.cluster)
        self.cluster = self._get_cluster()

    def _play(self, search_round: SearchRound) -> PlayedRound[RoundReport]:
        body: Callable[..., object] = self._drill.body
        drill = replace(self._drill, body=partial(body, steps=search_round))
        parts = runner.Parts(Lab, Monitor, _TrendlessCaretaker)
        run, directory = self._run_drill(drill, self.cluster, parts)
        self._console.say(printable(f"{run.verdict}: {sentences.describe_verdict(run)}"))
        return _record_round(search_round, run, directory)

    def _conclude(self, result: SearchResult) -> tuple[Run, Path]:
        directory = result.deciding.directory
        advice = ""
        if result.shortest:
            try:
                advice = self._save_drill(result, result.shortest.steps)
            except OSError as error:
                self._console.say(f"the drill that repeats the failure was not saved: {error}")
        run = conclusion.build_run(result, advice)
        try:
            run = conclusion.save(run, directory)
        except OSError as error:
            # The old page may be that of a round that has passed, in a search that has not.
            if run.verdict != "failed":
                raise
            self._console.say(f"the page shows only the failed round, and not the search: {error}")
        result_screen.show(run, directory, self._console)
        return run, directory

    def _save_drill(self, result: SearchResult, found: Steps) -> str:
        """Save the drill with the report, and among the user's. Return the advice to run it."""
        line = self._request.command_line
        flags = {key: value for key, value in line.flags.items() if key not in ("seed", "minutes")}

        def render_as(name: str) -> str:
            command = repeat_command.describe(replace(line, flags=flags), name.replace("_", "-"))
            return found_drill.render(name, found, self.cluster.spec, result.sentence, command)

        directory = result.deciding.directory
        if not self._request.is_night:  # which writes only into its own directory
            try:
                file = found_drill.save(Path("scenarios"), self._seed, render_as)
            except OSError as error:
                self._console.say(f"the drill is only beside the report: {error}")
            else:
                with contextlib.suppress(OSError):  # the advice needs no copy
                    shutil.copy(file, directory)
                return f"the drill {file} repeats it"
        file = found_drill.save(directory, self._seed, render_as)
        return f"the drill {file.name} repeats it; copy it from beside the report to scenarios/"


def _record_round(search_round: SearchRound, run: Run, directory: Path) -> PlayedRound[RoundReport]:
    lost = search_round.check.lost if search_round.check else ""
    report = RoundReport(run, directory, lost)
    return PlayedRound(run.verdict, search_round.list_until_failure(), report)
