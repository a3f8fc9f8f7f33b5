"""Measure a Service with the user's own client program during a rehearsal.

The client prints a line that begins with 'ok' or 'fail' for each operation. These lines are read
from the container's log files on the node.
"""

import base64
import contextlib
import itertools
import json
import math
import re
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from typing import Any, NamedTuple

from kubedrill.apps.rehearsal.install import adjustments
from kubedrill.apps.rehearsal.install.site import Site
from kubedrill.apps.rehearsal.plan.settings import UserClient
from kubedrill.apps.rehearsal.play import quotes
from kubedrill.apps.rehearsal.play.sources import BrokenSource, SampleSource
from kubedrill.cluster.kube import objects
from kubedrill.cluster.kube.objects import Object
from kubedrill.drill.judge import failures
from kubedrill.drill.judge.services.record import CLIENT_TIMEOUT_SECONDS, TableRow
from kubedrill.drill.judge.verdict import Inconclusive
from kubedrill.drill.probes import in_pod, manifest
from kubedrill.drill.probes.resources import build_resources
from kubedrill.drill.results.run import ProbeInfo, Sample
from kubedrill.drill.run.lab import Lab
from kubedrill.system.errors import KubedrillError, TimedOut

# Matches a result in a CRI log: 'TIMESTAMP STREAM FLAG ok'. The rest of the line is never read,
# because it may hold a password.
_RESULT_PATTERN = r"^[^ ]+ std(out|err) [FP] (ok\b|fail)"
# Prints the newest results, and then the node's clock. $1 is the directory of the container's log,
# $2 the argument of `tail -n`, and $3 a Unix time: files that have not changed since are skipped.
# The kubelet renames full log files, compresses older ones, and deletes the oldest.
_READ_RESULTS_SCRIPT = f"""\
cd "$1" && zcat -f /dev/null $(ls -tr $(find . -type f ! -name '*.tmp' -newermt "@$3")) |
    grep -aioE '{_RESULT_PATTERN}' | tail -n "$2"
date +%s.%N"""
# Arguments of `tail -n`.
_NEWEST_LINES = "50"
_ALL_LINES = "+1"
# Seconds between two reads of the new results. The kubelet rotates a log every 10 s at most, and
# keeps at least one rotated part.
_SAVE_INTERVAL_SECONDS = 8
# The usual seconds between two results. A long failed operation counts once for each interval.
_INTERVAL_SECONDS = 1.0
# A failed operation counts as a timeout if it took this many seconds more than the last good one.
_SHORTEST_TIMEOUT = 0.9
# Seconds in which a client must have its first results, and how many in a row must be good.
_FIRST_RESULT_SECONDS = 45
_GOOD_IN_A_ROW = 3
_OUTPUT_HINT = "it must print a line that begins with 'ok' or 'fail' for each operation, and go on"


class _LogExcerpt(NamedTuple):
    """Result lines from a client's log, with the times that `parse` needs for them."""

    lines: list[str]
    run_start: float
    now: float


def parse(lines: Iterable[str], run_start: float, now: float) -> list[Sample]:
    """Return the samples for a client's log lines, from the first success on.

    An operation is taken to start when the previous one ends.

    Args:
        run_start: the Unix time at which the run started, by the node's clock.
        now: the seconds since the run started. If the last result is more than
            `CLIENT_TIMEOUT_SECONDS` seconds older, the open operation counts as failed.
    """
    results = []
    for line in lines:
        result = re.match(_RESULT_PATTERN, line, re.IGNORECASE)
        if result:
            end = _read_time(line) - run_start
            _stream, first_word = result.groups()
            results.append((end, first_word.lower() == "ok"))
    samples: list[Sample] = []
    usual_seconds = 0.0
    for end, succeeded in sorted(results):
        if samples:
            start = samples[-1].end
            samples += _build_samples(start, end, usual_seconds, succeeded=succeeded)
            usual_seconds = end - start if succeeded else usual_seconds
        elif succeeded:
            samples.append(Sample(end, end, "ok"))
    if samples and now - samples[-1].end > CLIENT_TIMEOUT_SECONDS:
        samples += _build_samples(samples[-1].end, now, usual_seconds, succeeded=False)
    return samples


def _read_time(line: str) -> float:
    return datetime.fromisoformat(line.partition(" ")[0]).timestamp()


