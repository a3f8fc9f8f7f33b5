"""Word a wait so that it cannot be read as a fact: 'waiting for the API to respond'. Pure.

Drills and steps name the state that they want, since that text is printed once it is reached.
"""

from __future__ import annotations

import re

_VERBS = (
    "respond|run|serve|end|stop|start|succeed|take|accept|hold|lead|use|know|get|resolve|announce"
)
_CLAUSE = re.compile(
    rf"(?P<subject>.+?) (?P<verb>is|are|has|have|(?:{_VERBS})s?)(?P<rest>(?: .*)?)"
)
# Signs of a second verb or of a negation. Such a clause has no simple infinitive.
_COMPOUND = re.compile(r"[,:;]|\b(and|but|that|which|does|no|not)\b")
_INFINITIVES = {"is": "be", "are": "be", "has": "have"}
# Titles of steps, and what each waits for. The first pattern that matches wins.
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


def for_state(state: str) -> str:
    """Return the words of a wait for a state, such as 'all nodes are Ready'."""
    clause = _CLAUSE.fullmatch(state)
    if clause is None or _COMPOUND.search(state):
        return f"waiting until {state}"
    verb = _INFINITIVES.get(clause["verb"], clause["verb"].removesuffix("s"))
    return f"waiting for {clause['subject']} to {verb}{clause['rest']}"


def for_step(title: str) -> str:
    """Return the words of a wait for the end of a step, such as 'flannel applied'."""
    if re.match(r"\w+ing ", title):  # it says what is going on
        return title
    for pattern, awaited in _STEPS:
        match = re.fullmatch(pattern, title)
        if match:
            return f"waiting for {match.expand(awaited)}"
    return (
        f"waiting for the step '{title}'"
        if _MORE_THAN_A_NOUN.search(title)
        else f"waiting for {title}"
    )


def with_present(wait: str, present: str) -> str:
    """Append the first line of the present state to the words of a wait."""
    first_line = present.strip().partition("\n")[0]
    return f"{wait}; now: {first_line}" if first_line else wait
