"""Format numbers and times for the HTML and JUnit reports."""

import json
import math
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any

from kubedrill.drill.judge.words import phrases
from kubedrill.system.masking.masks import SECRETS

# Shown in place of a missing value.
NO_VALUE = "–"
VERDICTS = {
    "passed": "Passed: everything that the drill requires was measured and met.",
    "failed": "Failed: something that the drill requires was not met.",
    "inconclusive": (
        "Inconclusive: the run leaves open whether the cluster does what the drill requires."
    ),
}


def seconds(value: float | None) -> str:
    """Format seconds only as precisely as is useful: '0.24 s', '83.2 s', '4 min 10 s'."""
    if value is None or not math.isfinite(value):
        return NO_VALUE
    if value == 0:
        return "0 s"
    # The odd thresholds are where rounding would reach 10.00 s and 120.0 s.
    if abs(value) < 9.995:
        return f"{value:.2f} s"
    if abs(value) < 119.95:
        return f"{value:.1f} s"
    minutes, rest = divmod(round(value), 60)
    return f"{minutes} min {rest} s" if rest else f"{minutes} min"


def format_with_bound(measured: float, longest: float) -> str:
    """Format a measured time, and the longest time that is possible: '1.27 s, at most 2.30 s'."""
    measured_text = seconds(measured)
    longest_text = seconds(longest)
    if longest <= measured or measured_text == longest_text:
        return measured_text
    return f"{measured_text}, at most {longest_text}"


def moment(value: float) -> str:
    """Format the seconds since the start of the run, always with one decimal: '143.2 s'."""
    return f"{value:.1f} s" if math.isfinite(value) else NO_VALUE


def milliseconds(value: float | None) -> str:
    """Format a latency that is given in seconds: '3.2 ms', '412 ms'."""
    if value is None or not math.isfinite(value):
        return NO_VALUE
    return phrases.milliseconds(value)


def percent(share: float) -> str:
    """Format a share from 0 to 1 as a percentage: '1.3 %'."""
    return f"{share * 100:.1f} %" if math.isfinite(share) else NO_VALUE


def count(number: int, one: str, many: str = "") -> str:
    """Format a number and its noun: '1 sample', '2 samples'. `many` is an irregular plural."""
    plural = many or f"{one}s"
    return f"{number:,} {one if number == 1 else plural}"


def parse_start_time(started: str) -> datetime | None:
    """Return when a run started; None if the text is not an ISO 8601 time.

    A time without a zone is UTC.
    """
    try:
        start = datetime.fromisoformat(started)
    except ValueError:
        return None
    return start if start.tzinfo else start.replace(tzinfo=UTC)


def calendar(started: str) -> str:
    """Format the start of a run: '2026-11-24 19:56:16 UTC'.

    Text that is not an ISO 8601 time stays as it is.
    """
    start = parse_start_time(started)
    return f"{start:%Y-%m-%d %H:%M:%S} {start.tzname()}" if start else started


def shortened(text: str, limit: int) -> str:
    """Shorten a text to at most `limit` characters, with an ellipsis if something is missing."""
    text = SECRETS.in_text(text)
    return text if len(text) <= limit else text[: limit - 1].rstrip() + "…"


def format_pairs(values: Mapping[str, Any]) -> tuple[tuple[str, str], ...]:
    """Return keys and values as text. Values that are not text are written as JSON."""
    return tuple(
        (str(key), value if isinstance(value, str) else json.dumps(value, default=str))
        for key, value in values.items()
    )
