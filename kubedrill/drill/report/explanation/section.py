"""Arrange the incidents of a run for its page."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from kubedrill.drill.judge.words.requirement_sentences import name_node
from kubedrill.drill.report.explanation import logs
from kubedrill.drill.report.explanation.incidents import Incident
from kubedrill.drill.report.explanation.logs import LogMessage
from kubedrill.drill.results.observed import LogLine
from kubedrill.drill.results.run import Run

_MOST_OTHER_CHANGES = 200


@dataclass(frozen=True)
class IncidentView:
    """An incident on the page, with the components' messages of its window."""

    incident: Incident
    messages: Sequence[LogMessage]
    more_messages: int
    more_others: int


@dataclass(frozen=True)
class IncidentSection:
    """Args:
    left_out: the number of outages that the page does not explain.
    unread_nodes: those whose logs could not be read.
    """

    views: Sequence[IncidentView]
    left_out: int
    unread_nodes: Sequence[str]


def arrange(
    run: Run, incidents: Sequence[Incident], left_out: int, log: Sequence[LogLine]
) -> IncidentSection:
    log = [replace(line, node=name_node(run, line.node)) for line in log]
    views = []
    for incident in incidents:
        messages, more_messages = logs.select(log, incident.window)
        view = IncidentView(
            replace(incident, others=incident.others[:_MOST_OTHER_CHANGES]),
            messages=messages,
            more_messages=more_messages,
            more_others=max(0, len(incident.others) - _MOST_OTHER_CHANGES),
        )
        views.append(view)
    unread_nodes = [line.node for line in log if not line.source]
    return IncidentSection(views, left_out, unread_nodes)
