"""Collect errors from the pods' logs while requests fail during a release."""

import re
from collections import Counter
from collections.abc import Sequence

from kubedrill.apps.rehearsal.play import quotes
from kubedrill.apps.rehearsal.play.application import Application
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests.metadata import namespaced_name
from kubedrill.drill.judge.services.events import EventPart
from kubedrill.drill.run.lab import Lab

_ERROR = re.compile(r"error|exception|fatal|panic", re.IGNORECASE)
# How often the logs of a failing row are read, and of how many of its pods each time.
_MAX_LOG_READS = 3
_MAX_PODS = 3


class LogErrorCollector:
    """Copies errors from the logs of failing rows into `EventPart.evidence`.

    That must happen during the release: afterwards, the old pods are gone with their logs.
    """

    def __init__(self, lab: Lab, application: Application, part: EventPart) -> None:
        self._lab = lab
        self._application = application
        self._part = part
        # The objects from before the release. The new Jobs are kept in a dict as an ordered set.
        self._earlier_uids = {item["metadata"]["uid"] for item in lab.read(application.list_own)}
        self._new_jobs: dict[str, None] = {}
        self._log_reads: Counter[str] = Counter()

    def collect_errors(self, items: Sequence[Object] = ()) -> list[str]:
        """Save an error from the logs of each failing row, and return the rows that fail now.

        Args:
            items: the application's current objects, if known. They are searched for new Jobs.
        """
        for item in items:
            if item["kind"] == "Job" and item["metadata"]["uid"] not in self._earlier_uids:
                self._new_jobs[namespaced_name(item)] = None
        failing = self._application.failing_rows()
        rows = [row for row in failing if row not in self._part.evidence]
        rows = [row for row in rows if self._log_reads[row] < _MAX_LOG_READS]
        pods_by_row = self._application.pods_by_row() if rows else {}
        for row in rows:
            self._log_reads[row] += 1
            logged = self._find_error(pods_by_row[row])
            if logged:
                self._part.evidence[row] = logged
        return failing

    def _find_error(self, pods: Sequence[Object]) -> str:
        """Return a sentence with the last error that one of the pods has logged; '' if none has."""
        old_first = sorted(pods, key=lambda pod: pod["metadata"]["uid"] not in self._earlier_uids)
        for pod in old_first[:_MAX_PODS]:
            metadata = pod["metadata"]
            seconds = round(self._lab.now() - self._part.start) + 1
            lines = quotes.read_log(self._lab, pod, f"--since={seconds}s", "--tail=100")
            # Skip indented lines, which belong to stack traces.
            errors = [line for line in lines if _ERROR.search(line) and not line[:1].isspace()]
            if errors:
                quote = quotes.shorten_to_one_line(self._lab, errors[-1:])
                return self._describe(metadata, quote)
        return ""

    def _describe(self, metadata: Object, quote: str) -> str:
        """Return the sentence that quotes a pod's error.

        It mentions the release's new Jobs only for an old pod. That pod worked before, so its error
        suggests that a Job has broken something.
        """
        is_earlier = metadata["uid"] in self._earlier_uids
        text = f"the {'old' if is_earlier else 'new'} pod {metadata['name']} logged: {quote}"
        if not (self._new_jobs and is_earlier):
            return f"while requests failed, {text}"
        return f"after the Job {', '.join(self._new_jobs)} had begun, requests failed, and {text}"
