"""Observe the user's application during a rehearsal: list its pods, and wait for its recovery."""

import contextlib
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import chain
from typing import Protocol

from kubedrill.apps.rehearsal.plan.rows import Rows
from kubedrill.apps.rehearsal.plan.service_probes import get_service_name
from kubedrill.apps.rehearsal.play import probe_log
from kubedrill.apps.rehearsal.play.pod_history import PodHistory
from kubedrill.apps.rehearsal.play.setbacks import NotRecovered
from kubedrill.apps.rehearsal.play.sources import BrokenSource, SampleSource
from kubedrill.cluster.kube import namespaces, objects
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests import readiness, webhooks, workloads
from kubedrill.cluster.manifests.label_index import selector_of
from kubedrill.cluster.manifests.metadata import is_deleting, namespaced_name, selects_pod
from kubedrill.cluster.manifests.pods import grace_period
from kubedrill.cluster.manifests.webhooks import Webhook
from kubedrill.cluster.manifests.workloads import Inventory, Workload, sends_to
from kubedrill.drill.judge.failures import kind_of
from kubedrill.drill.judge.services.events import EventFailure, EventPart
from kubedrill.drill.judge.services.record import PodLife, RowKind, TableRow
from kubedrill.drill.judge.verdict import Inconclusive, Unmet
from kubedrill.drill.probes import manifest
from kubedrill.drill.run.lab import Lab
from kubedrill.system.errors import TimedOut
from kubedrill.system.wait import CheckResult

_JOB_PATHS = {"Job": "/apis/batch/v1/jobs"}
_SERVICE_PATHS = {"Service": "/api/v1/services"}
# Requests in a row that each probe must have passed before the next event begins.
_GOOD_IN_A_ROW = 5
# Seconds between polls of a recovering application. Short, since a rehearsal has some 20 waits.
POLL_SECONDS = 0.25
# Seconds for which old pods are awaited: a little over the default grace period.
_OLD_PODS_SECONDS = 35


class VersionSwitch(Protocol):
    """Changes an application's version. Each method yields the event's record, and then acts."""

    def upgrade(self) -> Iterator[EventPart]:
        """Release the new version."""
        ...

    def roll_back(self) -> Iterator[EventPart]:
        """Go back to the old version."""
        ...


