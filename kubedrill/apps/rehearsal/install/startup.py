"""Wait for the application to start in a rehearsal, and explain why if it does not."""

import contextlib
import json
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial

from kubedrill.apps.rehearsal.install import start_problems
from kubedrill.apps.rehearsal.install.start_problems import StartOutlook
from kubedrill.apps.rehearsal.plan.manifests import make_stub
from kubedrill.apps.rehearsal.play import quotes
from kubedrill.apps.rehearsal.play.application import Application
from kubedrill.apps.rehearsal.play.setbacks import NotRecovered
from kubedrill.apps.rehearsal.play.sources import BrokenSource
from kubedrill.cluster.kube import objects
from kubedrill.cluster.kube.network import to_yaml
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests import readiness, workloads
from kubedrill.cluster.manifests.api_server import operators
from kubedrill.cluster.manifests.metadata import key_of, namespaced_name
from kubedrill.cluster.manifests.references import Reference
from kubedrill.drill.judge import failures
from kubedrill.drill.judge.services.events import EventFailure
from kubedrill.drill.judge.verdict import Inconclusive, Unmet
from kubedrill.drill.results.doubts import Wait
from kubedrill.drill.run.lab import Lab
from kubedrill.system.errors import TimedOut
from kubedrill.system.wait import CheckResult

# Give up after this many crashes of a pod, if no other pod exists that it could be waiting for.
_MAX_CRASHES_ALONE = 2
# The limit if there are other pods, counted from when one of them last became ready. With the
# kubelet's back-off, this many crashes take over a minute.
_MAX_CRASHES_BESIDE_OTHERS = 4
# An operator counts as finished when it has created nothing for this many seconds.
_SETTLE_SECONDS = 8
# Seconds to wait for a Job that may go on running, as `--accept` says of a load generator.
_ENDLESS_JOB_SECONDS = 30
_Items = Sequence[Object]


class _StartAbandoned(Exception):
    """Ends the wait early. It is no `Unmet`, so that the handlers of timeouts do not catch it."""

    def __init__(self, text: str, *, is_own_fault: bool, wait: Wait | None = None) -> None:
        super().__init__(text)
        self.wait = wait
        self.is_own_fault = is_own_fault