def _build_samples(
    start: float, end: float, usual_seconds: float, *, succeeded: bool
) -> list[Sample]:
    """Return the samples of one operation. A long failed one is split into one per interval.

    A client sends nothing while it waits, so one failure stands for all that time.

    Args:
        usual_seconds: the seconds that the last successful operation took.
    """
    seconds = end - start
    if succeeded and seconds <= CLIENT_TIMEOUT_SECONDS:
        return [Sample(start, end, "ok")]
    detail = "the client's operation failed"
    if seconds > CLIENT_TIMEOUT_SECONDS:
        detail = f"the client had no result within {CLIENT_TIMEOUT_SECONDS:g} s"
    has_waited = seconds > min(usual_seconds + _SHORTEST_TIMEOUT, CLIENT_TIMEOUT_SECONDS)
    failure = failures.TIMEOUT if has_waited else failures.OPERATION
    count = max(1, math.floor(seconds / _INTERVAL_SECONDS))
    moments = [start + seconds * number / count for number in range(count)]
    return [
        Sample(moment, moment + seconds / count, "failed", detail, failure) for moment in moments
    ]


def build_pod(client: UserClient, name: str, node: str) -> dict[str, Any]:
    """Return the pod of a client. It finds Services by the short names of their namespace."""
    namespace = client.service.partition("/")[0]
    container: dict[str, Any] = {
        "name": "client",
        "image": client.image,
        "imagePullPolicy": "IfNotPresent",
        # The command may hold a token, so the kubelet fills it in from the pod's Secret.
        "command": [f"$({variable})" for variable in _list_command_words(client)],
        "envFrom": [{"secretRef": {"name": name}}],
        # The user's command may start a JVM.
        "resources": build_resources(mebibytes=512, is_busy=True),
    }
    pod = adjustments.build_helper_pod(name, node, container)
    pod["spec"]["restartPolicy"] = "Never"
    pod["spec"]["dnsConfig"] = {"searches": [f"{namespace}.svc.cluster.local"]}
    return pod


def build_secret(client: UserClient, name: str, data: Mapping[str, str]) -> dict[str, Any]:
    """Return the Secret of a client's pod: its command, and the `data` of the user's Secret."""
    words = {
        variable: base64.b64encode(word.encode()).decode()
        for variable, word in _list_command_words(client).items()
    }
    metadata = {"name": name, "namespace": manifest.NAMESPACE}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": {**data, **words}}


def _list_command_words(client: UserClient) -> dict[str, str]:
    return {f"KUBEDRILL_WORD_{index}": word for index, word in enumerate(client.command)}


class _RunningClient:
    """Reads the results of one pod of a client."""

    def __init__(self, lab: Lab, row: TableRow, pod_name: str) -> None:
        self._lab = lab
        self._saved_lines: set[str] = set()
        # No result before this line is missing from the saved ones.
        self._last_whole_line = ""
        self._save_lock = threading.Lock()
        self._row = row
        self._pod_name = pod_name
        self.has_ended = threading.Event()
        self.probe = ProbeInfo(
            row.probe_name, f"{row.name}: your client", _INTERVAL_SECONDS, "service", "kept"
        )

    def is_failing(self) -> bool:
        """Return whether the newest operations have failed, or are overdue.

        Raises:
            Inconclusive: the client has ended, so nothing measures its Service.
        """
        lines, run_start, now = self._read_log(lines=_NEWEST_LINES)
        newest = parse(lines, run_start, now)[-_GOOD_IN_A_ROW:]
        good = [sample for sample in newest if sample.outcome == "ok"]
        return len(good) < _GOOD_IN_A_ROW or self._lab.now() - good[-1].end > 2 * _INTERVAL_SECONDS

    def collect(self) -> Sequence[Sample]:
        """Return all samples so far.

        Raises:
            BrokenSource: the client has ended, or results were deleted before they were saved.
        """
        # Read twice: one read may miss a file that the kubelet is just rotating.
        self.save()
        _, run_start, now = self.save()
        with self._save_lock:
            lines = list(self._saved_lines)
            is_whole = max(lines, key=_read_time, default="") == self._last_whole_line
        if not is_whole:
            raise BrokenSource(
                f"results of the client of {self._row.service} are lost: "
                "the kubelet removed them from its log"
            )
        return parse(lines, run_start, now)

    def save(self) -> _LogExcerpt:
        """Keep the new results, before the kubelet deletes the oldest part of the log."""
        with self._save_lock:
            known = self._last_whole_line
            excerpt = self._read_log(_ALL_LINES, since=_read_time(known) - 1 if known else 0)
            self._saved_lines.update(excerpt.lines)
            if not known or known in excerpt.lines:
                self._last_whole_line = max(self._saved_lines, key=_read_time, default="")
        return excerpt

    def delete(self) -> None:
        self.has_ended.set()
        flags = (f"--namespace={manifest.NAMESPACE}", "--ignore-not-found")
        self._lab.kubectl_retrying("delete", "pod", *flags, self._pod_name)

    def explain(self, problem: str) -> BrokenSource:
        """Return the error for a client that does not work, with the end of its output."""
        pod = self._find_pod()
        lines = quotes.read_log(self._lab, pod, "--tail=3") if pod else []
        log = quotes.shorten_to_one_line(self._lab, lines)
        why = objects.find_obstacle(pod).why
        parts = [f"the client of {self._row.service} {problem}", why]
        parts.append(f"it printed: {log}" if log else "it printed nothing")
        return BrokenSource("; ".join(filter(None, [*parts, _OUTPUT_HINT])))

    def _find_pod(self) -> Object:
        path = f"/api/v1/namespaces/{manifest.NAMESPACE}/pods"
        selector = f"metadata.name={self._pod_name}"
        pods = self._lab.read(lambda: self._lab.api.items(path, fieldSelector=selector))
        return pods[0] if pods else {}

    def _read_log(self, lines: str, since: float = 0) -> _LogExcerpt:
        """Read the client's result lines from its node.

        Args:
            lines: `_NEWEST_LINES` or `_ALL_LINES`.
            since: a Unix time of the node. Earlier results may be left out.
        """
        pod = self._find_pod()
        if not pod or pod["status"].get("phase") in ("Succeeded", "Failed"):
            raise self.explain("has ended")
        name = f"{manifest.NAMESPACE}_{self._pod_name}_{pod['metadata']['uid']}"
        command = [
            "sh",
            "-c",
            _READ_RESULTS_SCRIPT,
            "sh",
            f"{in_pod.POD_LOGS_DIRECTORY}/{name}/client",
            lines,
            str(int(since)),
        ]
        output = self._lab.node(pod["spec"]["nodeName"]).run(command, show=False).stdout
        now = self._lab.now()
        *log, clock = output.splitlines()
        return _LogExcerpt(log, run_start=float(clock) - now, now=now)


