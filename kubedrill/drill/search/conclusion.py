"""Give the verdict of a whole search, and write it into the report of the run that shows it."""

from dataclasses import dataclass, replace
from pathlib import Path
from typing import Literal, NamedTuple

from kubedrill.drill.judge.words import sentences
from kubedrill.drill.report import writer
from kubedrill.drill.results import run_files
from kubedrill.drill.results.doubts import Doubt, DoubtKind
from kubedrill.drill.results.run import Run, SearchRecord, Verdict
from kubedrill.drill.run import record_files, rejudge
from kubedrill.drill.search.method import Exploration, Shortest
from kubedrill.system import paths
from kubedrill.system.terminal.console import several


class RoundReport(NamedTuple):
    """A round's run with its directory, and what never came back in it, if anything."""

    run: Run
    directory: Path
    lost: str


@dataclass(frozen=True)
class SearchResult:
    """All that a search has found out.

    Args:
        possible: the number of steps that it could have played.
        shrinking: how the shrinking has ended; None if it has not begun.
    """

    seed: int
    possible: int
    exploration: Exploration[RoundReport]
    shrinking: Literal["finished", "broken off"] | None = None
    shortest: Shortest[RoundReport] | None = None

    @property
    def verdict(self) -> Verdict:
        verdict = self.deciding.run.verdict
        is_complete = self.exploration.list_steps() and not self.exploration.is_interrupted
        return verdict if is_complete or verdict == "failed" else "inconclusive"

    @property
    def deciding(self) -> RoundReport:
        """The round whose page shows the result: a failure, else a doubt, else the last one."""
        if self.shortest:
            return self.shortest.failure.evidence
        rounds = self.exploration.rounds
        doubted = [played for played in rounds if played.verdict == "inconclusive"]
        return (doubted[0] if doubted and rounds[-1].verdict != "failed" else rounds[-1]).evidence

    @property
    def sentence(self) -> str:
        played = len(self.exploration.list_steps())
        run, _, lost = self.deciding
        if self.verdict == "failed":
            what = f"{lost} never came back" if lost else sentences.describe_verdict(run)
            count = several(played, "step")
            if self.shortest:
                count = f"{len(self.shortest.steps)} of {count}"
            return f"{what}, after {count} (seed {self.seed}{self._describe_replays()})"
        count = f"{played} of {several(self.possible, 'step')}"
        if self.verdict == "passed":
            return f"everything came back after {count}, and no write was lost (seed {self.seed})"
        doubted = len(self.exploration.list_steps("inconclusive"))
        ending = "interrupted after" if self.exploration.is_interrupted else "played"
        return f"{ending} {count}, {doubted} of them without a verdict (seed {self.seed})"

    def _describe_replays(self) -> str:
        words = ""
        if self.shortest and self.shortest.replays:
            replays = self.shortest.replays
            words = f"; {replays.count('failed')} of {len(replays)} replays failed"
            if doubted := replays.count("inconclusive"):
                words += f", and {doubted} had no verdict"
        if self.shrinking == "broken off":
            return f"{words}; the shrinking broke off"
        return words or ("; no replay failed" if self.shrinking else "; not replayed")


def build_run(result: SearchResult, advice: str) -> Run:
    """Return the run of the deciding round with the search's verdict."""
    run = result.deciding.run
    exploration = result.exploration
    record = SearchRecord(
        result.sentence,
        result.seed,
        result.possible,
        played=len(exploration.list_steps()),
        without_verdict=len(exploration.list_steps("inconclusive")),
        found=tuple(map(str, result.shortest.steps)) if result.shortest else (),
        advice=advice,
        lost=result.deciding.lost,
    )
    is_cut_short = exploration.is_interrupted and result.verdict == "inconclusive"
    return replace(
        run,
        verdict=result.verdict,
        remarks=(*run.remarks, *_note_other_rounds(result)),
        facts={**run.facts, "the steps of the search": _describe_rounds(exploration)},
        recorded=replace(run.recorded, search=record),
        # The last run of the same command is only another round.
        invocation=replace(run.invocation, previous="", is_cut_short=is_cut_short),
    )


def save(run: Run, directory: Path) -> Run:
    """Rewrite the report of a round, and return its run. If that fails, its old files stay."""
    samples = {item.lane: run_files.read_samples(directory, item.lane) for item in run.figures}
    contents = {}
    record = record_files.read_record(directory)
    # The round may have passed, but the search is incomplete.
    if record and run.verdict == "inconclusive" and not run.cause:
        doubt = Doubt(DoubtKind.INCOMPLETE, run.recorded.search.sentence)
        record = replace(record, doubts=(*record.doubts, doubt))
        run = rejudge.judge_record(run, record, samples, directory)
        contents[record_files.RECORD_FILE] = record_files.render(record)
    contents[run_files.FILE] = run_files.render(run)
    with paths.staging(directory, contents):
        writer.write(run, samples, directory)
    return run


def _note_other_rounds(result: SearchResult) -> list[str]:
    """Say which steps the page shows, if it is that of one of several rounds."""
    rounds = result.exploration.rounds
    if result.shortest or len(rounds) == 1:
        return []
    index = [played.evidence for played in rounds].index(result.deciding)
    earlier_count = sum(len(played.steps) for played in rounds[:index])
    shown = several(len(rounds[index].steps), "step")
    return [
        f"the table and the timeline show only {shown}, from step {earlier_count + 1} on; "
        "the reports of the other rounds are beside this one"
    ]


def _describe_rounds(exploration: Exploration[RoundReport]) -> str:
    lines = []
    count = 0
    for played in exploration.rounds:
        lines.append(f"the run {played.evidence.directory.name}: {played.verdict}")
        lines += [f"{number}. {step}" for number, step in enumerate(played.steps, count + 1)]
        count += len(played.steps)
    return "\n".join(lines)