class Application:
    """The user's application: every object that appears in the cluster after this is created.

    Args:
        timeout: seconds in which pods must get ready.

    Attributes:
        sources: by row, the source of its samples if that is not the probe pod.
        release: switches versions; None unless the old version of `--from` was installed.
        running_jobs: by UID, the name of each Job that has outlasted the wait for it.
        moves: each takes something that measures the application to the node that it is given.
        helper_node: the node on which those things run.
        needs_node: the node to which the pods of `--needs` are tied; '' if there are none.
    """

    def __init__(self, lab: Lab, timeout: float, accepted_omissions: Sequence[str] = ()) -> None:
        self._lab = lab
        self.accepted_omissions = accepted_omissions
        self.running_jobs: dict[str, str] = {}
        self.moves: list[Callable[[str], object]] = []
        self.helper_node = ""
        self.needs_node = ""
        self.timeout = timeout
        self.rows = Rows()
        self.history = PodHistory()
        self.release: VersionSwitch | None = None
        self.sources: Mapping[str, SampleSource] = {}
        # By row, the Services or the workload whose pods it measures.
        self._pod_selectors_by_row: dict[str, list[Object]] = {}
        # How many pods operators ran directly, without a workload, while all was healthy.
        self._operator_pod_count = 0
        everything = {**readiness.PATHS, **_JOB_PATHS, **_SERVICE_PATHS, **webhooks.PATHS}
        self._preexisting_uids = {
            _uid(item) for item in lab.read(lambda: self._list_objects(everything))
        }

    def reuse_in_run(self, lab: Lab) -> Application:
        """Return an Application for the same installed objects, for use in another run."""
        application = Application(lab, self.timeout, self.accepted_omissions)
        application._preexisting_uids = self._preexisting_uids
        return application

    @property
    def selector(self) -> str:
        """The field selector that leaves out the objects of the system and of drills."""
        system = (namespaces.SYSTEM, namespaces.FLANNEL, namespaces.STORAGE)
        skipped = (*system, self._lab.namespace, manifest.NAMESPACE)
        return ",".join(f"metadata.namespace!={name}" for name in skipped)

    def _list_objects(self, paths: Mapping[str, str]) -> list[Object]:
        listed: list[Object] = []
        for kind, path in paths.items():
            for item in self._lab.api.items(path, patience=3, fieldSelector=self.selector):
                listed.append({**item, "kind": kind})
        return listed

    def _list_own(self, paths: Mapping[str, str]) -> list[Object]:
        return [
            item for item in self._list_objects(paths) if _uid(item) not in self._preexisting_uids
        ]

    def list_own(self) -> list[Object]:
        """Return the workloads, Jobs and pods, also finished ones."""
        return self._list_own({**readiness.PATHS, **_JOB_PATHS})

    def inventory(self) -> Inventory:
        """Return the workloads with their pods. Raise ApiUnavailable if the API is down."""
        return workloads.inventory(self._list_own(readiness.PATHS))

    def inventory_with_services(self) -> Inventory:
        """Return the `inventory` with the Services."""
        return workloads.inventory(
            self._lab.read(lambda: self._list_own({**readiness.PATHS, **_SERVICE_PATHS}))
        )

    def watch(self, rows: Rows, sources: Mapping[str, SampleSource]) -> None:
        """Set the rows to measure, and find the Services or workloads that select their pods.

        Call this once the application is ready and the probes are added.
        """
        self.rows = rows
        self.sources = sources
        inventory = self.inventory_with_services()
        self._operator_pod_count = len(readiness.list_operated_pods(inventory))
        services = {namespaced_name(service): service for service in inventory.services}
        workloads_by_name = {str(workload): workload.item for workload in inventory.workloads}
        for row in rows.all:
            if row.kind is RowKind.PODS:
                self._pod_selectors_by_row[row.name] = [workloads_by_name[row.service]]
            elif row.name in rows.workloads_by_client:
                workloads = [
                    name for name in rows.workloads_by_client[row.name] if name in workloads_by_name
                ]
                self._pod_selectors_by_row[row.name] = [
                    workloads_by_name[name] for name in workloads
                ]
            # For a route, the probe calls the ingress controller's Service, so include both
            # Services.
            else:
                names = dict.fromkeys([row.service, get_service_name(rows.probes[row.name])])
                self._pod_selectors_by_row[row.name] = [
                    services[name] for name in names if name in services
                ]

    def move_helpers(self, node: str) -> None:
        """Take the clients, and kubedrill's ingress controller, to the node of the probe pod."""
        if node != self.helper_node:
            for move in self.moves:
                move(node)
            self.helper_node = node

    def workloads(self) -> Sequence[Workload]:
        """Return the Deployments, StatefulSets and DaemonSets."""
        return self._lab.read(self.inventory).workloads

    def find_webhooks(self) -> tuple[list[Webhook], list[Object]]:
        """Return the webhooks that the application serves, and their ready pods."""
        items = self._lab.read(
            lambda: self._list_own({**readiness.PATHS, **_SERVICE_PATHS, **webhooks.PATHS})
        )
        namespace_items = self._lab.read(lambda: self._lab.api.items("/api/v1/namespaces"))
        items += [{**namespace, "kind": "Namespace"} for namespace in namespace_items]
        inventory = workloads.inventory(items)
        services = {namespaced_name(service): service for service in inventory.services}
        served = [hook for hook in webhooks.list_webhooks(items) if hook.service in services]
        ready_pods = [
            pod for pod in inventory.pods if objects.is_ready(pod) and not is_deleting(pod)
        ]
        called_services = [services[hook.service] for hook in served]
        serving_pods = []
        for pod in ready_pods:
            if any(sends_to(service, pod) for service in called_services):
                serving_pods.append(pod)
        return served, serving_pods

    def pods_on(self, nodes: Sequence[str]) -> list[Object]:
        """Return the application's pods on some nodes."""
        pods = self._lab.read(self.inventory).pods
        return [pod for pod in pods if pod["spec"].get("nodeName") in nodes]

    def has_bound_pods(self, nodes: Sequence[str]) -> bool:
        """Return whether a pod on these nodes has a claim, whose volume ties it to its node."""
        volumes = [pod["spec"].get("volumes") or () for pod in self.pods_on(nodes)]
        return any("persistentVolumeClaim" in volume for volume in chain.from_iterable(volumes))

    def pods_by_row(self) -> dict[str, list[Object]]:
        """Return the pods behind each row, except those that are ending."""
        by_row: dict[str, list[Object]] = {row.name: [] for row in self.rows.all}
        for pod in self._lab.read(self.inventory).pods:
            for row in self.rows_measuring([pod]):
                by_row[row].append(pod)
        return by_row

    def rows_measuring(self, pods: Sequence[Object]) -> tuple[str, ...]:
        """Return the rows that measure one of these pods."""
        living = [pod for pod in pods if not is_deleting(pod)]
        return tuple(row.name for row in self.rows.all if self._measures(row, living))

    def _measures(self, row: TableRow, pods: Sequence[Object]) -> bool:
        for item in self._pod_selectors_by_row[row.name]:
            selector = selector_of(item)
            namespace = item["metadata"]["namespace"]
            if selector and any(selects_pod(namespace, selector, pod) for pod in pods):
                return True
        return False

    def await_history(self) -> None:
        """Wait until the pod watch has caught up, and has recorded the end of each deleted pod."""

        def list_unrecorded_deletions() -> set[str]:
            stopping = self.history.list_stopping() - self._preexisting_uids
            if not stopping:
                return stopping
            return stopping - set(map(_uid, self.inventory().pods))

        # A timeout is no error: the verdict allows for a pod whose end was not seen.
        with contextlib.suppress(TimedOut):
            self._lab.poll(list_unrecorded_deletions, lambda ends: (not ends, ""), within=5)

    def list_pod_histories(self) -> list[PodLife]:
        """Return what has happened to the application's pods."""

        def list_rows(pod: Object) -> list[str]:
            return [row.name for row in self.rows.all if self._measures(row, [pod])]

        def is_own(pod: Object) -> bool:
            return _uid(pod) not in self._preexisting_uids

        return self.history.list_pod_histories(is_own, list_rows, self._lab.now())

    def rows_of_workload(self, workload: Workload) -> tuple[str, ...]:
        """Return the rows that measure a workload."""
        return self.rows_measuring([workload.new_pod])

    def failing_rows(self) -> list[str]:
        """Return the rows whose newest requests have not all succeeded."""
        failing = [row for row, source in self.sources.items() if source.is_failing()]
        quick_rows = [row for row in self.rows.all if row.kind is not RowKind.SLOW]
        probed = [row for row in quick_rows if row.name in self.rows.probe_pod_requests]
        newest = probe_log.read_newest(self._lab) if probed else {}
        for row in probed:
            last_samples = newest.get(row.probe_name, [])[-_GOOD_IN_A_ROW:]
            if sum(sample.outcome == "ok" for sample in last_samples) < _GOOD_IN_A_ROW:
                failing.append(row.name)
        return failing

    def count_newest_failures(self) -> dict[str, int]:
        """Count the newest failed requests of the probe pod, by kind of failure."""
        is_sampled = self.rows.probe_pod_requests and self._lab.monitor.names()
        if not is_sampled:
            return Counter()
        kinds = []
        for samples in probe_log.read_newest(self._lab).values():
            for sample in samples[-_GOOD_IN_A_ROW:]:
                if sample.outcome != "ok":
                    kinds.append(kind_of(sample))
        return Counter(kinds)

    def await_slow_requests(self) -> list[str]:
        """Wait for a new request of each `--slow` row to end. Return a message for each failure."""
        rows = self.rows.filter_by_kind(RowKind.SLOW)
        ended = probe_log.await_next(self._lab, [row.probe_name for row in rows]) if rows else {}
        problems = []
        for row in rows:
            sample = ended.get(row.probe_name)
            if sample is None or sample.outcome != "ok":
                problems.append(f"{row.name}: {sample.detail if sample else 'no response'}")
        return problems

    def await_turn(self, may_go_on: Callable[[Sequence[Workload]], bool]) -> None:
        """Wait until `may_go_on` accepts the list of unready workloads, or raise NotRecovered."""

        def check(inventory: Inventory) -> CheckResult:
            _, why = readiness.all_ready(inventory)
            return may_go_on(readiness.list_unready(inventory)), why

        can_go_on, _ = check(self._lab.read(self.inventory))
        if not can_go_on:
            self._await_check("enough of the new pods are ready", check)

    def await_replacements(self, old_pods: Sequence[Object]) -> None:
        """Wait until some pods are gone, and all workloads are ready, or raise NotRecovered."""

        def check(inventory: Inventory) -> CheckResult:
            is_ready, why = self.check_all_ready(inventory)
            if is_ready and set(map(_uid, old_pods)) & set(map(_uid, inventory.pods)):
                return False, "the old pods are still there"
            return is_ready, why

        self._await_check("new pods replace the old ones", check)

    def await_healthy(self, what: str) -> None:
        """Wait until all workloads are ready and each probe succeeds, or raise NotRecovered."""

        # `check` updates this list in place, so that `_await_check` can name the rows after a
        # timeout.
        failing: list[str] = []

        def check(inventory: Inventory) -> CheckResult:
            ready, why = self.check_all_ready(inventory)
            failing[:] = self.failing_rows() if ready else []
            if failing:
                return False, f"requests fail: {', '.join(failing)}"
            return ready, why

        self._await_check(what, check, failing)

    def _await_check(
        self, what: str, check: Callable[[Inventory], CheckResult], failing: Sequence[str] = ()
    ) -> None:
        """Wait until a check holds, or raise NotRecovered.

        Args:
            failing: the check fills this with the rows that fail while all pods are ready.
        """
        last_state = ""

        def check_and_note(inventory: Inventory) -> CheckResult:
            nonlocal last_state
            holds, last_state = check(inventory)
            return holds, last_state

        try:
            self._lab.expect(
                what, self.inventory, check_and_note, within=self.timeout, every=POLL_SECONDS
            )
        except BrokenSource:
            raise
        except (Inconclusive, Unmet) as error:
            inventory = self._lab.read(self.inventory)
            pods = [pod for pod in inventory.pods if not is_deleting(pod)]
            failure_kind = EventFailure.STILL_FAILING if failing else EventFailure.NOT_READY
            if any(objects.find_obstacle(pod).lacks in ("node", "image") for pod in pods):
                failure_kind = EventFailure.NO_ROOM
            elif readiness.is_refused(inventory):
                failure_kind = EventFailure.REFUSED
            text = f"after {self.timeout:g} s, {last_state}" if last_state else str(error)
            harms = [f"{workload}: not ready" for workload in readiness.list_unready(inventory)]
            raise NotRecovered(text, failure_kind, failing or self.failing_rows(), harms) from error

    def check_all_ready(self, inventory: Inventory) -> CheckResult:
        operated = len(readiness.list_operated_pods(inventory))
        if operated < self._operator_pod_count:
            return False, f"operators run {operated} of {self._operator_pod_count} pods"
        return readiness.all_ready(inventory)

    def await_old_pods(self) -> None:
        """Wait until the terminating pods are gone. Keep-alive connections break only then.

        A workload without a Service gets its whole grace period, because only the end of its pods
        shows whether they stop cleanly.
        """
        worker_rows = self.rows.filter_by_kind(RowKind.PODS)
        within = float(_OLD_PODS_SECONDS)
        pods = self._lab.read(self.inventory).pods if worker_rows else ()
        for pod in pods:
            if any(self._measures(row, [pod]) for row in worker_rows):
                within = max(within, min(grace_period(pod["spec"]) + 5, self.timeout))

        def none_is_ending(inventory: Inventory) -> CheckResult:
            ending = [pod["metadata"]["name"] for pod in inventory.pods if is_deleting(pod)]
            return not ending, ", ".join(ending)

        try:
            self._lab.poll(self.inventory, none_is_ending, within=within)
        except TimedOut as error:
            self._lab.say(f"old pods are still ending: {'; '.join(error.evidence)}")


def _uid(item: Object) -> str:
    return str(item["metadata"]["uid"])
