"""A search finds a planted weakness in a fake world, and shrinks the way there."""

import random
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
import report_demo
from search_world import WeakWorld, draw_roles
from seeds import seeds

from kubedrill.cli.drill_runs.request import DrillRequest
from kubedrill.cli.drill_runs.search_runs import ClusterSearch
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.drill.report import writer
from kubedrill.drill.report.summary import compose, stored
from kubedrill.drill.results import run_files
from kubedrill.drill.results.run import Run, Verdict
from kubedrill.drill.run import Scenario, runner
from kubedrill.drill.search import conclusion, method, steps
from kubedrill.drill.search.conclusion import RoundReport, SearchResult
from kubedrill.drill.search.method import Exploration, PlayedRound, Shortest, Steps
from kubedrill.drill.search.steps import SearchStep
from kubedrill.system.errors import KubedrillError
from kubedrill.system.terminal.console import Console


def draw_order(seed: int) -> list[SearchStep]:
    return steps.order(draw_roles(random.Random(seed)), seed)[:60]


def failing_if(is_broken: Callable[[Steps], bool]) -> WeakWorld:
    return WeakWorld(lambda history: "failed" if is_broken(history) else "passed")


def shrink(history: Steps, world: WeakWorld) -> Shortest[int] | None:
    return [None, *method.shrink(history, world)][-1]


def find(order: list[SearchStep], world: WeakWorld) -> Shortest[int] | None:
    exploration = method.explore(order, world)
    assert exploration.rounds[-1].verdict == "failed"
    return shrink(exploration.history, world)


@seeds(25)
def test_one_harmful_fault_is_all_that_remains(seed: int) -> None:
    order = draw_order(seed)
    harmful = random.Random(seed).choice(order).faults[-1]
    shortest = find(order, failing_if(lambda history: harmful in history[-1].faults))
    assert shortest
    assert (shortest.steps, shortest.replays) == ((SearchStep((harmful,)),), ("failed",) * 3)


@seeds(25)
def test_a_pair_stays_whole_if_neither_fault_harms_alone(seed: int) -> None:
    order = draw_order(seed)
    pair = random.Random(seed).choice(order[1:20:2])
    shortest = find(order, failing_if(lambda history: history[-1] == pair))
    assert shortest
    assert shortest.steps == (pair,)


@seeds(25)
def test_a_step_that_prepares_the_failure_is_found_among_the_last_eight(seed: int) -> None:
    order = draw_order(seed)
    last = random.Random(seed).randrange(10, 60)
    first = last - random.Random(seed).randint(1, 7)
    world = failing_if(lambda history: history[-1] == order[last] and order[first] in history)
    shortest = find(order, world)
    assert shortest
    assert shortest.steps == (order[first], order[last])
    assert len(world.replayed) <= method.MAX_TRIES + method.REPLAYS


@seeds(25)
def test_only_a_sequence_that_has_failed_is_reported_however_chance_falls(seed: int) -> None:
    chance = random.Random(seed)
    failed_histories = []

    def judge(history: Steps) -> Verdict:
        verdicts: list[Verdict] = ["passed", "passed", "inconclusive", "failed"]
        verdict = chance.choice(verdicts)
        if verdict == "failed":
            failed_histories.append(history)
        return verdict

    world = WeakWorld(judge)
    shortest = shrink(tuple(draw_order(seed)), world)
    assert len(world.replayed) <= method.MAX_TRIES + method.REPLAYS
    assert bool(shortest) == bool(failed_histories)
    if shortest:
        assert shortest.failure.verdict == "failed"
        assert any(shortest.steps[: len(history)] == history for history in failed_histories)
        assert world.replayed[-3:] == [shortest.steps] * 3


def test_a_step_without_a_verdict_gets_no_second_try_and_its_cluster_no_further_step() -> None:
    order = draw_order(1)
    world = WeakWorld(lambda history: "inconclusive" if history[-1] == order[5] else "passed")
    exploration = method.explore(order, world)
    assert exploration.list_steps() == order
    assert exploration.list_steps("inconclusive") == order[4:6]
    assert exploration.history == world.history == tuple(order[6:])


def test_the_search_ends_with_its_time() -> None:
    world = replace(failing_if(lambda _: False), rounds_left=2)
    assert len(method.explore(draw_order(1), world).list_steps()) == 8


def save_round(directory: Path, verdict: Verdict, count: int) -> PlayedRound[RoundReport]:
    run, samples = report_demo.measured({report_demo.WEB: []})
    run = replace(run, verdict=verdict, bare_reason=f"the round is {verdict}")
    run_files.save(run, directory)
    for probe, probe_samples in samples.items():
        run_files.write_samples(probe_samples, directory, probe)
    writer.write(run, samples, directory)
    lost = "shop/db" if verdict == "failed" else ""
    return PlayedRound(verdict, tuple(draw_order(1)[:count]), RoundReport(run, directory, lost))


@pytest.mark.parametrize(
    ("rounds", "headline"),
    [
        (
            [("passed", 10), ("passed", 3)],
            "PASSED: everything came back after 13 of 60 steps, and no write was lost (seed 7)",
        ),
        (
            [("inconclusive", 2), ("passed", 3)],
            "INCONCLUSIVE: played 5 of 60 steps, 2 of them without a verdict (seed 7)",
        ),
        (
            [("passed", 0)],
            "INCONCLUSIVE: played 0 of 60 steps, 0 of them without a verdict (seed 7)",
        ),
        (
            [("inconclusive", 2), ("failed", 3)],
            "FAILED: shop/db never came back, after 5 steps (seed 7; no replay failed)",
        ),
    ],
)
def test_the_stored_report_has_the_verdict_of_the_whole_search(
    tmp_path: Path, rounds: list[tuple[Verdict, int]], headline: str
) -> None:
    played = [save_round(tmp_path / str(index), *item) for index, item in enumerate(rounds)]
    result = SearchResult(7, 60, Exploration(played), shrinking="finished")
    directory = result.deciding.directory
    conclusion.save(conclusion.build_run(result, advice=""), directory)
    run = run_files.load(directory)
    assert compose.summarize(run, stored.read(run, directory)).headline == headline
    assert headline.partition(": ")[2] in (directory / "index.html").read_text()


