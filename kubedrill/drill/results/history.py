"""Read and write history.jsonl, which has one line for each bring-up, drill and cell of a night.

Figures are comparable only within one *kind* of cluster and of machine.
"""

import json
import math
import re
import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from datetime import UTC, datetime
from functools import cache
from hashlib import sha256
from pathlib import Path
from typing import Annotated, Any, Literal, NamedTuple

from pydantic import AwareDatetime, Field

from kubedrill.cluster.config.network_plugin import NetworkPlugin
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.host.cpu import TimeAndLoad
from kubedrill.cluster.host.timings import UpTimings
from kubedrill.drill.results import old_history
from kubedrill.drill.results.run import ProbeFigures, Run, Step, find_longest_window
from kubedrill.system import formats, paths
from kubedrill.system.errors import KubedrillError
from kubedrill.system.masking.masks import PRIVATE, SECRETS

SCHEMA = 1
# A probe that sent no request for longer than this may have missed an outage, so its figures are
# not recorded. A busy host delays requests by less.
_MAX_UNSAMPLED_SECONDS = 5.0
# Values of `Record.name` for records that are not drills.
BRING_UP = "bring-up"
HOLLOW = "hollow nodes"
# Precedes the project at the end of the kind of a cluster, if the run belongs to a user's night.
_PROJECT_TAG = " project="
# Settings that `_list_unusual_settings` ignores: either `kind_of_cluster` lists them separately, or
# they do not affect any figure.
_SUBNETS = ("pod_subnet", "service_subnet", "pod_subnet_v6", "service_subnet_v6")
_IGNORED_SETTINGS = {
    "name",
    "reach",
    "kubernetes",
    "control_planes",
    "workers",
    "provider",
    "proxy_mode",
    "etcd",
    *_SUBNETS,
}
# The random part of a pod's name, and the number of a node. Which node leads or is chosen differs
# from run to run.
_POD_NAME_SUFFIX = re.compile(r"-[0-9a-f]{8,10}-[a-z0-9]{5}\b")
_NUMBERED_NODE = re.compile(r"\b(control-plane|worker)-\d+\b")
# A finite number. Python's JSON parser also accepts true, NaN and Infinity, which would break the
# medians.
_Number = Annotated[float, Field(strict=True, allow_inf_nan=False)]


@dataclass(frozen=True)
class Record:
    """Measurements of one run. A bring-up is recorded only if it succeeded.

    Args:
        at: when the run began, as in 2026-11-30T02:17:00. Other forms of ISO 8601 would not sort
            correctly as text.
        name: BRING_UP, HOLLOW, or the name of a drill.
        cluster: the result of `kind_of_cluster`.
        machine: the result of `kind_of_machine`.
        figures: seconds, keyed by what was measured. The key 'took' is the run's duration.
        busy: the share (0 to 1) of CPU time in which the host was not idle.
        stolen: the share of CPU time that the hypervisor took.
        judged: the figures on which the drill sets limits; None if all count, as in a bring-up.
    """

    at: Annotated[str, Field(pattern=r"^[0-9]{4}-[0-9]{2}-[0-9]{2}")]
    name: str
    kubernetes: Annotated[str, Field(pattern=r"^v?[0-9]+\.[0-9]+(\..*)?$")]
    cluster: str
    machine: str
    verdict: str
    figures: Mapping[str, _Number]
    busy: _Number | None = None
    stolen: _Number | None = None
    judged: Mapping[str, _Number] | None = None

    @property
    def trend_figures(self) -> Mapping[str, float]:
        """The figures that trends show: the duration and the judged ones, or else all."""
        if self.judged is None:
            return self.figures
        figures = dict(self.judged)
        if "took" in self.figures:
            figures["took"] = self.figures["took"]
        return figures


@dataclass(frozen=True)
class CellRecord:
    """The verdict of a night's cell. Unlike a `Record`, it exists even if the drill crashed.

    Args:
        at: when its part of the night began.
        night: the name of the night's plan.
        project: as in that plan.
    """

    at: AwareDatetime
    night: str
    row: str
    variant: Mapping[str, str]
    verdict: Annotated[str, Field(pattern="^(passed|inconclusive|error|failed)$")]
    kind: Literal["cell"] = "cell"
    project: str = ""


