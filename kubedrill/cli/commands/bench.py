"""The command `bench`: measure kubedrill's own speed, memory and disk use, and print a table."""

import contextlib
import os
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict
from functools import partial
from pathlib import Path

from kubedrill.bench import application, compare, images, machine, measure, peer, user_commands
from kubedrill.bench.compare import Bench
from kubedrill.bench.figures import Figure, format_percent
from kubedrill.bench.kind import clusters, image
from kubedrill.cli import json_output
from kubedrill.cluster.config import versions
from kubedrill.cluster.operate import cluster
from kubedrill.cluster.operate.cluster import Platform
from kubedrill.system import dry_run
from kubedrill.system.errors import InvalidSpec, KubedrillError
from kubedrill.system.terminal.console import Console, fail


def bench(
    console: Console,
    *,
    runs: int,
    only: str,
    json_file: str,
    against: Sequence[str],
    beside: str = "",
    as_json: bool = False,
) -> int:
    """Measure figures and print them, or compare two files of figures.

    Args:
        runs: how often each figure is measured.
        only: the only group to measure; '' for the default groups.
        json_file: file that the figures are also written to, after each group; '' for none.
        against: files of saved figures. One file is compared with the new figures. Two files are
            compared with each other, and nothing is measured.
        beside: the peer to measure alternately with kubedrill; '' for none.

    Returns:
        The exit status: 1 if something could not be measured. All other figures are still printed
            and saved.
    """
    _require_valid_flags(runs, against, beside)
    groups = tuple(peer.choose_groups(only)) if beside else measure.choose_groups(only)
    benches = [compare.load(Path(file)) for file in against]
    status = 0
    with json_output.reporting(as_json=as_json) as document:
        if len(benches) < 2:
            benches.append(_measure(console, groups, runs, json_file, beside))
            status = 1 if benches[-1].missing else 0
        document |= compare.describe_for_json(benches[-1])
        if len(benches) == 2:
            old, new = benches
            _print_comparison(console, old, new)
            document["comparison"] = list(map(asdict, compare.compare(old.figures, new.figures)))
        else:
            for line in benches[-1].missing:
                console.line(f"missing: {line}")
    return status


def _measure(
    console: Console, groups: Sequence[str], runs: int, json_file: str, beside: str
) -> Bench:
    """Measure the groups, and print their figures."""
    output_file = Path(json_file) if json_file else None
    if output_file:
        _require_writable(output_file)

    platform = cluster.local_platform(console)
    docker_info = platform.docker.info()
    kubernetes = versions.kubernetes_version(versions.FIXED[versions.DEFAULT])
    sheet = Sheet(machine.describe(docker_info, kubernetes), groups, output_file)
    with user_commands.reserve(platform, console) as commands, contextlib.ExitStack() as cleanup:
        change = f"measure these groups, on clusters of its own: {', '.join(groups)}"
        dry_run.stop_before_change(change)
        if images.GROUP in groups:
            # This group loads test images, which exist in Docker only during the benchmark.
            cleanup.enter_context(images.provide(platform.docker, console.say))
        if beside:
            _measure_beside_kind(platform, console, commands, sheet, groups, runs)
        else:
            _measure_kubedrill(platform, console, commands, sheet, groups, runs)
    return sheet.to_bench()


def _require_valid_flags(runs: int, files: Sequence[str], peer_name: str) -> None:
    if len(files) > 2:
        raise InvalidSpec(
            "more than two files cannot be compared",
            evidence=list(files),
            todo=["name one or two files: kubedrill bench --compare OLD --compare NEW"],
        )
    if runs < 1:
        raise InvalidSpec(
            f"--runs {runs} measures nothing", todo=["use at least 1: kubedrill bench --runs 1"]
        )
    if peer_name and peer_name not in peer.PEERS:
        raise InvalidSpec(
            f"there is no peer '{peer_name}'", todo=[f"choose one of: {', '.join(peer.PEERS)}"]
        )


def _require_writable(file: Path) -> None:
    if not os.access(file.absolute().parent, os.W_OK):
        raise compare.build_unwritable_error(file, "its directory cannot be written to")
    if file.is_dir():
        raise compare.build_unwritable_error(file, "it is a directory")
    if file.is_file() and file.stat().st_size:
        try:
            compare.load(file)
        except KubedrillError:
            raise compare.build_unwritable_error(file, "it has other content") from None


