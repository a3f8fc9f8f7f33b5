"""The task `invoke bench`: measure, print and compare figures."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path

from kubedrill.bench import compare, images, machine, measure, peer, user_commands
from kubedrill.bench.compare import Bench
from kubedrill.bench.figures import Figure, percent
from kubedrill.bench.kind import clusters, image
from kubedrill.clusters import cluster
from kubedrill.clusters.cluster import Platform
from kubedrill.config import versions
from kubedrill.errors import InvalidSpec, KubedrillError
from kubedrill.results import stored_words
from kubedrill.system import dry_run
from kubedrill.terminal.console import Console, fail


def bench(
    console: Console,
    *,
    runs: int,
    only: str,
    json_file: str,
    against: Sequence[str],
    beside: str = "",
) -> int:
    """Measure figures and print them, or compare two files of figures.

    Args:
        json_file: file that the figures are also written to, after each group; '' for none.
        against: files of figures. One file is compared with the new figures. Two files are compared
            with each other, and nothing is measured.
        beside: a peer (kind) to measure in turn with kubedrill; '' for none.

    Returns:
        The exit status: 1 if something could not be measured. All other figures are still printed
        and saved.
    """
    if len(against) > 2:
        raise InvalidSpec(
            "more than two files cannot be compared",
            evidence=list(against),
            todo=["name one or two files: invoke bench --compare OLD --compare NEW"],
        )
    if runs < 1:
        raise InvalidSpec(
            f"--runs {runs} measures nothing", todo=["use at least 1: invoke bench --runs 1"]
        )
    if beside and beside not in peer.PEERS:
        raise InvalidSpec(
            f"there is no peer '{beside}'", todo=[f"choose one of: {', '.join(peer.PEERS)}"]
        )
    wanted = tuple(peer.sizes(only)) if beside else measure.groups(only)
    given = [compare.load(Path(file)) for file in against]
    if len(given) == 2:
        _compare(console, given[0], given[1])
        return 0
    if json_file and not os.access(Path(json_file).absolute().parent, os.W_OK):
        raise compare.unwritable(Path(json_file), "its directory cannot be written to")
    if json_file and Path(json_file).is_dir():
        raise compare.unwritable(Path(json_file), "it is a directory")
    platform = cluster.local_platform(console)
    described = machine.describe(
        platform.docker.info(), versions.kubernetes_version(versions.FIXED[versions.DEFAULT])
    )
    sheet = Sheet(described, wanted, Path(json_file) if json_file else None)
    with user_commands.alone(platform, console) as commands, contextlib.ExitStack() as provided:
        change = f"measure these groups, on clusters of its own: {', '.join(wanted)}"
        dry_run.stop_before_change(change)
        if images.GROUP in wanted:
            provided.enter_context(images.provide(platform.docker, console.say))
        if beside:
            _beside_kind(platform, console, commands, sheet, wanted, runs)
        else:
            sheet.machine["kubernetes"] = measure.prepare(platform, console, wanted)
            for group in wanted:
                sheet.add(group, partial(measure.take, group, commands, runs, sheet.left_out))
            _table(console, sheet.bench())
    if given:
        _compare(console, given[0], sheet.bench())
    else:
        for line in sheet.missing:
            console.line(f"missing: {line}")
    return 1 if sheet.missing else 0


class Sheet:
    """Figures measured so far.

    If a group fails, the other groups are still measured. If the run ends early, the file keeps the
    groups before that.
    """

    def __init__(
        self, described: Mapping[str, str], wanted: Sequence[str], file: Path | None
    ) -> None:
        self.machine = dict(described)
        self.figures: list[Figure] = []
        self.missing: list[str] = []
        self._to_do, self._file = list(wanted), file

    def add(self, group: str, take: Callable[[], Sequence[Figure]]) -> None:
        """Measure the figures of a group, or record why they are missing."""
        try:
            self.figures += take()
        except KubedrillError as error:
            fail(error)
            self.left_out(f"the group {group}: {error.what}")
        self._to_do.remove(group)
        if self._file is not None:
            compare.save(self.bench(), self._file)

    def left_out(self, what: str) -> None:
        """Record what is missing, and why."""
        self.missing.append(what)

    def bench(self) -> Bench:
        """Return all figures so far. Groups that are not measured yet are listed as missing."""
        ahead = [f"the group {group}: the run ended before it" for group in self._to_do]
        return Bench(self.machine, tuple(self.figures), (*self.missing, *ahead))


def _beside_kind(
    platform: Platform,
    console: Console,
    commands: user_commands.Fresh,
    sheet: Sheet,
    wanted: Sequence[str],
    runs: int,
) -> None:
    several = max(measure.SIZES[group][0] for group in wanted)
    ours: list[Figure] = []
    theirs: list[Figure] = []
    with clusters.here(platform, versions.DEFAULT, console, several=several > 1) as kind:
        helps = kind.helps(several)
        told = {
            "kubernetes": kind.kubernetes,
            "peer": f"kind {image.version()}",
            "help": "; ".join(helps) or "none",
        }
        sheet.machine |= told

        def take(group: str) -> list[Figure]:
            mine, others = peer.in_turn(peer.Ours(commands), kind, group, runs, console)
            ours.extend(mine)
            theirs.extend(others)
            return [*mine, *peer.named("kind", others)]

        for group in wanted:
            sheet.add(group, partial(take, group))
    _machine(console, sheet.machine)
    for text in helps:
        console.line(f"kind needed help here: {text}")
    titles = (
        "figure",
        "kubedrill",
        "spread",
        "kind",
        "spread",
        "ratio",
        "beyond the spread",
        "goal for the ratio",
        "hypervisor took over 5 %",
    )
    _print(console, titles, peer.rows(ours, theirs))
    for comparison in compare.explained(compare.compare(theirs, ours)):
        console.line(comparison)


def _machine(console: Console, described: Mapping[str, str]) -> None:
    console.line(
        "; ".join(stored_words.current(f"{key} {value}") for key, value in described.items())
    )


def _table(console: Console, bench: Bench) -> None:
    _machine(console, bench.machine)
    rows = [
        (
            figure.what,
            f"{figure.median:.1f} {figure.unit}",
            f"{figure.low:.1f} to {figure.high:.1f}",
            str(len(figure.values)),
            percent(figure.busy),
            percent(figure.taken),
            figure.goal,
        )
        for figure in bench.figures
    ]
    _print(
        console,
        (
            "figure",
            "median",
            "spread",
            "runs",
            "cores busy",
            "taken by the hypervisor, at most",
            "goal",
        ),
        rows,
    )


def _compare(console: Console, old: Bench, new: Bench) -> None:
    names = [bench.machine.get("kubedrill", "?") for bench in (old, new)]
    console.line(f"{names[0]}, and now {names[1]}:")
    comparisons = compare.compare(old.figures, new.figures)
    rows = [
        (
            comparison.what,
            f"{comparison.old:.1f} {comparison.unit}",
            f"{comparison.new:.1f} {comparison.unit}",
            "" if comparison.ratio is None else f"{comparison.ratio:.2f}",
            comparison.word,
            comparison.taken,
        )
        for comparison in comparisons
    ]
    _print(
        console,
        ("figure", "before", "now", "ratio", "beyond the spread", "hypervisor took over 5 %"),
        rows,
    )
    for line in compare.unlike(old.machine, new.machine):
        console.line(f"the machines differ, so ratios say little: {line}")
    for line in compare.explained(comparisons):
        console.line(line)
    for what in compare.only_in_one(old.figures, new.figures):
        console.line(f"not in both: {what}")
    for when, bench in (("before", old), ("now", new)):
        for what in bench.missing:
            console.line(f"missing {when}: {what}")


def _print(console: Console, titles: Sequence[str], rows: Sequence[Sequence[str]]) -> None:
    """Print figures. Files name them in the words of their release."""
    console.table(titles, [[stored_words.current(cell) for cell in row] for row in rows])
