"""Record reads and writes for the linearizability checker."""

from __future__ import annotations

import json
import threading
from collections.abc import Callable, Mapping
from typing import Any

from kubedrill.probes.base import brief
from kubedrill.probes.http import HttpResponse, WrongAnswer
from kubedrill.results.linearizability import Operation, value
from kubedrill.results.run import Outcome

# The content of an answer: the version of the object ('' if the object does not exist), and the
# numbers in it.
Content = tuple[str, tuple[int, ...]]


class Operations:
    """The history of reads and writes of a run. Several threads may add to it.

    Args:
        now: returns seconds since the start of the run.
    """

    def __init__(self, now: Callable[[], float]) -> None:
        self.now = now
        self._lock = threading.Lock()
        self._operations: list[Operation] = []

    def all(self) -> tuple[Operation, ...]:
        """Return all operations, in the order of their starts."""
        with self._lock:
            return tuple(sorted(self._operations, key=lambda item: item.start))

    def read(self, key: str, client: str, start: float, content: Content) -> None:
        """Record a read that was answered just now.

        A read without an answer says nothing, so it is not recorded.

        Args:
            start: in seconds of the run.
        """
        version, numbers = content
        revision = int(version) if version else None
        end = self.now()
        seen = value(numbers)
        self._add(Operation(key, client, "read", start, end, "ok", seen=seen, revision=revision))

    def write(
        self,
        key: str,
        client: str,
        start: float,
        outcome: Outcome,
        before: tuple[int, ...],
        number: int,
        version: str,
    ) -> None:
        """Record a write that was answered or given up just now.

        Args:
            start: in seconds of the run.
            before: the numbers to which the write appends, on the condition that nobody has changed
                them.
            version: the acknowledged revision; '' if it is not known.
        """
        end = self.now()
        old = value(before)
        new = value((*before, number))
        revision = int(version) if version else None
        self._add(Operation(key, client, "cas", start, end, outcome, old, new, revision=revision))

    def _add(self, operation: Operation) -> None:
        with self._lock:
            self._operations.append(operation)


def numbers_of(config_map: Mapping[str, Any]) -> tuple[int, ...]:
    """Return the numbers in a ConfigMap that holds a list of writes, in order."""
    data = config_map.get("data") or {}
    return tuple(int(number) for number in data.get("numbers", "").split())


def content(answer: HttpResponse) -> Content:
    """Return the content of an answer with status 200, 201 or 404.

    Raises:
        WrongAnswer: the answer is neither a ConfigMap nor the API's statement that there is none.
    """
    try:
        document = json.loads(answer.body)
        if answer.status == 404:
            if document["kind"] == "Status" and document["reason"] == "NotFound":
                return "", ()
        elif document["kind"] == "ConfigMap":
            return str(int(document["metadata"]["resourceVersion"])), numbers_of(document)
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise WrongAnswer(brief(answer.body)) from error
    raise WrongAnswer(brief(answer.body))
