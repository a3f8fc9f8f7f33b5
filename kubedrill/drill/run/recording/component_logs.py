"""Read the warnings and errors that the components of a node have logged during a run.

The components are the node's services, and the pods of Kubernetes and its add-ons. The logs of the
user's own pods are never read here.

A long log is cut in the node. Faults and undos divide the run into periods, and each program keeps
its first and its last lines of each period.
"""

import contextlib
import re
from collections.abc import Callable, Sequence
from datetime import datetime
from itertools import chain
from pathlib import PurePosixPath

from kubedrill.cluster.kube import namespaces
from kubedrill.cluster.nodes.base import KUBERNETES_ROLES, Node
from kubedrill.drill.probes.in_pod import POD_LOGS_DIRECTORY
from kubedrill.drill.results.observed import LogLine
from kubedrill.drill.results.run import FaultSpan
from kubedrill.system import parallel
from kubedrill.system.errors import KubedrillError
from kubedrill.system.masking.masks import SECRETS

# A program's log is whole up to so many lines. About as many more are shared among the periods.
_MAX_LINES = 5000
# The fewest lines that are kept at each end of a period, however many periods there are.
_MIN_EDGE_LINES = 20
_MAX_CHARACTERS = 400
# How klog, containerd, etcd, CoreDNS, HAProxy and systemd mark a warning or an error.
_WARNINGS = (
    " [EWF][0-9][0-9][0-9][0-9] ",
    "level=(warn|error|fatal)",
    '"level":"(warn|error|fatal|panic)"',
    "[[](WARNING|ERROR|FATAL|ALERT)]",
    " is DOWN|no server available",
    "systemd.1.: .*([Ff]ailed|Stopped (kubelet|containerd)|Main process exited)",
)
# Reads lines that begin with their time. `marks` has the start of each period in the same format,
# and `edge` the lines to keep at each of its ends. `container` is empty for the journal, whose
# lines name their program. A cut is printed as 'cut COUNT LAST_TIME FIRST_LINE'.
_CUT_PROGRAM = rf"""
BEGIN {{ periods = split(marks, starts) }}
$1 !~ /^[0-9]/ || $1 "" < starts[1] "" {{ next }}
{{
    program = container ? container : $2
    sub(/(:|\[).*/, "", program)
    for (period = periods; $1 "" < starts[period] ""; period--);
    key = program SUBSEP period
    is_first = ++seen[key] <= edge
    if (++total[program] <= {_MAX_LINES} || is_first) {{ print container $0; next }}
    slot = key SUBSEP (held[key]++ % edge)
    if (slot in last) {{
        if (!omitted[key]++) first_omitted[key] = last[slot]
        until[key] = substr(last[slot], 1, index(last[slot], " ") - 1)
    }}
    last[slot] = $0
}}
END {{
    for (slot in last) print container last[slot]
    for (key in omitted) print "cut", omitted[key], until[key], container first_omitted[key]
}}
"""
# Its arguments are the directory of the pods' logs, `_CUT_PROGRAM` and its `edge`, a date for the
# start of each period, the pattern, the node's services, and the namespaces. It ends with the time.
# A service that was never started logs nothing, so it gets a line at the boot.
_SCRIPT = r"""
pods=$1 cut=$2 edge=$3 dates=$4 pattern=$5 services=$6
shift 6
unix_marks=$(echo "$dates" | date --file=- +%s.%N | xargs)
iso_marks=$(printf '@%s\n' $unix_marks | date --file=- +%FT%T.%N | xargs)
since=${unix_marks%%.*}
booted=$(($(date +%s) - $(ps -o etimes= -p 1)))
for service in $services; do
    systemctl --quiet is-active $service || systemctl --quiet is-enabled $service ||
        echo "$booted.0 systemd: $service is disabled, so it did not start at boot"
done
journalctl --directory=/var/log/journal --quiet --no-hostname --output=short-unix --since=@$since |
    grep --text --extended-regexp "$pattern" |
    awk -v marks="$unix_marks" -v edge=$edge "$cut" || exit
for namespace; do
    for container in "$pods/$namespace"_*/*; do
        [ -d "$container" ] || continue
        files=$(find "$container" -type f ! -name '*.tmp' -newermt @$since)
        [ -z "$files" ] || zcat -f $(ls -tr $files) | grep --text --extended-regexp "$pattern" |
            awk -v marks="$iso_marks" -v edge=$edge -v container="$container " "$cut" || exit
    done
done
date +%s.%N
"""
_CUT_LINE = re.compile(r"cut (?P<count>\d+) (?P<until>\S+) (?P<line>.*)")
_JOURNAL_LINE = re.compile(r"(?P<time>\d+\.\d+) (?P<source>[^\s\[:]+)\S*: (?P<text>.*)")
_POD_LINE = re.compile(r"(?P<directory>/\S+) (?P<time>\d{4}-\S+) std\w+ [FP] (?P<text>.*)")
# The times and source files at the start of a line, and a container with its variables, which the
# kubelet prints if it cannot start it.
_NEEDLESS = re.compile(
    r"^[EWF]\d{4} \S+ +\d+ \S+\] |^time=\S+ |\"(ts|caller|logger)\":\"[^\"]*\",|&Container\{.*\}"
)


