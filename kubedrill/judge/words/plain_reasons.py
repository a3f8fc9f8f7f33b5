"""Reword the stored reason why a drill stopped early, for display.

A timeout is stored as 'all nodes are Ready: not within 60 s', which reads as if the nodes were
Ready. This module turns it into 'gave up after 60 s of waiting ...'. It also removes Python's error
names from the reasons in older reports.
"""

from __future__ import annotations

import re

from kubedrill.system import connection_errors, wait_words

# Matches the timeout message of `wait.until`, with the prefixes that its callers add.
_TIMED_OUT = re.compile(
    r"(?P<before>(?:before any fault|.*? cannot be drained|the drill broke off): )?"
    r"(?P<awaited>.+?): not within (?P<limit>\S+) s \(waited \S+ s\)"
)
# Most waits are described by a clause ('the pod is ready'). Those that begin like this are noun
# phrases, and need different grammar.
_NOUN_PHRASES = ("a response", "a settled", "the end of")
# Matches the complaint that a probe used too much CPU.
_HEAVY_PROBE = re.compile(r"the sampler of (.+), at most \d+% is allowed")
# These two match Python's exception names and raw connection errors in older reports.
_ERROR_CLASS = re.compile(r"(?<=last seen: )[A-Z][a-z]+(?:[A-Z][a-z]+)+: ")
_RAW_EVIDENCE = re.compile(r"(?<=the API does not respond\n    ).*(Error\(|Pool\(|\[SSL|\[Errno).*")


def reword_reason(reason: str) -> str:
    """Return a stored reason, or a part of one, as a person reads it."""
    reason = _ERROR_CLASS.sub("", reason.strip())
    reason = _RAW_EVIDENCE.sub(lambda raw: connection_errors.describe_cause(raw[0]), reason)
    reason = _HEAVY_PROBE.sub(r"kubedrill's probe \1, which may have slowed the cluster", reason)
    if reason.startswith("not met: "):
        return f"this did not hold: {reason.removeprefix('not met: ')}"
    timed_out = _TIMED_OUT.match(reason)
    if timed_out is None:
        return reason
    awaited = timed_out["awaited"]
    is_noun_phrase = awaited.startswith(_NOUN_PHRASES)
    wait = (
        f"waiting for {awaited}" if is_noun_phrase else wait_words.describe_wait_for_state(awaited)
    )
    gave_up = f"gave up after {timed_out['limit']} s of {wait}"
    return f"{timed_out['before'] or ''}{gave_up}{reason[timed_out.end() :]}"