class ParsedHistory(NamedTuple):
    """The parsed content of the history file.

    Args:
        records: oldest first, and without duplicates.
        passed_over: the number of lines that are no records.
    """

    records: tuple[Record, ...]
    passed_over: int


def file() -> Path:
    return paths.state() / "history.jsonl"


def append(record: Record, target: Path | None = None) -> None:
    line = json.dumps({"schema": SCHEMA, **asdict(record)})
    # A night publishes its lines, and CI the whole file.
    _append_line(PRIVATE.in_json(SECRETS.in_json(line)), target or file())


def append_timings(timings: UpTimings | None) -> None:
    """Record what `up` has measured. A repair has no timings."""
    if timings is None:
        return
    for name, taken in ((BRING_UP, timings.bring_up), (HOLLOW, timings.hollow_nodes)):
        if taken is not None:
            append(
                build_bring_up_record(
                    timings.spec, taken, timings.machine, made=timings.tags, name=name
                )
            )


def format_cell(record: CellRecord) -> str:
    content = {"schema": SCHEMA, **asdict(record)}
    if not record.project:  # an old night that is joined again must give the line that it gave
        del content["project"]
    return json.dumps(content, default=datetime.isoformat)


def qualify_entry(entry: str, project: str) -> str:
    """Return the name under which an entry of a nightly file has its series of figures."""
    return f"{entry}{_PROJECT_TAG}{project}" if entry and project else entry


def add_missing_lines(lines: Iterable[str]) -> None:
    """Append those lines that the history does not have yet."""
    missing = dict.fromkeys(lines)
    for line in read_lines():
        missing.pop(line, None)
    for line in missing:
        _append_line(line, file())


def _append_line(line: str, target: Path) -> None:
    with target.open("a+b", buffering=0) as sink:
        # A killed process may have left half a line. If so, end that line first.
        sink.seek(max(sink.tell() - 1, 0))
        missing_newline = "" if sink.read(1) in (b"", b"\n") else "\n"
        # The whole line is one write, so lines that other processes append at the same time come
        # before or after it.
        sink.write(f"{missing_newline}{line}\n".encode())


def read(source: Path | None = None) -> tuple[Record, ...]:
    """Return all records, oldest first and without duplicates.

    Lines that are no records are ignored.
    """
    return parse_history(source).records


def parse_history(source: Path | None = None) -> ParsedHistory:
    """Return all records, and the number of lines that are no records."""
    records_by_line = {}
    invalid_count = 0
    for line in read_lines(source):
        record = parse_run(line)
        if record:
            records_by_line[line] = record
        elif not _parse_cell(line):
            invalid_count += 1
    records = sorted(records_by_line.values(), key=lambda record: record.at)
    return ParsedHistory(_adopt_runs(records), invalid_count)


def _adopt_runs(records: Sequence[Record]) -> tuple[Record, ...]:
    """Give each series without a project to the first project that has continued it."""
    heirs: dict[tuple[str, str], str] = {}
    for record in records:
        kind, _, project = record.cluster.rpartition(_PROJECT_TAG)
        if kind and project:
            heirs.setdefault((record.name, kind), record.cluster)
    adopted = []
    for record in records:
        heir = heirs.get((record.name, record.cluster))
        adopted.append(replace(record, cluster=heir) if heir else record)
    return tuple(adopted)


def read_lines(source: Path | None = None) -> Iterator[str]:
    source = source or file()
    if not source.exists():
        return
    try:
        # All records are kept in memory, as those of a document are.
        yield from filter(str.strip, formats.read_lines(source, formats.MAX_DOCUMENT_BYTES))
    except ValueError as error:
        move = shlex.join(["mv", str(source), f"{source}.broken"])
        raise KubedrillError(
            "the history cannot be read", evidence=[str(error)], todo=[f"start a new file: {move}"]
        ) from error


def read_cells() -> list[CellRecord]:
    """Return the verdicts of all nights' cells, oldest first."""
    records = filter(None, map(_parse_cell, read_lines()))
    return sorted(records, key=lambda record: record.at)


@cache
def _parse_cell(line: str) -> CellRecord | None:
    try:
        content = formats.parse_json(line)
        record = formats.find_adapter(CellRecord).validate_python(content)
    except ValueError:
        return None
    return record if content.get("schema") == SCHEMA else None


