"""Say what was so about one requirement. Its stored text says only what was wanted. Pure."""

from __future__ import annotations

import re

from kubedrill.results import availability, controllers, plain_reasons, stored_words
from kubedrill.results.run import OWN, Gap, LaneFigures, Requirement, Run

_SUBJECTS = {
    "api-read": "API reads",
    "api-read-kept": "API reads on one connection",
    "api-write": "API writes",
    "watch": "API watches",
    "service": "the drill's node port",
    "address": "the drill's LoadBalancer",
    "pod-service": "the drill's Service",
    "pod-dns": "DNS",
    "pod-api": "API reads from a pod",
    "pod-watch": "a pod's watches with pings",
    "pod-watch-plain": "a pod's watches without pings",
}
_PLURAL = ("api-read", "api-read-kept", "api-write", "watch", "pod-api", "pod-watch", "pod-watch-plain")
# Parts of a run whose names can follow a verb as they are.
_ADVERBIAL = ("while ", "from ", "before ", "after ", "once ", "during ", "until ", "when ")
# Where the measured text of an undecided requirement says why it is undecided.
_DOUBTS = (
    r", but (.+?); \S+ s are allowed",
    r"(no request was sent then)",
    r"; (\d+ samples, \d+ are needed)",
    r"; (\d+ requests are needed)",
)
_PAST = {"is": "was", "are": "were", "has": "had"}
_WRITES = re.compile(r"(\d+) acknowledged, (\d+) lost, (\d+) out of order")


def subject(run: Run, lane: str) -> str:
    """Return what a probe calls, as its user names it: 'default/web', 'API reads'."""
    titles = {item.name: item.title for item in run.lanes}
    if not lane.startswith(OWN):
        title = titles.get(lane, lane)
        return _SUBJECTS.get(lane) or re.sub(r"^API of (.+) itself$", r"the API of \1", title)
    names = {}
    for name, title in titles.items():
        if name.startswith(OWN):
            names[name] = re.sub(r" from (pods|your machine|this \w+)$", "", title)
    full = names.get(lane, lane)
    is_only_one = [_without_port(name) for name in names.values()].count(_without_port(full)) == 1
    return _without_port(full) if is_only_one else full


def is_users(run: Run, lane: str) -> bool:
    """Return whether a probe calls a service of the user's. Drills watch their own in `drill`."""
    return lane.startswith(OWN) and not subject(run, lane).startswith("drill/")


def _without_port(name: str) -> str:
    service = re.fullmatch(r"([a-z0-9-]+/[a-z0-9-]+)(:\d+(:grpc)?)?(/\S*)?", name)
    return service[1] if service else name


def seconds(value: float, limit: float | None = None) -> str:
    """Format a time with one decimal, or with two if it would look like 0 or like its limit."""
    rounded = round(value, 1)
    return f"{value:.2f} s" if rounded in (0, limit) and value != rounded else f"{value:.1f} s"


def requirement(run: Run, item: Requirement) -> str:
    """Return what was measured and what was allowed. If that is undecided, also say why."""
    figures = _figures(run, item)
    is_downtime = item.kind in ("gap", "no-failure")
    measured = _downtime(run, item, figures) if figures and is_downtime else _of_kind(run, item)
    if item.state != "undecided":
        return measured
    doubt = _doubt(item)
    if not doubt or doubt in measured:
        return measured
    if doubt == "no request was sent then" and figures:
        return f"no request was sent to {subject(run, figures.lane)}{when(item)}"
    without_count = re.sub(r"; \d+ (of \d+ )?requests? failed( then)?$", "", measured)
    return f"{without_count}, but {doubt}"


def _doubt(item: Requirement) -> str:
    if item.excuse:
        return plain_reasons.reworded(item.excuse)
    for pattern in _DOUBTS:
        found = re.search(pattern, item.measured)
        if found:
            return found[1]
    return ""


def _figures(run: Run, item: Requirement) -> LaneFigures | None:
    return next((figures for figures in run.figures if figures.lane == item.rule.get("lane")), None)


def outages(run: Run, item: Requirement) -> list[Gap]:
    """Return the outages in the part of a run for which a requirement holds."""
    figures = _figures(run, item)
    if figures is None:
        return []
    between = item.rule.get("between")
    counted = availability.counted(figures, (between[0], between[1]) if between else None)
    return [gap for gap in counted if gap.bad]


