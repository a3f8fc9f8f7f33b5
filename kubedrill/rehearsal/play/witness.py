"""Note what was going on when the first requests of a release failed."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence

from kubedrill.application.metadata import named
from kubedrill.kube.objects import Object
from kubedrill.rehearsal.evidence import EventPart
from kubedrill.rehearsal.play import quotes
from kubedrill.rehearsal.play.application import Application
from kubedrill.scenario.lab import Lab

_ERROR = re.compile(r"error|exception|fatal|panic", re.IGNORECASE)
# Looks at the logs of a failing row, and its pods that are read each time.
_LOOKS = 3
_PODS = 3


class Witness:
    """Fills in the evidence of a part. Old pods are gone with their logs once a release ends."""

    def __init__(self, lab: Lab, application: Application, part: EventPart) -> None:
        self._lab = lab
        self._application = application
        self._part = part
        self._before = {item["metadata"]["uid"] for item in lab.read(application.list_own)}
        self._jobs: dict[str, None] = {}
        self._looks: Counter[str] = Counter()

    def look(self, items: Sequence[Object] = ()) -> list[str]:
        """Return the rows that fail now. `items` are the application's objects, if known."""
        for item in items:
            if item["kind"] == "Job" and item["metadata"]["uid"] not in self._before:
                self._jobs[named(item)] = None
        failing = self._application.failing_rows()
        rows = [row for row in failing if row not in self._part.evidence]
        rows = [row for row in rows if self._looks[row] < _LOOKS]
        pods_by_row = self._application.pods_by_row() if rows else {}
        for row in rows:
            self._looks[row] += 1
            logged = self._find_error(pods_by_row[row])
            if logged:
                self._part.evidence[row] = logged
        return failing

    def _find_error(self, pods: Sequence[Object]) -> str:
        for pod in sorted(pods, key=lambda pod: pod["metadata"]["uid"] not in self._before)[:_PODS]:
            metadata = pod["metadata"]
            seconds = round(self._lab.now() - self._part.start) + 1
            lines = quotes.read_log(self._lab, pod, f"--since={seconds}s", "--tail=100")
            errors = [line for line in lines if _ERROR.search(line) and not line[:1].isspace()]
            if errors:
                quote = quotes.one_line(errors[-1:], self._application.secrets)
                return self._describe(metadata, quote)
        return ""

    def _describe(self, metadata: Object, quote: str) -> str:
        """Only a pod that worked before a Job can show that the Job has broken something."""
        is_earlier = metadata["uid"] in self._before
        text = f"the {'old' if is_earlier else 'new'} pod {metadata['name']} logged: {quote}"
        if not (self._jobs and is_earlier):
            return f"while requests failed, {text}"
        return f"after the Job {', '.join(self._jobs)} had begun, requests failed, and {text}"
