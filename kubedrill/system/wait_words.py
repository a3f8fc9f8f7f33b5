"""Rephrase the description of a goal as a progress message: 'waiting for ...'.

Code describes a wait or a step by its goal, such as 'all nodes are Ready', because that text is
printed once the goal is reached. Shown during the wait, it would read as a fact.
"""

from __future__ import annotations

import re

_VERBS = (
    "respond|run|serve|end|stop|start|succeed|take|accept|hold|lead|use|know|get|resolve|announce"
)
# Splits a simple clause at its verb, which must be a form of "be" or "have", or one of _VERBS.
_CLAUSE = re.compile(
    rf"(?P<subject>.+?) (?P<verb>is|are|has|have|(?:{_VERBS})s?)(?P<rest>(?: .*)?)"
)
# Signs of a second verb or of a negation. Such a clause has no simple infinitive.
_COMPOUND = re.compile(r"[,:;]|\b(and|but|that|which|does|no|not)\b")
_INFINITIVES = {"is": "be", "are": "be", "has": "have"}
# Pairs of (pattern of a step's title, replacement that follows 'waiting for'). The first pattern
# that matches wins.
_STEPS = (
    (r"(\S+): (?:started|already running)", r"\1 to start"),
    (r"(\S+): (kubeadm (?:init|join|upgrade \w+)).*", r"\2 on \1"),
    (r"all nodes Ready, .*", "the nodes, flannel and CoreDNS"),
    (r"all nodes joined, .*", "all nodes to join"),
    (r"(loaded|read) (.+?)( into .+)?", r"\2 to be \1\3"),
    (r"([^:]+?):? (?:is )?(\w+ed|Ready|running)", r"\1 to be \2"),
    (r"(.+) responds", r"\1 to respond"),
)
# Signs that a title is more than the name of a thing.
_MORE_THAN_A_NOUN = re.compile(r"[,:]|\w(ed|ing) ")


def describe_wait_for_state(state: str) -> str:
    """Return the progress message for a desired state.

    For example, 'all nodes are Ready' gives 'waiting for all nodes to be Ready'.
    """
    clause = _CLAUSE.fullmatch(state)
    if clause is None or _COMPOUND.search(state):
        return f"waiting until {state}"
    verb = _INFINITIVES.get(clause["verb"], clause["verb"].removesuffix("s"))
    return f"waiting for {clause['subject']} to {verb}{clause['rest']}"


def describe_wait_for_step(title: str) -> str:
    """Return the progress message for a step, given its title.

    For example, 'flannel applied' gives 'waiting for flannel to be applied'.
    """
    if re.match(r"\w+ing ", title):  # a title such as 'building ...' already describes progress
        return title
    for pattern, awaited in _STEPS:
        match = re.fullmatch(pattern, title)
        if match:
            return f"waiting for {match.expand(awaited)}"
    if _MORE_THAN_A_NOUN.search(title):
        return f"waiting for the step '{title}'"
    return f"waiting for {title}"


def append_observed_state(wait: str, present: str) -> str:
    """Append the first line of the currently observed state to a progress message."""
    first_line, _, _ = present.strip().partition("\n")
    return f"{wait}; now: {first_line}" if first_line else wait