def outage(run: Run, item: Requirement) -> float:
    """Return the seconds of the longest of `outages`."""
    return max((gap.measured for gap in outages(run, item)), default=0.0)


def when(item: Requirement) -> str:
    """Return the part of the run for which a requirement holds, after a space; '' for all of it."""
    part = str(item.rule.get("when") or "")
    if not part:
        return ""
    return f" {_past(part)}" if part.startswith(_ADVERBIAL) else f' during "{part}"'


def _past(text: str) -> str:
    return " ".join(_PAST.get(word, word) for word in text.split(" "))


def allowed(item: Requirement) -> str:
    """Return the limit of a requirement on a probe: '3 s'."""
    limit = item.rule.get("at_most", 0)
    if item.kind == "failures":
        return f"{limit:g} % failed"
    if item.kind == "latency":
        return f"p99 of {limit * 1000:g} ms"
    return f"{limit:g} s"


def _downtime(run: Run, item: Requirement, figures: LaneFigures) -> str:
    found = outages(run, item)
    if not found and item.rule.get("between"):
        return f"{_who_was(run, figures.lane)} never down{when(item)}"
    if not found:
        return without_limit(run, figures)
    longest = seconds(outage(run, item), item.rule.get("at_most"))
    down = f"{_who_was(run, figures.lane)} down for {longest}{when(item)} (allowed: {allowed(item)})"
    if item.rule.get("between") and figures.gaps:
        failed = sum(gap.bad for gap in found)
        return f"{down}; {failed} request{'' if failed == 1 else 's'} failed then"
    return f"{down}; {_failed(figures)}"


def without_limit(run: Run, figures: LaneFigures) -> str:
    """Return what the clients of a probe saw in the whole run."""
    who_was = _who_was(run, figures.lane)
    if not figures.failed + figures.unknown:
        return f"{who_was} never down; {_failed(figures)}"
    return f"{who_was} down for {seconds(figures.longest)} (no limit was set); {_failed(figures)}"


def _who_was(run: Run, lane: str) -> str:
    return f"{subject(run, lane)} {'were' if lane in _PLURAL else 'was'}"


def _failed(figures: LaneFigures) -> str:
    failed = figures.failed + figures.unknown
    return f"{failed} of {figures.samples} request{'' if figures.samples == 1 else 's'} failed"


def _of_kind(run: Run, item: Requirement) -> str:
    """Word a requirement that is not about downtime. One of an unknown kind gets two labels."""
    for observation in controllers.read([item]):
        return observation.describe()
    who = subject(run, item.rule.get("lane", ""))
    measured = " ".join(stored_words.current(item.measured).split()) if item.kind else item.measured
    share = re.match(r"(\d+) of (\d+) \((\S+) %\)", measured)
    if item.kind == "failures" and share:
        lost = f"{who} lost {share[1]} of {share[2]} requests{when(item)}, which is {share[3]} %"
        return f"{lost} (allowed: {item.rule['at_most']:g} %)"
    latency = re.match(r"p99 (\S+ ms|unknown, since (\d+))", measured)
    if item.kind == "latency" and latency:
        limit = f"(allowed: {allowed(item)})"
        if latency[2]:
            return f"{latency[2]} of the requests to {who} got no response{when(item)} {limit}"
        return f"the p99 latency of {who} was {latency[1]}{when(item)} {limit}"
    state, _, limit = item.text.rpartition(" within ")
    if item.kind == "within" and state:
        occasion, colon, what = state.rpartition(": ")
        return f"{occasion}{colon}it took {measured.partition(', but ')[0]} until {_past(what)} (allowed: {limit})"
    writes = _WRITES.match(measured)
    if item.kind == "writes" and writes and writes[2] != "0":
        return f"etcd lost {writes[2]} of {writes[1]} acknowledged writes (allowed: 0)"
    if item.kind == "together" and item.proven:
        pair, _, length = measured.partition("; ")[0].rpartition(" for ")
        return f"{pair} were down together for {length} (allowed: one at a time)"
    if item.kind == "awake":
        return measured.replace("it slept", "your machine slept")
    if item.kind == "answered":
        return f"no request ever succeeded for: {measured.partition(': ')[2]}"
    if item.ok:
        return item.text
    return f"expected: {item.text}; saw: {' '.join(measured.split())}"
