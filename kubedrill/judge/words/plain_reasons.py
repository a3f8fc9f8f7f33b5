"""Reword why a run broke off, so that a state that was only awaited does not read as a fact.

Pure.
"""

from __future__ import annotations

import re

from kubedrill.results import stored_words
from kubedrill.system import connection_errors, wait_words

# How `until` reports a wait that ran out of time, and what callers put before that.
_TIMED_OUT = re.compile(
    r"(?P<before>(?:before any fault|.*? cannot be drained|the drill broke off): )?"
    r"(?P<awaited>.+?): not within (?P<limit>\S+) s \(waited \S+ s\)"
)
# Drills await a state. Waits inside kubedrill await these things.
_THINGS = ("a response", "a settled", "the end of")
_HEAVY_PROBE = re.compile(r"the sampler of (.+), at most \d+% is allowed")
# Older reports have these errors of Python.
_ERROR_CLASS = re.compile(r"(?<=last seen: )[A-Z][a-z]+(?:[A-Z][a-z]+)+: ")
_RAW_EVIDENCE = re.compile(r"(?<=the API does not respond\n    ).*(Error\(|Pool\(|\[SSL|\[Errno).*")


def reworded(reason: str) -> str:
    """Return a stored reason, or a part of one, as a person reads it."""
    reason = _ERROR_CLASS.sub("", reason.strip())
    reason = _RAW_EVIDENCE.sub(lambda raw: connection_errors.plain(raw[0]), reason)
    reason = _HEAVY_PROBE.sub(r"kubedrill's probe \1, which may have slowed the cluster", reason)
    if reason.startswith("not met: "):
        return f"this did not hold: {reason.removeprefix('not met: ')}"
    timed_out = _TIMED_OUT.match(reason)
    if timed_out is None:
        return reason
    awaited = stored_words.current(timed_out["awaited"])
    is_thing = awaited.startswith(_THINGS)
    wait = f"waiting for {awaited}" if is_thing else wait_words.for_state(awaited)
    gave_up = f"gave up after {timed_out['limit']} s of {wait}"
    return f"{timed_out['before'] or ''}{gave_up}{reason[timed_out.end() :]}"
