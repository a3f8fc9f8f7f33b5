"""Turn periodic checks of a node or a process into spans of 'up', 'down' and 'unknown'.

The spans cover the run without holes. A period that no poll vouches for is 'unknown'.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from kubedrill.drill.judge import windows
from kubedrill.drill.results.observed import Health, StateSpan
from kubedrill.drill.results.run import Window


@dataclass(frozen=True)
class Poll:
    """One poll. Its result was true at some moment between the times `asked` and `answered`.

    Args:
        identity: of the process that was seen; '' if the check cannot tell processes apart.
    """

    asked: float
    answered: float
    is_up: bool
    identity: str = ""


def build_spans_from_polls(
    polls: Sequence[Poll], until: float, longest_pause: float
) -> tuple[StateSpan, ...]:
    """Return the spans from the start of the run to `until`.

    A state holds between two polls that agree, if they are at most `longest_pause` seconds apart.
    If both polls saw the same process, the state holds however far apart they are.
    """
    series: list[list[Poll]] = []
    for poll in sorted(polls, key=lambda poll: poll.asked):
        if series and _continues(series[-1][-1], poll, longest_pause):
            series[-1].append(poll)
        else:
            series.append([poll])
    up: list[Window] = []
    down: list[Window] = []
    for agreeing_polls in series:
        first = agreeing_polls[0]
        last = agreeing_polls[-1]
        certain_window = (first.answered, last.asked)
        if first.is_up:
            up.append(certain_window)
        else:
            down.append(certain_window)
    return build_spans_from_windows(up=up, down=down, until=until)


def build_spans_from_windows(
    *,
    up: Iterable[Window],
    down: Iterable[Window],
    until: float,
) -> tuple[StateSpan, ...]:
    """Return the spans from the start of the run to `until`. Where both overlap, 'down' wins."""
    whole_run = [(0.0, until)]
    down_times = windows.unite(windows.overlap(list(down), whole_run))
    up_times = windows.subtract(windows.overlap(list(up), whole_run), down_times)
    times: dict[Health, list[Window]] = {
        "down": down_times,
        "up": up_times,
        "unknown": windows.subtract(whole_run, [*down_times, *up_times]),
    }
    spans: list[StateSpan] = []
    for state, state_times in times.items():
        spans += [StateSpan(start, end, state) for start, end in state_times]
    return tuple(sorted(spans, key=lambda span: span.start))


def _continues(earlier: Poll, later: Poll, longest_pause: float) -> bool:
    if (earlier.is_up, earlier.identity) != (later.is_up, later.identity):
        return False
    saw_same_process = bool(later.identity)
    return saw_same_process or later.asked - earlier.answered <= longest_pause