@pytest.mark.parametrize("has_report", [True, False])
def test_an_interrupted_search_counts_its_steps_and_is_no_pass(
    tmp_path: Path, has_report: bool
) -> None:
    rounds = [save_round(tmp_path / "1", "passed", 10)]
    if has_report:  # Ctrl-C came while the second round, which had passed, cleaned up
        rounds.append(replace(save_round(tmp_path / "2", "passed", 3), is_interrupted=True))
    count = sum(len(played.steps) for played in rounds)

    class InterruptedWorld(WeakWorld):
        def play_round(self, pending: Sequence[SearchStep]) -> PlayedRound[Any]:
            if not rounds:
                assert not has_report, "the search went on after Ctrl-C"
                raise KeyboardInterrupt
            return rounds.pop(0)

    exploration = method.explore(draw_order(1), InterruptedWorld(lambda _: "passed"))
    run = conclusion.build_run(SearchResult(7, 60, exploration), advice="")
    assert run.verdict == "inconclusive"
    assert run.invocation.is_cut_short
    assert run.recorded.search.sentence.startswith(f"interrupted after {count} of 60 steps")


def test_the_page_of_one_round_says_which_steps_it_shows(tmp_path: Path) -> None:
    rounds = [save_round(tmp_path / "1", "passed", 10), save_round(tmp_path / "2", "passed", 5)]
    run = conclusion.build_run(SearchResult(7, 60, Exploration(rounds)), advice="")
    assert "show only 5 steps, from step 11 on" in run.remarks[-1]


def test_a_shrunk_failure_is_shown_with_its_last_failed_replay(tmp_path: Path) -> None:
    first, replay = (save_round(tmp_path / name, "failed", 5) for name in ("first", "replay"))
    shortest = Shortest(replay.steps[:2], replay, ("failed", "inconclusive", "failed"))
    result = SearchResult(7, 60, Exploration([first]), shrinking="finished", shortest=shortest)
    assert result.deciding.directory.name == "replay"
    assert result.sentence == (
        "shop/db never came back, after 2 of 5 steps "
        "(seed 7; 2 of 3 replays failed, and 1 had no verdict)"
    )


class BrokenSearch(ClusterSearch):
    """Its first round fails, and so do some replays. The next replay raises an error."""

    def __init__(self, directory: Path, replays: int, error: BaseException) -> None:
        pool: Any = SimpleNamespace(console=Console())
        cluster: Any = SimpleNamespace(spec=ClusterSpec())
        drill = Scenario("explore", "", "", print)
        super().__init__(drill, DrillRequest(), pool, lambda: cluster, pytest.fail)
        self.first = save_round(directory / "first", "failed", 1)
        self.replays = [save_round(directory / "replay", "failed", 1)] * replays
        self.error = error
        self.announced: list[tuple[str, Path]] = []

    def announce(self, run: Run, directory: Path) -> None:
        self.announced.append((run.verdict, directory))

    def plan_steps(self) -> list[SearchStep]:
        return draw_order(1)

    def play_round(self, pending: Sequence[SearchStep]) -> PlayedRound[RoundReport]:
        return self.first

    def replay(self, steps: Steps, purpose: str) -> PlayedRound[RoundReport]:
        assert self.announced == [("failed", self.first.evidence.directory)]
        if not self.replays:
            raise self.error
        return self.replays.pop()


@pytest.mark.parametrize(
    "error", [KubedrillError("no cluster"), ValueError("a bug"), pytest.skip.Exception("no VMs")]
)
@pytest.mark.parametrize(
    ("replays", "page", "ending"),
    [
        (0, "first", "; the shrinking broke off)"),
        (1, "replay", "; the shrinking broke off)"),
        (2, "replay", "; 1 of 1 replays failed; the shrinking broke off)"),
    ],
)
def test_a_failure_outlives_an_error_in_the_shrinking(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    error: BaseException,
    replays: int,
    page: str,
    ending: str,
) -> None:
    monkeypatch.chdir(tmp_path)
    search = BrokenSearch(tmp_path, replays, error)
    run, directory = search.run(search.announce)
    assert (run.verdict, directory.name) == ("failed", page)
    assert run_files.load(directory).recorded.search.sentence.endswith(ending)
    assert len(list(tmp_path.glob("scenarios/found_*.py"))) == bool(replays)
    assert f"the shrinking broke off: {error}" in capsys.readouterr().out


def test_a_failure_keeps_its_page_if_that_cannot_be_rewritten(tmp_path: Path) -> None:
    search = BrokenSearch(tmp_path, 0, KubedrillError("no cluster"))
    blocked = tmp_path / "first" / "junit.xml"
    blocked.unlink()
    (blocked / "in the way").mkdir(parents=True)
    run, directory = search.run(search.announce)
    assert run.verdict == run_files.load(directory).verdict == "failed"
    assert "the round is failed" in (directory / "index.html").read_text()


def test_ctrl_c_in_the_shrinking_keeps_the_shortest_failure_so_far(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    search = BrokenSearch(tmp_path, 1, KeyboardInterrupt())
    with pytest.raises(runner.InterruptedAfterReport) as raised:
        search.run(search.announce)
    assert (raised.value.run.verdict, raised.value.directory.name) == ("failed", "replay")