@cache  # a night reads the history after each drill
def parse_run(line: str) -> Record | None:
    """Return the record of a line; None if the line is no record.

    Fields that a later version may add are ignored.
    """
    try:
        content = formats.parse_json(line)
        old_history.migrate(content)
        record = formats.find_adapter(Record).validate_python(content)
        # A time without an equivalent in UTC, such as late in the year 9999, cannot be drawn.
        moment = datetime.fromisoformat(record.at)
        moment.replace(tzinfo=moment.tzinfo or UTC).astimezone(UTC)
    except formats.DAMAGE:
        return None
    return record if content.get("schema") == SCHEMA else None


def build_run_record(
    run: Run, made: Sequence[str] = (), taken: TimeAndLoad | None = None, entry: str = ""
) -> Record:
    """Return the record of a drill: its duration, its waits, and the figures of its probes.

    Args:
        made: as in `kind_of_cluster`.
        taken: the host's CPU usage during the run.
        entry: the run's name in a nightly file. Two entries may run one drill with other runbooks
            or limits, so each has series of its own.
    """
    spec = ClusterSpec.from_json(json.dumps(dict(run.cluster)))
    properties = [*made, f"endpoint={run.endpoint.name}"] if run.endpoint.name else made
    if entry:
        properties = [*properties, f"entry={entry}"]
    if run.recorded.cuts.after:
        properties = [*properties, f"cut={run.recorded.cuts.after}"]
    figures = {
        "took": run.duration,
        **_measure_waits(run.steps, spec.name),
        **_measure_probes(run, spec.name),
    }
    return Record(
        at=run.started,
        name=run.drill,
        kubernetes=run.kubernetes,
        cluster=kind_of_cluster(spec, properties),
        machine=kind_of_machine(run.machine),
        verdict=run.verdict,
        figures=figures,
        **_cpu_shares(taken),
    )


def _measure_probes(run: Run, cluster: str) -> dict[str, float]:
    """Return each probe's longest gap and its recoveries, unless they had not ended."""
    titles = {probe.name: probe.title for probe in run.lanes}
    longest: dict[str, float] = {}
    for figures in run.figures:
        has_unmeasured_time = any(gap.silent > _MAX_UNSAMPLED_SECONDS for gap in figures.gaps)
        if not figures.samples or has_unmeasured_time:
            continue
        # Each control-plane node has its own probe. Without the node's number they all share one
        # title, under which the worst figure is kept.
        title = _without_random_parts(titles.get(figures.lane, figures.lane), cluster)
        for prefix, seconds in _list_probe_figures(figures):
            name = prefix + title
            longest[name] = max(seconds, longest.get(name, 0.0))
    return {name: seconds for name, seconds in longest.items() if math.isfinite(seconds)}


def _list_probe_figures(figures: ProbeFigures) -> Iterator[tuple[str, float]]:
    """Yield the figures of a probe, each with the beginning of its name.

    An outage or a recovery that had not ended is infinite.
    """
    _, end = find_longest_window(figures.windows)
    was_down_at_end = bool(figures.windows) and figures.is_unfinished(end)
    yield "longest gap: ", math.inf if was_down_at_end else figures.longest
    for recovery in figures.recoveries:
        if recovery.after == "undo" or not recovery.samples:
            continue
        seconds = math.inf if recovery.seconds is None else round(recovery.seconds, 2)
        if recovery.fault:  # faults count from 1, and 0 means that the run had none
            yield f"recovery from fault {recovery.fault}: ", seconds
        else:
            yield "longest recovery: ", seconds


def build_bring_up_record(
    spec: ClusterSpec,
    taken: TimeAndLoad,
    machine: str,
    *,
    made: Sequence[str] = (),
    name: str = BRING_UP,
) -> Record:
    """Return the record of a bring-up: how long it took, from built images to all nodes Ready.

    Args:
        taken: the duration and the host's CPU usage.
        machine: a description of the host; see `kind_of_machine`.
        made: as in `kind_of_cluster`.
    """
    return Record(
        at=datetime.now(UTC).isoformat(timespec="seconds"),
        name=name,
        kubernetes=spec.version(),
        cluster=kind_of_cluster(spec, made),
        machine=kind_of_machine(machine),
        verdict="passed",
        figures={"took": round(taken.seconds, 1)},
        **_cpu_shares(taken),
    )