def read(
    nodes: Sequence[Node], now: Callable[[], float], faults: Sequence[FaultSpan]
) -> list[LogLine]:
    """Return the lines of all running nodes since the start of the run, in order."""
    moments = {fault.injected for fault in faults}
    moments |= {fault.healed for fault in faults if fault.healed is not None}
    period_starts = sorted({-1.0, *moments})
    lines = parallel.each(lambda node: _read_node(node, now, period_starts), nodes)
    return sorted(chain.from_iterable(lines), key=lambda line: line.time)


def _read_node(
    node: Node, now: Callable[[], float], period_starts: Sequence[float]
) -> list[LogLine]:
    services = "containerd kubelet" if node.role in KUBERNETES_ROLES else ""
    edge = max(_MIN_EDGE_LINES, _MAX_LINES // (2 * len(period_starts)))
    with contextlib.suppress(KubedrillError, ValueError):
        if node.state() == "running":
            dates = "\n".join(f"{now() - start:.3f} seconds ago" for start in period_starts)
            arguments = [POD_LOGS_DIRECTORY, _CUT_PROGRAM, str(edge), dates, "|".join(_WARNINGS)]
            arguments += [services, *namespaces.CLUSTER_NAMESPACES]
            result = node.run(["sh", "-c", _SCRIPT, "sh", *arguments], show=False, timeout=30)
            return parse(result.stdout, node.name, now())
    return [LogLine(now(), node.name, "", "")]


def parse(output: str, node: str, now: float) -> list[LogLine]:
    """Return the lines of the script's output, which ended at `now`. The node has its own clock."""
    *lines, node_time = output.rstrip().split("\n")
    offset = now - float(node_time)
    parsed = []
    for line in lines:
        cut = _CUT_LINE.match(line)
        entry = cut["line"] if cut else line
        if match := _POD_LINE.match(entry):
            source = PurePosixPath(match["directory"]).name
        elif match := _JOURNAL_LINE.match(entry):
            source = match["source"]
        else:
            continue
        time = _convert_time(match["time"], offset)
        if cut:
            until = _convert_time(cut["until"], offset)
            parsed.append(LogLine(time, node, source, "", int(cut["count"]), until))
        else:
            text = _NEEDLESS.sub("", SECRETS.in_text(match["text"]))[:_MAX_CHARACTERS]
            parsed.append(LogLine(time, node, source, text))
    return parsed


def _convert_time(text: str, offset: float) -> float:
    """Return the time of a line, which is a date or a Unix time, in seconds of the run."""
    timestamp = datetime.fromisoformat(text).timestamp() if "T" in text else float(text)
    return round(timestamp + offset, 2)