class Startup:
    """Waits until applied objects run, and decides who is to blame if they do not.

    Args:
        applied: the objects that were applied.
        excuse: why the objects are not to blame if they fail; '' if nothing excuses them.
        crash_error: the class of the error to raise if only `excuse` excuses a failure to start.
        on_poll: a callback that gets the application's objects at each poll. It is given only if
            the objects replace another version. That version has run in this cluster, so a timeout
            is then the application's fault.
    """

    def __init__(
        self,
        lab: Lab,
        application: Application,
        applied: _Items,
        excuse: str,
        crash_error: type[Inconclusive] = Inconclusive,
        on_poll: Callable[[_Items], object] | None = None,
    ) -> None:
        self._on_poll = on_poll
        self._replaces_working_version = on_poll is not None
        self._lab = lab
        self._application = application
        self._excuse = excuse
        self._crash_error = crash_error
        self._operator_objects = [item for item in applied if operators.may_create_pods(item)]
        # A Job, or a pod with RBAC permissions, may create objects that the manifests lack.
        creators = ("Job", "Role", "ClusterRole")
        has_job_or_role = any(item["kind"] in creators for item in applied)
        has_custom_object = any("." in item["apiVersion"] for item in self._operator_objects)
        has_creator = has_job_or_role or has_custom_object
        self._outlook = StartOutlook(set(map(key_of, applied)), has_creator=has_creator)
        # For each current problem, the time when it was first seen.
        self._problem_since: dict[str, float] = {}
        # The pods that have been ready or have succeeded, and the crash counts at the time when the
        # last pod joined that set.
        self._seen_working: set[str] = set()
        self._crashes_before: dict[str, int] = {}
        # The pods and Jobs that have crashed at least once, as 'the pod NAMESPACE/NAME'.
        self._crashed: set[str] = set()
        # The UIDs of the application's objects, and when that set last changed.
        self._known_uids: set[str] = set()
        self._uids_changed_at = 0.0

    def await_command(self, command: str, has_ended: Callable[[], bool]) -> None:
        """Wait until a command such as `helm install` ends. Raise if an object cannot start."""
        self._outlook = replace(self._outlook, is_applying=True)
        self._await_check(f"{command} ends", lambda _: (has_ended(), f"{command} is still running"))
        # Poll once more: a Job that has just failed explains more than Helm's error message.
        with self.assigning_blame():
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
        self._await_check(
            "all workloads are ready", partial(self._are_ready, needs_pods=needs_pods)
        )
        with self.assigning_blame():
            self._await_jobs()

    def _await_jobs(self) -> None:
        """Wait until the Jobs have ended, since an event may kill them. Remember the others."""
        application = self._application
        endless_until = self._lab.now() + self._lab.cluster.limit(_ENDLESS_JOB_SECONDS)

        def have_ended(items: _Items) -> CheckResult:
            jobs = list(_name_running_jobs(items).values())
            if self._lab.now() > endless_until:
                jobs = [job for job in jobs if f"job:{job}" not in application.accepted_omissions]
            return not jobs, ", ".join(jobs)

        with contextlib.suppress(TimedOut):
            self._lab.poll(
                self._poll, have_ended, within=application.timeout, what="the end of the Jobs"
            )
        application.running_jobs |= _name_running_jobs(self._lab.read(self._poll))

    def judge_running_jobs(self) -> None:
        """Record how each Job has ended that was still running when the events went on."""
        application = self._application
        items = self._lab.read(application.list_own) if application.running_jobs else []
        by_uid = {item["metadata"]["uid"]: item for item in items}
        pods = [item for item in items if item["kind"] == "Pod"]
        for uid, name in application.running_jobs.items():
            job = by_uid.get(uid)
            failure = next(start_problems.find_job_failure(job, pods), None) if job else None
            if failure:
                text = self._with_logs(failure.text, failure.pods)
                self._lab.omit(text, f"job:{name}", "failed-job")
            elif not (job and _has_succeeded(job)):
                text = f"the Job {name} was not seen to end; to wait longer: --timeout"
                self._lab.omit(text, f"job:{name}")

    @contextlib.contextmanager
    def assigning_blame(self) -> Iterator[None]:
        """Convert a failure in the `with` block to the error that assigns the blame.

        Raises:
            NotRecovered: the application is at fault.
            Inconclusive: there is an excuse, or the cluster is at fault.
        """
        try:
            yield
        except (_StartAbandoned, Unmet) as error:
            if self._excuse:
                has_crashed = isinstance(error, _StartAbandoned) and error.is_own_fault
                error_class = self._crash_error if has_crashed else Inconclusive
                raise error_class(f"{error}; {self._excuse}", error.wait) from error
            if isinstance(error, NotRecovered):
                raise
            if isinstance(error, Unmet):
                raise NotRecovered(str(error), EventFailure.REFUSED, wait=error.wait) from error
            if error.is_own_fault:
                raise NotRecovered(str(error), EventFailure.NOT_STARTED, wait=error.wait) from error
            raise Inconclusive(str(error), error.wait) from error

    @contextlib.contextmanager
    def explaining_failed_requests(self) -> Iterator[None]:
        """Wrap the first requests to the Services, and explain a failure with the pods' logs.

        The application is to blame only if a pod is unhealthy, a connection is refused, or a server
        error comes back. A timeout or a 4xx status may just mean that we sent the wrong request.
        """
        with self.assigning_blame():
            try:
                yield
            except BrokenSource:
                raise
            except (Inconclusive, Unmet) as error:
                unhealthy_pods = self._list_unhealthy_pods()
                counts = self._application.count_newest_failures()
                is_own_fault = bool(unhealthy_pods) or any(map(_shows_broken_server, counts))
                text = f"{error} ({failures.describe(counts)})" if counts else str(error)
                text = self._with_logs(text, unhealthy_pods)
                wait = None if is_own_fault else error.wait
                raise _StartAbandoned(text, is_own_fault=is_own_fault, wait=wait) from error

    def _await_check(self, what: str, check: Callable[[_Items], CheckResult]) -> None:
        """Poll until `check` passes. On a timeout, raise with the pods' logs and failed probes."""
        last_state = what

        def check_and_note(items: _Items) -> CheckResult:
            nonlocal last_state
            holds, last_state = check(items)
            return holds, last_state

        timeout = self._application.timeout
        with self.assigning_blame():
            try:
                self._lab.expect(what, self._poll, check_and_note, within=timeout, every=0.5)
            except BrokenSource:
                raise
            except (Inconclusive, Unmet) as error:
                # An overloaded host may explain a timeout, but no refusal.
                is_refused = readiness.is_refused(self._lab.read(self._application.inventory))
                wait = None if is_refused else error.wait
                text = str(error)
                if self._replaces_working_version:
                    text = f"after {timeout:g} s, {last_state}"
                raise self._explain_timeout(text, wait) from error

    def _explain_timeout(self, text: str, wait: Wait | None) -> _StartAbandoned:
        """Return the error for a timeout: `text`, with the pods' failed probes and their logs."""
        items = self._lab.read(self._application.list_own)
        crashes = list(start_problems.find_crashes(items))
        pods = [crash.pod for crash in crashes] if crashes else self._list_unhealthy_pods()
        # A published report drops all that follows a probe's output, so the logs come first.
        parts = [self._with_logs(text, pods), *self._list_failed_probes(pods)]
        text = "; ".join([*parts, "to wait longer: --timeout"])
        is_own_fault = bool(crashes) or self._replaces_working_version
        return _StartAbandoned(text, is_own_fault=is_own_fault, wait=wait)

    def _poll(self) -> _Items:
        """Return the application's objects. Raise if waiting cannot help."""
        items = self._application.list_own()
        if self._on_poll:
            self._on_poll(items)
        self._give_up_on_lasting_problems(items)
        self._give_up_on_crashes(items)
        return items

    def _give_up_on_lasting_problems(self, items: _Items) -> None:
        refusals = self._lab.api.items("/api/v1/events", fieldSelector="reason=FailedCreate")
        missing = self._find_missing(items)
        now = self._lab.now()
        current_problems = {}
        for problem in start_problems.find_problems(items, refusals, missing, self._outlook):
            since = self._problem_since.get(problem.subject, now)
            current_problems[problem.subject] = since
            if now - since >= self._lab.cluster.limit(problem.patience):
                text = self._with_logs(problem.text, problem.pods)
                raise _StartAbandoned(text, is_own_fault=problem.is_own_fault)
        self._problem_since = current_problems

    def _find_missing(self, items: _Items) -> set[Reference]:
        """Return the Secrets, ConfigMaps and claims that Pending pods need and lack."""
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
        uncrashed_pods = [item for item in items if self._is_uncrashed_pod(item)]
        working = {
            namespaced_name(item)
            for item in uncrashed_pods
            if objects.is_ready(item) or _has_succeeded(item)
        }
        newly_working = working - self._seen_working
        if newly_working:
            self._seen_working |= working
            self._crashes_before = {crash.subject: crash.count for crash in crashes}
        # Keep waiting while an operator or a pod that is still starting may end the crashes.
        if self._operator_objects or len(working) < len(uncrashed_pods):
            return
        allowed_crashes = _MAX_CRASHES_BESIDE_OTHERS if uncrashed_pods else _MAX_CRASHES_ALONE
        for crash in crashes:
            if crash.count - self._crashes_before.get(crash.subject, 0) >= allowed_crashes:
                text = f"{crash.subject} has crashed {crash.count} times"
                raise _StartAbandoned(self._with_logs(text, [crash.pod]), is_own_fault=True)

    def _is_uncrashed_pod(self, item: Object) -> bool:
        """Return whether an object is a pod that has never crashed."""
        if item["kind"] != "Pod" or item.get("status", {}).get("phase") == "Failed":
            return False
        return f"the pod {namespaced_name(item)}" not in self._crashed

    def _are_ready(self, items: _Items, *, needs_pods: bool) -> CheckResult:
        """Check that all workloads are ready, and that operators have finished creating objects."""
        ready, why = readiness.all_ready(workloads.inventory(items))
        if not self._operator_objects:
            return ready, why
        now = self._lab.now()
        uids = {item["metadata"]["uid"] for item in items}
        is_first_poll = self._uids_changed_at == 0
        if uids != self._known_uids or is_first_poll:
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
        stubs = [make_stub(item) for item in self._operator_objects]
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

    def _list_unhealthy_pods(self) -> list[Object]:
        pods = self._lab.read(self._application.inventory).pods
        return [pod for pod in pods if not objects.is_ready(pod) or objects.count_restarts(pod)]

    def _list_failed_probes(self, pods: _Items) -> list[str]:
        """Return a list with the latest message about a failed probe of these pods, if any."""
        path = "/api/v1/events"
        events = self._lab.read(lambda: self._lab.api.items(path, fieldSelector="reason=Unhealthy"))
        uids = {pod["metadata"]["uid"] for pod in pods}
        pod_events = [event for event in events if event["involvedObject"].get("uid") in uids]
        newest = sorted(pod_events, key=objects.last_seen)[-1:]
        quoted_messages = []
        for event in newest:
            # Only the output is shortened. The kubelet's words before it tell whose it is.
            failure, _, output = str(event.get("message")).partition(": ")
            quoted_messages.append(f"{failure}: {self._quote(output.splitlines())}")
        return quoted_messages

    def _with_logs(self, text: str, pods: _Items) -> str:
        """Return `text`, followed by the last log lines of up to three of the pods."""
        parts = [text]
        for pod in pods[:3]:
            lines = quotes.read_log(self._lab, pod, "--tail=3")
            if lines:
                parts.append(f"{pod['metadata']['name']} logged: {self._quote(lines)}")
        return "; ".join(parts)

    def _quote(self, lines: Sequence[str]) -> str:
        return quotes.shorten_to_one_line(self._lab, lines)


def _shows_broken_server(failure: str) -> bool:
    return failure == failures.REFUSED or failures.is_server_error(failure)


def _has_succeeded(item: Object) -> bool:
    is_finished_pod = item.get("status", {}).get("phase") == "Succeeded"
    return is_finished_pod or bool(start_problems.find_condition(item, "Complete"))


def _name_running_jobs(items: _Items) -> dict[str, str]:
    """Return the Jobs that have not succeeded, by UID. Each name is the same in every run."""
    running = {}
    for item in items:
        is_awaited = item["kind"] == "Job" and not item["spec"].get("suspend")
        if is_awaited and not _has_succeeded(item):
            metadata = item["metadata"]
            owners = [owner["name"] for owner in metadata.get("ownerReferences") or ()]
            name = owners[0] if owners else metadata.get("generateName") or metadata["name"]
            running[metadata["uid"]] = f"{metadata['namespace']}/{name}"
    return running
