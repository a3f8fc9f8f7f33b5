"""The `lab.require...()` methods: what a drill requires, and what excuses a missed time limit."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from kubedrill.clusters.cluster import Cluster
from kubedrill.errors import KubedrillError
from kubedrill.host.clock import Jump
from kubedrill.results.availability import Restored
from kubedrill.results.run import FaultSpan, LaneFigures, Requirement
from kubedrill.scenario import requirement_rules as rules
from kubedrill.scenario.monitor import MAX_OVERHEAD, Monitor
from kubedrill.scenario.narrator import Narrator
from kubedrill.scenario.run_verdict import Excuse, busy

# Seconds between two reads of `Lab.expect`, unless a drill sets another interval.
LOOKS = 0.2
# Busy cores do not excuse a delay beyond four times its limit: they were measured to slow the same drills down by two
# to four times (see `saturated` in host/cpu.py). If the host takes the cores away, any delay is possible.
STRETCHED = 4
_SAID = {"met": "met", "not met": "NOT MET", "undecided": "UNDECIDED"}


class Requirements:
    """The requirements of a run, and whether they are met.

    Attributes:
        requirements: in the order in which the drill made them.
        doubts: reasons why the run says nothing about the cluster, whatever was measured.
        excuses: time limits that were missed, each with the reason why this computer may be at fault. Their
            requirements are undecided.
        spans: the faults, with the times of their injection and undo.
        facts: further lines of the report, by name.
        notes: what the verdict says beside its reason.
    """

    def __init__(self, cluster: Cluster, monitor: Monitor, narrator: Narrator, now: Callable[[], float]) -> None:
        self.cluster = cluster
        self.monitor = monitor
        self.now = now
        self.requirements: list[Requirement] = []
        self.doubts: list[str] = []
        self.excuses: list[str] = []
        self.spans: list[FaultSpan] = []
        self.facts: dict[str, str] = {}
        self.notes: list[str] = []
        # Lanes whose limit the run has not put to the test, each with the reason.
        self._untested: dict[str, str] = {}
        self._narrator = narrator

    def say(self, text: str) -> None:
        """Add a line to the story."""
        self._narrator.step(text)

    def command(self, line: str) -> None:
        """Add to the story the command that a person would type for the next step."""
        self._narrator.step(f"$ {line}")

    def fact(self, name: str, value: object) -> None:
        """Add a named fact to the report."""
        self.facts[name] = str(value)

    def note(self, text: str) -> None:
        """Add a line to the story that the verdict repeats: what the run has left out, or has not hit."""
        if text not in self.notes:
            self.notes.append(text)
            self.say(text)

    def verify(self) -> None:
        """Stop sampling, and begin to check requirements. Call this once all faults are undone and all is settled."""
        self._narrator.enter("verify")
        self.monitor.stop()
        self.monitor.complete()

    def require(self, text: str, ok: bool, measured: object) -> None:
        """Require something of the run. The verdict depends on it.

        Args:
            text: what is required: 'no acknowledged write is lost'.
        """
        self._add(Requirement(text, str(measured), ok))

    def has_lane(self, name: str) -> bool:
        """Return whether a lane is sampled on this kind of cluster. If not, nothing can be required of it."""
        return True

    def figures(self, lane: str) -> LaneFigures:
        """Return the figures of a lane. They are available once sampling has ended."""
        return self.monitor.figures(lane, self.windows())

    def span(self) -> tuple[float, float]:
        """Return the start and end of the newest fault: just before its injection, and once it was undone."""
        return self.windows()[-1]

    def windows(self) -> list[tuple[float, float]]:
        """Return the (start, end) of each fault, in seconds of the run."""
        return [(span.injected, span.healed if span.healed is not None else self.now()) for span in self.spans]

    def require_downtime(
        self,
        lane: str,
        at_most: float,
        *,
        between: tuple[float, float] | None = None,
        when: str = "",
        by_chance: bool = False,
    ) -> None:
        """Require that a lane had no gap longer than a limit.

        Args:
            at_most: the limit in seconds; with 0, every request of the lane must have succeeded.
            between: count only gaps that began, or may have begun, in this part of the run.
            when: describes that part, for the report; '' names its start and end.
            by_chance: single requests fail by chance, as long as some of them still go to a dead pod. On a busy
                computer requests are rare, and many in a row may fail without an outage.
        """
        if not self.has_lane(lane):
            return
        figures = self.figures(lane)
        moments = rules.gaps(figures, between, at_most)
        title, in_a_row = self.monitor.lane(lane).title, rules.IN_A_ROW if by_chance else 0
        self._add(rules.gap(title, figures, at_most, between, when, self._unseen(), in_a_row), moments, at_most)

    def require_no_failure(self, lane: str) -> None:
        """Require that every request of a lane succeeded."""
        if not self.has_lane(lane):
            return
        figures = self.figures(lane)
        self._add(rules.no_failure(self.monitor.lane(lane).title, figures, self._unseen()), figures.windows)

    def _unseen(self) -> float:
        """Return for how many seconds requests may be late if none may fail.

        Slow nodes get fewer requests, so they are allowed more.
        """
        return rules.UNSEEN * self.cluster.slow

    def require_within(self, text: str, began: float, ended: float, at_most: float, every: float = LOOKS) -> None:
        """Require that something took no longer than a limit.

        Args:
            text: what was to happen, without the limit: 'the API is back'.
            began: start of the wait, in seconds of the run.
            ended: when it was seen to have happened, in seconds of the run.
            at_most: the limit in seconds.
            every: seconds between two reads of the state; 0 if `ended` is exact.
        """
        self._add(rules.within(text, ended - began, at_most, every), [(began, ended)], at_most)

    def require_never_together(self, lanes: Sequence[str], what: str) -> None:
        """Require that no two of these lanes were refused a connection at the same moment.

        A refused connection means that no process listened. Only the order of events matters here, so a slow computer
        is no excuse.

        Args:
            what: the targets of these lanes, in words.
        """
        self._add(rules.never_together(what, [self.figures(lane) for lane in lanes]))

    def require_writes(self, restored: Restored | None = None) -> None:
        """Require that every acknowledged write is stored, in order.

        Args:
            restored: the snapshot that etcd was restored from, if any. Writes after the snapshot may be missing; the
                report counts them.
        """
        self._add(rules.writes(self.monitor.writes_check(restored), restored))

    def require_linearizable(self, restored: Restored | None = None) -> None:
        """Require that one order explains all reads and writes.

        Make this the last requirement: the checker may have to be built first.
        """
        self._add(rules.linearizable(self.monitor.linearizable(self.say, restored), restored))

    def require_trustworthy(self, jumps: Sequence[Jump]) -> None:
        """Add what the run itself lacks: the computer slept, or a lane never had a good answer."""
        if steps := [f"by {one.stepped:+.1f} s, {one.at:.0f} s after the start" for one in jumps if one.stepped]:
            self.fact("the wall clock was set", "; ".join(steps))
            self.say(f"the wall clock was set {'; '.join(steps)}: the run has a clock of its own")
        lacks = [rules.awake([(one.at, one.slept) for one in jumps if one.slept])]
        figures = [self.figures(name) for name in self.monitor.samples()]
        lacks.append(rules.answered({self.monitor.lane(one.lane).title: one for one in figures}))
        for one in lacks:
            if one is not None:
                self._add(one)

    def _silent(self) -> list[str]:
        """Return the lanes whose newest samples all failed."""
        return [name for name in self.monitor.names() if not self.monitor.works(name)]

    def too_slow(self) -> Excuse | None:
        """Return the excuse for a time limit that slow nodes missed; None if the nodes are not slow."""
        if self.cluster.slow == 1:
            return None
        slower = f"nodes are {self.cluster.slow:g} times slower than real hardware"
        return Excuse(f"{slower}, too slow for a verdict on this", "other")

    def excuse(self, moments: Sequence[tuple[float, float]] = (), at_most: float = 0.0) -> Excuse | None:
        """Return why this computer may have caused a delay; None if the cluster caused it.

        Args:
            moments: (start, end) of each delay, in seconds of the run.
            at_most: the limit that was missed, in seconds; 0 for none.
        """
        if slow := self.too_slow():
            return slow
        if at_most and any(end - start > STRETCHED * at_most for start, end in moments):
            return busy(self.monitor.cores.taken(moments))
        return busy(self.monitor.cores.excuse(moments))

    def _costly(self) -> Excuse | None:
        """Return why the samplers themselves may have slowed the cluster down.

        Return None if they used little CPU, or are still running.
        """
        try:
            shares = {name: self.figures(name).overhead for name in self.monitor.names()}
        except KubedrillError:
            return None
        heavy = [f"{name} used {share:.0%} of a core" for name, share in shares.items() if share > MAX_OVERHEAD]
        if not heavy:
            return None
        return Excuse(f"the sampler of {', of '.join(heavy)}, at most {MAX_OVERHEAD:.0%} is allowed", "other")

    def _had_no_pod(self, one: Requirement, moments: Sequence[tuple[float, float]]) -> bool:
        """Return whether a requirement is missed because a Service of the user's had no ready pod."""
        return "lane" in one.rule and rules.refused(self.figures(one.rule["lane"]), moments)

    def _add(self, one: Requirement, moments: Sequence[tuple[float, float]] = (), at_most: float = 0.0) -> None:
        if untested := self._untested.get(one.rule.get("lane", "")):
            one = rules.excused(one, untested)
        if one.state == "undecided" and (why := self.monitor.unasked(one.rule.get("lane", ""))):
            one = rules.excused(one, why)
        timed = not one.ok and not one.excuse and one.kind in rules.TIMED
        if timed and one.state == "not met" and not self.too_slow() and self._had_no_pod(one, moments):
            timed = False
        if timed and (excuse := self.excuse(moments, at_most) or self._costly()):
            self.excuses.append(f"{one.text}: {one.measured} ({excuse})")
            one = rules.excused(one, excuse.reason, excuse.cause)
        self.requirements.append(one)
        kind = "fail" if one.state == "not met" else "say"
        self._narrator.step(f"{_SAID[one.state]}: {one.text} ({one.measured})", kind)