class Sheet:
    """Collects the figures of a running benchmark, and saves them after each group.

    If a group fails, the other groups are still measured. If the benchmark is interrupted, the file
    keeps the finished groups.

    Args:
        described: the description of this machine.
        wanted: the names of the groups that will be measured.
        file: the JSON file to save to; None to save nothing.
    """

    def __init__(
        self, described: Mapping[str, str], wanted: Sequence[str], file: Path | None
    ) -> None:
        self.machine = dict(described)
        self.figures: list[Figure] = []
        self.missing: list[str] = []
        self._unmeasured_groups = list(wanted)
        self._file = file

    def add(self, group: str, take: Callable[[], Sequence[Figure]]) -> None:
        """Measure a group by calling `take`. If that fails, record the group as missing."""
        try:
            self.figures += take()
        except KubedrillError as error:
            fail(error)
            self.note_missing(f"the group {group}: {error.what}")
        self._unmeasured_groups.remove(group)
        if self._file is not None:
            compare.save(self.to_bench(), self._file)

    def note_missing(self, what: str) -> None:
        """Record a line that says which measurement is missing, and why."""
        self.missing.append(what)

    def to_bench(self) -> Bench:
        """Return all figures so far. Groups that are not measured yet are listed as missing."""
        unmeasured = [
            f"the group {group}: the run ended before it" for group in self._unmeasured_groups
        ]
        return Bench(self.machine, tuple(self.figures), (*self.missing, *unmeasured))


def _measure_kubedrill(
    platform: Platform,
    console: Console,
    commands: user_commands.UserCommands,
    sheet: Sheet,
    groups: Sequence[str],
    runs: int,
) -> None:
    """Measure kubedrill alone, and print its figures."""
    sheet.machine["kubernetes"] = measure.prepare(platform, console, groups)
    for group in groups:
        sheet.add(group, partial(measure.measure_group, group, commands, runs, sheet.note_missing))
    _print_figures(console, sheet.to_bench())


def _measure_beside_kind(
    platform: Platform,
    console: Console,
    commands: user_commands.UserCommands,
    sheet: Sheet,
    groups: Sequence[str],
    runs: int,
) -> None:
    """Measure kubedrill and kind alternately, and print their figures side by side."""
    most_control_planes = max(measure.SIZES[group].control_planes for group in groups)
    needs_balancer = most_control_planes > 1
    our_figures: list[Figure] = []
    kind_figures: list[Figure] = []
    with clusters.provide_kind(platform, versions.DEFAULT, console, several=needs_balancer) as kind:
        workarounds = kind.list_workarounds(most_control_planes)
        sheet.machine |= {
            "kubernetes": kind.kubernetes,
            "peer": f"kind {image.read_kind_version()}",
            "help": "; ".join(workarounds) or "none",
        }

        def measure_both(group: str) -> list[Figure]:
            ours, theirs = peer.measure_alternately(
                peer.KubedrillSide(commands), kind, group, runs, console
            )
            our_figures.extend(ours)
            kind_figures.extend(theirs)
            return [*ours, *peer.prefix_names("kind", theirs)]

        for group in groups:
            sheet.add(group, partial(measure_both, group))

    _print_machine(console, sheet.machine)
    for workaround in workarounds:
        console.line(f"kind needed help here: {workaround}")
    _print_side_by_side(console, our_figures, kind_figures)


def _print_side_by_side(
    console: Console, our_figures: Sequence[Figure], kind_figures: Sequence[Figure]
) -> None:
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
    _print_table(console, titles, peer.list_rows(our_figures, kind_figures))
    # If there were too few runs to rule out chance, say how many are needed.
    for line in compare.explain_perhaps(compare.compare(kind_figures, our_figures)):
        console.line(line)


def _print_machine(console: Console, description: Mapping[str, str]) -> None:
    # The value of 'engine' begins with its name.
    facts = [value if key == "engine" else f"{key} {value}" for key, value in description.items()]
    console.line("; ".join(facts))


def _print_figures(console: Console, bench: Bench) -> None:
    _print_machine(console, bench.machine)
    rows = [
        (
            figure.what,
            f"{figure.median:.1f} {figure.unit}",
            f"{figure.low:.1f} to {figure.high:.1f}",
            str(len(figure.values)),
            format_percent(figure.busy),
            format_percent(figure.taken),
            figure.goal,
        )
        for figure in bench.figures
    ]
    titles = (
        "figure",
        "median",
        "spread",
        "runs",
        "cores busy",
        "taken by the hypervisor, at most",
        "goal",
    )
    _print_table(console, titles, rows)


def _print_comparison(console: Console, old: Bench, new: Bench) -> None:
    old_version = old.machine.get("kubedrill", "?")
    new_version = new.machine.get("kubedrill", "?")
    console.line(f"{old_version}, and now {new_version}:")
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
    titles = ("figure", "before", "now", "ratio", "beyond the spread", "hypervisor took over 5 %")
    _print_table(console, titles, rows)
    for line in compare.list_machine_differences(old.machine, new.machine):
        console.line(f"the machines differ, so ratios say little: {line}")
    for line in compare.explain_perhaps(comparisons):
        console.line(line)
    for name in compare.list_unmatched_figures(old.figures, new.figures):
        console.line(f"not in both: {name}")
    for when, bench in (("before", old), ("now", new)):
        for name in bench.missing:
            console.line(f"missing {when}: {name}")


def _print_table(console: Console, titles: Sequence[str], rows: Sequence[Sequence[str]]) -> None:
    stored, shown = application.TOTAL_FIGURE_NAME, application.TOTAL_FIGURE_TITLE
    console.table(titles, [[cell.replace(stored, shown) for cell in row] for row in rows])