def kind_of_cluster(spec: ClusterSpec, made: Sequence[str] = ()) -> str:
    """Return the kind of a cluster: '3+2 docker iptables', then each unusual setting.

    Args:
        made: the cluster's `measurement_tags`, and other properties that the spec does not tell.
    """
    etcd = ["external-etcd"] if spec.etcd == "external" else []
    shape = f"{spec.control_planes}+{spec.workers} {spec.provider} {spec.proxy_mode}"
    return " ".join([shape, *etcd, *_list_unusual_settings(spec), *made])


def _list_unusual_settings(spec: ClusterSpec) -> Iterator[str]:
    """Yield the settings that differ from the defaults, such as 'hollow=1000'."""
    settings = _normalize_settings(spec)
    defaults = dict(_flatten("", ClusterSpec().model_dump(by_alias=True)))
    for key, value in _flatten("", settings):
        if value != defaults.get(key):
            yield f"{key}={value}"


def _normalize_settings(spec: ClusterSpec) -> dict[str, Any]:
    """Return the settings in a short form that is equal for comparable clusters."""
    settings = spec.model_dump(by_alias=True, exclude=_IGNORED_SETTINGS)
    # The driver 'auto' means KVM or emulation, so treat all three as the default. The property
    # EMULATED tells them apart.
    if settings["vm"]["driver"] != "virtualbox":
        settings["vm"]["driver"] = "auto"
    # The image changes with every version, so it must not distinguish kinds of clusters.
    settings["hostCluster"].pop("image")
    if isinstance(spec.network, NetworkPlugin):
        plugin = spec.network.without_directories()
        settings["network"] = "-".join(filter(None, [plugin.chart, plugin.version, plugin.digest]))
    imported = settings.pop("imported")
    settings |= {key: imported.get(key) for key in ("files", "edits", "corefile")}
    for key in ("nodes", "extraVolumes", "files", "edits", "corefile"):
        # These are too long to read. A hash is enough to tell them apart.
        long_value = settings.pop(key)
        if long_value:
            settings[key] = sha256(json.dumps(long_value, sort_keys=True).encode()).hexdigest()[:8]
    return settings


def _flatten(prefix: str, settings: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield each value of nested mappings with its path: 'extraArgs.etcd.quota-backend-bytes'."""
    for key, value in settings.items():
        if isinstance(value, Mapping):
            yield from sorted(_flatten(f"{prefix}{key}.", value))
        else:
            yield f"{prefix}{key}", str(value)


def _cpu_shares(taken: TimeAndLoad | None) -> dict[str, Any]:
    shares = {"busy": taken.busy, "stolen": taken.stolen} if taken else {}
    return {name: round(share, 3) for name, share in shares.items() if share is not None}


def kind_of_machine(text: str) -> str:
    """Shorten a host's description, so that comparable hosts get the same text.

    For '2 cores, 24105 MiB, ...' the result is like '2 cores, 24 GiB, cgroup v1'.
    """
    cores = re.search(r"\d+ cores", text)
    memory = re.search(r"(?P<mib>\d+) MiB", text)
    cgroup = re.search(r"cgroup v\d", text)
    parts = []
    if cores:
        parts.append(cores[0])
    if memory:
        parts.append(f"{round(int(memory['mib']) / 1024)} GiB")
    if cgroup:
        parts.append(cgroup[0])
    return ", ".join(parts)


def _without_random_parts(text: str, cluster: str) -> str:
    """Return a text without the parts that differ in each run."""
    text = text.replace(f"{cluster}-", "")
    text = _POD_NAME_SUFFIX.sub("", text)
    return _NUMBERED_NODE.sub(r"\1", text)


def _measure_waits(steps: Iterable[Step], cluster: str) -> dict[str, float]:
    """Return how long each wait of a drill took after the first fault, keyed by the awaited state.

    If the drill waited for the same state again, the key gets a number: 'state (2)'.
    """
    seconds_by_wait: dict[str, float] = {}
    for step in steps:
        is_after_fault = step.phase in ("fault", "heal", "converge")
        if step.kind != "wait" or step.measured is None or not is_after_fault:
            continue
        text = _without_random_parts(step.text, cluster)
        name = text
        number = 1
        while name in seconds_by_wait:
            number += 1
            name = f"{text} ({number})"
        seconds_by_wait[name] = round(step.measured, 2)
    return seconds_by_wait
