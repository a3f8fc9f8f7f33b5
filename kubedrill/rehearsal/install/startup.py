"""Wait for an application's first start. Give up early on what cannot start, and say why."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial

from kubedrill.application import workloads
from kubedrill.application.api_server import operators
from kubedrill.application.metadata import key_of, named
from kubedrill.application.references import Reference
from kubedrill.errors import TimedOut
from kubedrill.judge import failures
from kubedrill.judge.verdict import Inconclusive, Unmet
from kubedrill.kube import objects
from kubedrill.kube.network import to_yaml
from kubedrill.kube.objects import Object
from kubedrill.rehearsal.evidence import EventFailure
from kubedrill.rehearsal.install import start_problems
from kubedrill.rehearsal.install.start_problems import StartOutlook
from kubedrill.rehearsal.plan.manifests import stub_of
from kubedrill.rehearsal.play import quotes, readiness
from kubedrill.rehearsal.play.application import Application
from kubedrill.rehearsal.play.setbacks import Unsettled
from kubedrill.rehearsal.play.sources import BrokenSource
from kubedrill.scenario.lab import Lab
from kubedrill.system.wait import CheckResult

# Crashes after which a pod is given up if nothing else runs that it could wait for.
_CRASHES_ALONE = 2
# The same beside other pods, counted since one of those got ready. This takes over a minute.
_CRASHES_BESIDE_OTHERS = 4
# Seconds for which an operator must have created nothing new.
_SETTLE_SECONDS = 8
# Seconds for which a Job that is no hook is awaited. It may never end, as a load generator.
_JOB_SECONDS = 30
_Items = Sequence[Object]


class _GivenUp(Exception):
    """Carries a verdict past the handlers of timeouts."""

    def __init__(self, text: str, *, is_own_fault: bool) -> None:
        super().__init__(text)
        self.is_own_fault = is_own_fault


class Startup:
    """Waits until applied objects run, and decides who is to blame if they do not.

    Args:
        excuse: why the objects are not to blame if they fail; '' if nothing excuses them.
        excused: the class of the error to raise for an excused failure.
        witness: given if the objects replace another version; gets them at each poll. The other
            version has run here, so the objects are to blame if they do not get ready in time.
    """

    def __init__(
        self,
        lab: Lab,
        application: Application,
        applied: _Items,
        excuse: str,
        excused: type[Inconclusive] = Inconclusive,
        witness: Callable[[_Items], object] | None = None,
    ) -> None:
        self._witness = witness
        self._lab = lab
        self._application = application
        self._excuse = excuse
        self._excused = excused
        self._custom = [item for item in applied if operators.may_create_pods(item)]
        creators = ("Job", "Role", "ClusterRole")
        has_creator = any(item["kind"] in creators for item in applied)
        has_creator = has_creator or any("." in item["apiVersion"] for item in self._custom)
        self._outlook = StartOutlook(set(map(key_of, applied)), has_creator=has_creator)
        self._hindered_since: dict[str, float] = {}
        # The pods and Jobs that have worked, and the count of each crash when the last one did.
        self._worked: set[str] = set()
        self._crashes_before: dict[str, int] = {}
        self._crashed: set[str] = set()
        # The UIDs of the application's objects, and when that set last changed.
        self._known_uids: set[str] = set()
        self._uids_changed_at = 0.0

    def await_task(self, command: str, has_ended: Callable[[], bool]) -> None:
        """Wait for a program that creates the objects. Raise if one of them cannot start."""
        self._outlook = replace(self._outlook, is_applying=True)
        self._await(f"{command} ends", lambda _: (has_ended(), f"{command} is still running"))
        with self.blaming():  # a Job that has just failed explains more than Helm's error
            self._lab.read(self._poll)
        self._outlook = replace(self._outlook, is_applying=False)

    def await_workloads(self, *, needs_pods: bool) -> None:
        """Wait until all workloads are ready, also those of operators, and until Jobs have ended.

        Args:
            needs_pods: whether to wait for an operator that has created no pod at all.

        Raises:
            Unmet: the application itself is at fault.
            Inconclusive: the cluster lacks something, or the time ran out.
        """
        self._await("all workloads are ready", partial(self._are_ready, needs_pods=needs_pods))
        with self.blaming():
            try:
                self._lab.expect_quietly(self._poll, _have_jobs_ended, within=_JOB_SECONDS)
            except TimedOut:
                jobs = _have_jobs_ended(self._poll())[1]
                self._lab.note(f"not judged, since they go on running: {jobs}")

    @contextlib.contextmanager
    def blaming(self) -> Iterator[None]:
        """Raise a failure in the block as Unsettled if the objects are to blame for it.

        Otherwise it is Inconclusive.
        """
        try:
            yield
        except (_GivenUp, Unmet) as error:
            if self._excuse:
                raise self._excused(f"{error}; {self._excuse}") from error
            if isinstance(error, Unsettled):
                raise
            if isinstance(error, Unmet):
                raise Unsettled(str(error), EventFailure.REFUSED) from error
            if error.is_own_fault:
                raise Unsettled(str(error), EventFailure.NOT_STARTED) from error
            raise Inconclusive(str(error)) from error

    @contextlib.contextmanager
    def responding(self) -> Iterator[None]:
        """Blame the application if its Services do not respond in the block, and quote its logs.

        Requests that only time out or are rejected may be the wrong ones, and blame nobody.
        """
        with self.blaming():
            try:
                yield
            except BrokenSource:
                raise
            except (Inconclusive, Unmet) as error:
                suspects = self._list_suspects()
                counts = self._application.count_newest_failures()
                is_own_fault = bool(suspects) or any(map(_shows_broken_server, counts))
                text = f"{error} ({failures.describe(counts)})" if counts else str(error)
                if isinstance(error, Inconclusive) and error.cause == "busy" and not is_own_fault:
                    raise
                text = self._with_logs(text, suspects)
                raise _GivenUp(text, is_own_fault=is_own_fault) from error

    def _await(self, what: str, check: Callable[[_Items], CheckResult]) -> None:
        last_state = what

        def check_and_note(items: _Items) -> CheckResult:
            nonlocal last_state
            holds, last_state = check(items)
            return holds, last_state

        timeout = self._application.timeout
        with self.blaming():
            try:
                self._lab.expect(what, self._poll, check_and_note, within=timeout, every=0.5)
            except BrokenSource:
                raise
            except (Inconclusive, Unmet) as error:
                if isinstance(error, Inconclusive) and error.cause == "busy":
                    raise
                items = self._lab.read(self._application.list_own)
                crashes = list(start_problems.find_crashes(items))
                pods = [crash.pod for crash in crashes] or self._list_suspects()
                text = f"after {timeout:g} s, {last_state}" if self._witness else str(error)
                text = "; ".join([text, *self._list_failed_probes(pods)])
                text = f"{self._with_logs(text, pods)}; to wait longer: --timeout"
                raise _GivenUp(text, is_own_fault=bool(crashes or self._witness)) from error

    def _poll(self) -> _Items:
        """Return the application's objects. Raise if waiting cannot help."""
        items = self._application.list_own()
        if self._witness:
            self._witness(items)
        self._give_up_on_hindrances(items)
        self._give_up_on_crashes(items)
        return items

    def _give_up_on_hindrances(self, items: _Items) -> None:
        refusals = self._lab.api.items("/api/v1/events", fieldSelector="reason=FailedCreate")
        missing = self._find_missing(items)
        now = self._lab.now()
        still_hindered = {}
        for problem in start_problems.find(items, refusals, missing, self._outlook):
            since = self._hindered_since.get(problem.subject, now)
            still_hindered[problem.subject] = since
            if now - since >= self._lab.cluster.limit(problem.patience):
                text = self._with_logs(problem.text, problem.pods)
                raise _GivenUp(text, is_own_fault=problem.is_own_fault)
        self._hindered_since = still_hindered

    def _find_missing(self, items: _Items) -> set[Reference]:
        wanted: set[Reference] = set()
        for item in items:
            if item["kind"] == "Pod" and item.get("status", {}).get("phase") == "Pending":
                wanted.update(start_problems.list_references(item))
        missing = set()
        for kind, namespace, name in wanted:
            path = f"/api/v1/namespaces/{namespace}/{kind.lower()}s"
            if not self._lab.api.items(path, fieldSelector=f"metadata.name={name}"):
                missing.add((kind, namespace, name))
        return missing

    def _give_up_on_crashes(self, items: _Items) -> None:
        """Raise if a pod or a Job has crashed too often since anything else last got ready.

        Many programs crash until their database is up, so each success gives them more time.
        """
        crashes = list(start_problems.find_crashes(items))
        for crash in crashes:
            if crash.subject not in self._crashed:
                self._crashed.add(crash.subject)
                self._lab.say(self._with_logs(f"{crash.subject} has crashed", [crash.pod]))
        uncrashed_pods = [item for item in items if self._may_help(item)]
        working = {
            named(item) for item in uncrashed_pods if objects.is_ready(item) or _has_succeeded(item)
        }
        if not working <= self._worked:
            self._worked |= working
            self._crashes_before = {crash.subject: crash.count for crash in crashes}
        if self._custom or len(working) < len(uncrashed_pods):
            return
        allowed_crashes = _CRASHES_BESIDE_OTHERS if uncrashed_pods else _CRASHES_ALONE
        for crash in crashes:
            if crash.count - self._crashes_before.get(crash.subject, 0) >= allowed_crashes:
                text = f"{crash.subject} has crashed {crash.count} times"
                raise _GivenUp(self._with_logs(text, [crash.pod]), is_own_fault=True)

    def _may_help(self, item: Object) -> bool:
        """Return whether an object is a pod that has never crashed."""
        if item["kind"] != "Pod" or item.get("status", {}).get("phase") == "Failed":
            return False
        return f"the pod {named(item)}" not in self._crashed

    def _are_ready(self, items: _Items, *, needs_pods: bool) -> CheckResult:
        ready, why = readiness.all_ready(workloads.inventory(items))
        if not self._custom:
            return ready, why
        now = self._lab.now()
        uids = {item["metadata"]["uid"] for item in items}
        if uids != self._known_uids or not self._uids_changed_at:
            self._known_uids = uids
            self._uids_changed_at = now
        if not ready:
            return False, why
        if needs_pods and not any(item["kind"] == "Pod" for item in items):
            return False, "no operator has created a pod"
        if now - self._uids_changed_at < self._lab.cluster.limit(_SETTLE_SECONDS):
            return False, "an operator may create more pods"
        unready = self._find_unready_custom_objects()
        return not unready, "; ".join(unready) or why

    def _find_unready_custom_objects(self) -> list[str]:
        stubs = [stub_of(item) for item in self._custom]
        arguments = ("get", "--output=json", "--filename=-")
        response = json.loads(self._lab.kubectl(*arguments, stdin=to_yaml(stubs)).stdout)
        unready = []
        for item in response.get("items", [response]):
            condition = start_problems.find_condition(item, "Ready", "False")
            if condition:
                why = condition.get("message") or condition.get("reason")
                unready.append(
                    f"the {item['kind']} {item['metadata']['name']} is not ready ({why})"
                )
        return unready

    def _list_suspects(self) -> list[Object]:
        pods = self._lab.read(self._application.inventory).pods
        return [pod for pod in pods if not objects.is_ready(pod) or objects.restarts(pod)]

    def _list_failed_probes(self, pods: _Items) -> list[str]:
        """Return what the kubelet last said of the probes of one of these pods, if anything."""
        path = "/api/v1/events"
        events = self._lab.read(lambda: self._lab.api.items(path, fieldSelector="reason=Unhealthy"))
        uids = {pod["metadata"]["uid"] for pod in pods}
        pod_events = [event for event in events if event["involvedObject"].get("uid") in uids]
        newest = sorted(pod_events, key=objects.last_seen)[-1:]
        return [self._quote(str(event.get("message")).splitlines()) for event in newest]

    def _with_logs(self, text: str, pods: _Items) -> str:
        """Return a text with the last lines of some pods."""
        parts = [text]
        for pod in pods[:3]:
            if lines := quotes.read_log(self._lab, pod, "--tail=3"):
                parts.append(f"{pod['metadata']['name']} logged: {self._quote(lines)}")
        return "; ".join(parts)

    def _quote(self, lines: Sequence[str]) -> str:
        return quotes.one_line(lines, self._application.secrets)


def _shows_broken_server(failure: str) -> bool:
    return failure == failures.REFUSED or failures.is_server_error(failure)


def _has_succeeded(item: Object) -> bool:
    is_finished_pod = item.get("status", {}).get("phase") == "Succeeded"
    return is_finished_pod or bool(start_problems.find_condition(item, "Complete"))


def _have_jobs_ended(items: _Items) -> CheckResult:
    running = []
    for item in items:
        is_awaited = item["kind"] == "Job" and not item["spec"].get("suspend")
        if is_awaited and not _has_succeeded(item):
            running.append(f"the Job {named(item)}")
    return not running, ", ".join(running)