class _ClientSource:
    """Joins the results of the pods in which a client has run. Implements `SampleSource`."""

    def __init__(self, start: Callable[[str], _RunningClient], first: _RunningClient) -> None:
        self._start = start
        self._running = first
        self._earlier: Sequence[Sample] = ()
        self.probe = first.probe

    def is_failing(self) -> bool:
        return self._running.is_failing()

    def collect(self) -> Sequence[Sample]:
        handover = self._earlier[-1].end if self._earlier else -math.inf
        later = [sample for sample in self._running.collect() if sample.end > handover]
        return [*self._earlier, *later]

    def move(self, node: str) -> None:
        successor = self._start(node)
        self._earlier = self.collect()
        self._running.delete()
        self._running = successor


@contextlib.contextmanager
def run(
    lab: Lab, site: Site, client: UserClient, row: TableRow, number: int
) -> Iterator[SampleSource]:
    """Run a client during a `with` block. The block begins once its operations succeed.

    Args:
        number: makes the pod's name unique.

    Raises:
        Inconclusive: the client's Secret is missing, or it fails even before any fault.
    """
    data = _read_secret(lab, client) if client.secret else {}
    first_name = f"client-{number}"
    later_names = (f"{first_name}-{later}" for later in itertools.count(2))
    with contextlib.ExitStack() as undo:

        def start(name: str, node: str) -> _RunningClient:
            added = [build_secret(client, name, data), build_pod(client, name, node)]
            undo.enter_context(adjustments.add_objects(lab, site.console, added))
            running = _RunningClient(lab, row, name)
            try:
                lab.poll(
                    running.is_failing, lambda fails: (not fails, ""), within=_FIRST_RESULT_SECONDS
                )
            except TimedOut as error:
                when = "before any fault" if name == first_name else f"on {node}"
                raise running.explain(f"has no good results {when}") from error
            threading.Thread(target=_keep_saving, args=(running,), name=name, daemon=True).start()
            undo.callback(running.has_ended.set)
            return running

        first = start(first_name, adjustments.find_undisturbed_node(lab).name)
        yield _ClientSource(lambda node: start(next(later_names), node), first)


def _keep_saving(source: _RunningClient) -> None:
    while not source.has_ended.wait(_SAVE_INTERVAL_SECONDS):
        # Ignore errors here: the main thread meets and reports them in its next wait.
        with contextlib.suppress(KubedrillError, BrokenSource):
            source.save()


def _read_secret(lab: Lab, client: UserClient) -> dict[str, str]:
    """Return the data of the Secret that a client names."""
    namespace = client.service.partition("/")[0]
    arguments = ("get", f"--namespace={namespace}", "--output=json", "secret", "--", client.secret)
    result = lab.kubectl(*arguments, check=False)
    if result.status:
        raise Inconclusive(f"the client of {client.service} lacks the Secret {client.secret}")
    return dict(json.loads(result.stdout).get("data", {}))
