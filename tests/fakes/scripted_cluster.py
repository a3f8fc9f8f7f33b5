"""A cluster in memory for whole rehearsals. Its pods move when an event tells them to."""

import contextlib
import itertools
import json
import re
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
import yaml

from kubedrill.api import Drain, FreezePod, KillNode, NodeSnapshot, Partition
from kubedrill.apps.rehearsal import steps
from kubedrill.apps.rehearsal.install import adjustments
from kubedrill.apps.rehearsal.install.fitting import CONTROL_PLANE
from kubedrill.apps.rehearsal.install.site import Site
from kubedrill.apps.rehearsal.plan.settings import Settings
from kubedrill.apps.rehearsal.play import pod_history
from kubedrill.apps.rehearsal.report.result_files import RehearsalResult
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.firewall import service as firewall
from kubedrill.cluster.nodes.base import File
from kubedrill.cluster.operate.data import node_data
from kubedrill.drill.faults.needs import TRIALS
from kubedrill.drill.faults.service_down import ServiceDown
from kubedrill.drill.faults.undo.journal import Journal
from kubedrill.drill.judge import outages, run_judge
from kubedrill.drill.judge import requirements as rules
from kubedrill.drill.judge.findings import omissions
from kubedrill.drill.judge.load import HostLoad, LoadLog
from kubedrill.drill.judge.measurements import Measurements, ProbeConditions
from kubedrill.drill.judge.record import CheckedDemand, RunRecord
from kubedrill.drill.judge.verdict import Ending, Inconclusive, Unmet
from kubedrill.drill.report import junit
from kubedrill.drill.results import run_files
from kubedrill.drill.results.observed import ClusterHistory
from kubedrill.drill.results.run import DrillRecord, ProbeInfo, Requirement, Run, Sample
from kubedrill.drill.run import Scenario, runner
from kubedrill.drill.run.controllers.demands import ControllerDemands
from kubedrill.drill.run.lab import Lab
from kubedrill.drill.run.lab_parts.lab_record import LabRecord
from kubedrill.drill.run.running.conclusion import JudgedRun
from kubedrill.drill.run.user_services import service_record
from kubedrill.drill.run.user_services.lab_services import Services
from kubedrill.system import generated_yaml, shell
from kubedrill.system.errors import TimedOut
from kubedrill.system.terminal.console import Console

WORKERS = ("worker-1", "worker-2", "worker-3")
TOLERATION = {"key": "node.kubernetes.io/unreachable", "effect": "NoExecute"}
COMPLETE = {"conditions": [{"type": "Complete", "status": "True"}]}
READY = {"conditions": [{"type": "Ready", "status": "True"}]}
# How each script of a change with an undo begins.
_CHANGE = "set -e\n"
Item = dict[str, Any]


def application(name: str, replicas: int, kind: str = "Deployment", **pod: Any) -> list[Item]:
    """Return a workload and its Service, in the namespace shop."""
    metadata = {"name": name, "namespace": "shop"}
    labels = {"app": name}
    container = {"name": name, "image": name, "ports": [{"containerPort": 80}]}
    container["livenessProbe"] = {"httpGet": {"path": "/", "port": 80}}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [container], **pod}}
    spec = {"replicas": replicas, "selector": {"matchLabels": labels}, "template": template}
    service = {"selector": labels, "ports": [{"port": 80}]}
    return [
        {"apiVersion": "apps/v1", "kind": kind, "metadata": metadata, "spec": spec},
        {"apiVersion": "v1", "kind": "Service", "metadata": dict(metadata), "spec": service},
    ]


def webhook(name: str, **fields: Any) -> Item:
    """Return a configuration whose webhook checks all new pods,
    and calls the Service of this name.
    """
    rule = {
        "operations": ["CREATE"],
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "resources": ["pods"],
    }
    hook = {
        "name": "pods.a.example",
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
        "rules": [rule],
    }
    hook["clientConfig"] = {"service": {"namespace": "shop", "name": name}}
    about = {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingWebhookConfiguration",
    }
    return {**about, "metadata": {"name": name}, "webhooks": [{**hook, **fields}]}


def move_paths(script: str, directory: Path) -> str:
    """Return a node's script with each of its system files in a directory, to run it here."""
    return re.sub(r"/(?:proc|run|var)/(?:[\w.-]+/)*", f"{directory}/", script)


def _title(item: Item) -> str:
    return f"{item['kind']} {item['metadata']['name']}"


def _is_for_probes(item: Item) -> bool:
    """Return whether an object gives the probe pod its rights, which every rehearsal does."""
    return item["metadata"]["name"] == adjustments.ACCOUNT


def _describe_probe(name: str) -> ProbeInfo:
    return ProbeInfo(name, name, 0.1, "service", "new")


class Pages:
    """Writes a line in place of a run's page, which takes 5 MB."""

    def write(self, run: Run, _samples: object, folder: Path) -> None:
        (folder / "junit.xml").write_bytes(junit.xml(run))
        (folder / "index.html").write_text(f"page of {run.drill}")


class ScriptedCluster:
    """Stands for the cluster, its runner, and the `Lab` of each run.

    A Service is down while it, or one that it `needs`, has no pod on a running node. Time passes
    only in pauses and waits.

    Attributes:
        existing: objects that the cluster has before the rehearsal.
        system: Kubernetes' own objects.
        dns_pods: the pods of CoreDNS.
        cores: the CPU that each node can allocate.
        lone_pods: by node, a pod of another user's that no controller would replace.
        refusals: what the API says against the manifests; nothing if it takes them.
        places: by workload, the only nodes that take its pods.
        never_ready: texts of expectations that do not come true.
        statuses: by the name of a workload or a Job, the status that its pods or the Job get.
        operator: returns the objects that an operator creates for an applied one.
        messages: the lines of the event log.
        scripts: each script that ran on a node, with its undo.
        shell_scripts: each node with a script that it ran without an undo.
        undo_scripts: each script that ran as an undo, with how many objects were removed by then.
        watched: the lane and the Service of each client.
        did: faults, changes and kubectl commands, in order.
        applied: the objects of each installation.
        removed: the names of objects that were deleted afterwards.
        pruned: the names of objects that a release has deleted.
        stopped_after: how many objects were removed each time that sampling ended.
        exit_codes: by workload, how the containers of its deleted pods end.
        failure: how the requests to a Service fail that is down.
        status_for_nodes: the status of each request that a node sends.
        firewalls: each start and removal of a node's firewall, with the number of installations,
            or of removed objects, before it.
        blocked: the record of each node's firewall.
        log: what each container has printed.
        lacks: by node, the needs of faults whose trials fail there.
        is_deadlocked: whether no pod is created once one has been frozen.
        are_rollouts_stuck: whether a restarted workload never gets its new pods.
        fault_errors: by the class of a fault, what its injection raises.
        expect_error: what each expectation raises.
        lookup_error: what kubectl says when it is asked whether objects exist.
        meanwhile: called whenever time is about to pass.
        acted_at: the time of each change and each fault.
        removed_at_message: for each line of the event log, the objects removed before it.
        removed_when_run: for each script on a node, the objects removed before it.
    """

    namespace = "drill"

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.directory = directory
        self.existing: list[Item] = []
        self.system: list[Item] = []
        self.dns_pods: list[Any] = []
        self.cores = "2"
        self.shell_scripts: list[tuple[str, str]] = []
        self.lone_pods: dict[str, str] = {}
        self.refusals: list[str] = []
        self.needs: dict[str, str] = {}
        self.places: dict[str, list[str]] = {}
        self.never_ready: set[str] = set()
        self.zones = {"worker-1": "a", "worker-2": "b", "worker-3": "c"}
        self.statuses: dict[str, Item] = {}
        self.operator: Callable[[Item], list[Item]] = lambda _: []
        self.messages: list[str] = []
        self.watched: list[tuple[str, str]] = []
        self.scripts: list[tuple[str, str]] = []
        self.undo_scripts: list[tuple[str, int]] = []
        self.removed_files: list[str] = []
        self.did: list[str] = []
        self.applied: list[list[Item]] = []
        self.removed: list[str] = []
        # The flags of each deletion of namespaces, and how many objects were removed before it.
        self.early_deletions: list[tuple[tuple[str, ...], int]] = []
        self.pruned: list[str] = []
        self.stopped_after: list[int] = []
        self.exit_codes: dict[str, int] = {}
        self.failure = "refused"
        self.status_for_nodes = "200"
        self.firewalls: list[tuple[str, str, int]] = []
        self.blocked = ""
        self.log = "starting\nno database\n"
        self.lacks: dict[str, list[str]] = {}
        self.is_deadlocked = False
        self.are_rollouts_stuck = False
        self.fault_errors: dict[type, Exception] = {}
        self.expect_error: Exception | None = None
        self.lookup_error = ""
        self.meanwhile: Callable[[], None] = lambda: None
        self.acted_at: list[float] = []
        self.removed_at_message: dict[str, list[str]] = {}
        self.removed_when_run: dict[str, list[str]] = {}
        self.runner_parts: list[runner.Parts | None] = []
        self.controllers = ControllerDemands()
        self.record = self
        self.spared_node = ""
        self._numbers = itertools.count()
        self._nodes = [
            SimpleNamespace(
                name=name,
                role="worker" if name in WORKERS else "control-plane",
                address="172.28.0.11",
                run=partial(self._run, name),
                state=lambda: "running",
                write=self._write,
            )
            for name in ("plane", *WORKERS)
        ]
        self.cluster = SimpleNamespace(
            nodes=self._nodes,
            slow=1,
            slowdown=1,
            shares_kernel=False,
            node=self.node,
            spec=ClusterSpec(extraArgs={"controllerManager": {"node-monitor-grace-period": "8s"}}),
            limit=lambda seconds: seconds,
            admin_conf=lambda: "the kubeconfig",
        )
        self.api = SimpleNamespace(
            items=self._list,
            nodes=self._node_states,
            pods=self._list_system_pods,
            changes=list,
            read_version=str,
        )
        # `hold` feeds the history itself, so that no thread decides a test.
        monkeypatch.setattr(
            pod_history.PodHistory, "follow", lambda history, *_: self._feed_history(history)
        )
        monkeypatch.setenv("XDG_STATE_HOME", str(self.directory))
        monkeypatch.setenv("XDG_CACHE_HOME", str(self.directory))

    def rehearse(
        self,
        *items: Item,
        name: str = "",
        keep: bool = False,
        drills: Sequence[Scenario] = (),
        out: Path | None = None,
        **settings: Any,
    ) -> RehearsalResult:
        file = self.directory / "a.yaml"
        file.write_text(yaml.safe_dump_all(items))
        wanted = Settings((str(file),), **settings)
        return steps.rehearse(
            wanted, drills, Console(), name=name, keep=keep, out=out, prepare=self._prepare_site
        )

    def _prepare_site(self, _: object, console: Console, *, name: str, keep: bool) -> Any:
        site = Site(
            self.cluster,
            console,
            frozenset(),
            bool(name),
            keep,
            measure=self._measure,
            pages=Pages(),
        )
        return contextlib.nullcontext(site)

    # The runner

    @contextlib.contextmanager
    def _measure(
        self, drill: Scenario, *_: object, parts: runner.Parts | None, **__: object
    ) -> Iterator[Any]:
        self._begin_run()
        self.runner_parts.append(parts)
        ending = Ending()
        try:
            self.drill_result = drill.body(self)
        except Unmet as error:
            ending = Ending(str(error), wait=error.wait)
            self.add_requirement(rules.missed_expectation(str(error)), error=error)
        except Inconclusive as error:
            ending = Ending.of(error)
        folder = runner.runs() / f"{next(self._numbers)}-{drill.name}"
        folder.mkdir(parents=True)
        run = Run(
            *(drill.name, drill.title, "inconclusive", "", "", self.now(), {}, "", ""),
            lanes=tuple(map(_describe_probe, self._samples)),
            figures=tuple(map(self.figures, self._samples)),
            remarks=tuple(self.notes),
            recorded=DrillRecord(omissions=omissions.rate(self.omissions, ())),
        )
        record = RunRecord(
            tuple(self._demands),
            ending,
            blocked=tuple(self.blocked_targets),
            accepted=tuple(self.accepted_omissions),
            services=service_record.complete(self),
        )
        # Only a test's own errors have a wait, and the host was busy during it.
        is_busy = bool(self.expect_error and getattr(self.expect_error, "wait", None))
        load = HostLoad(LoadLog(waits=[(0, 0), (1000, 1000)] if is_busy else ()))
        measured = Measurements(
            self._samples, _describe_probe, self.figures, 3, load, ClusterHistory()
        )

        def keep(final: Run, _record: RunRecord) -> None:
            run_files.save(final, folder)
            Pages().write(final, {}, folder)

        judged = JudgedRun(run_judge.judge_run(run, record, measured), record, measured)
        yield runner.Measured(judged, folder, False, keep)

    def _begin_run(self) -> None:
        self._tenths = 0
        self._objects: list[Item] = []
        self._groups = [
            "apps",
            "batch",
            "policy",
            "apiextensions.k8s.io",
            "networking.k8s.io",
            "scheduling.k8s.io",
        ]
        self._groups.append("admissionregistration.k8s.io")
        self._created: list[Item] = []
        self._frozen: set[str] = set()
        self._lost: set[str] = set()
        self._history = pod_history.PodHistory()
        self._reported: dict[str, Item] = {}
        self.spans: list[Any] = []
        self._down = ""
        self._probed: dict[str, Item] = {}
        self._samples: dict[str, list[Sample]] = {}
        self.notes: list[str] = []
        self.omissions: list[Any] = []
        self.blocked_targets: list[Any] = []
        self.requirements: list[Requirement] = []
        self.hit_by_drill = True
        self.accepted_omissions: Sequence[str] = ()
        self._demands: list[CheckedDemand] = []
        self.doubts: list[str] = []
        self.services = Services(self, str)
        self.services.add = self._add_service
        self.services.watched = SimpleNamespace(
            add=self._watch,
            was_hit=lambda _: self.hit_by_drill,
            was_asked_for_target=False,
            hit_nodes=(),
            explain_unknown_hits=dict,
        )
        self.probe_limits = SimpleNamespace(
            notice_missed=lambda limits, since: None,
            user_limits=[],
            describe_conditions=lambda _: ProbeConditions(),
        )
        self.internal = SimpleNamespace(has_verified=True)
        self.monitor = SimpleNamespace(
            samples=lambda: self._samples,
            own_services=[],
            names=lambda: list(self._samples),
            stop=lambda: self.stopped_after.append(len(self.removed)),
            explain_missing_requests=lambda _: "",
            pod_node="",
            recorder=SimpleNamespace(read=ClusterHistory, shorten_node_name=str),
            sample_filters={},
            add_samples=lambda probe, samples: self._samples.update({probe.name: list(samples)}),
            find_sampled_window=lambda: (0, self.now()),
        )

    def _feed_history(self, history: pod_history.PodHistory) -> None:
        self._history, self._reported = history, {}
        self._tell_of_pods()
        self._history.process_event(
            {"type": "BOOKMARK", "object": {"metadata": {"resourceVersion": "1"}}}, self.now()
        )

    def _tell_of_pods(self) -> None:
        present = {pod["metadata"]["uid"]: pod for pod in self._of_kind("Pod") if "status" in pod}
        for uid in present.keys() ^ self._reported.keys():
            pod = json.loads(json.dumps(present.get(uid) or self._reported[uid]))
            pod["metadata"]["resourceVersion"] = "1"
            if uid not in present:
                ended = {
                    "terminated": {
                        "exitCode": self.exit_codes.get(pod["metadata"]["labels"]["app"], 0)
                    }
                }
                pod["metadata"]["deletionTimestamp"] = "now"
                pod["status"] = {"containerStatuses": [{"name": "main", "state": ended}]}
            self._history.process_event(
                {"type": "ADDED" if uid in present else "DELETED", "object": pod}, self.now()
            )
        self._reported = present

    # Kubernetes

    def _write(self, files: Sequence[File]) -> None:
        self._written = files

    def _apply(self, files: Sequence[File]) -> None:
        items = [json.loads(line) for file in files for line in file.content.splitlines()]
        self.applied.append(json.loads(json.dumps(items)))
        for item in items[:]:
            items += self.operator(item)
        for item in items:
            if item["kind"] == "Job":
                item["status"] = self.statuses.get(item["metadata"]["name"], COMPLETE)
            elif item["kind"] == "Pod" and item["metadata"]["name"] in self.statuses:
                item["status"] = self.statuses[item["metadata"]["name"]]
            item["metadata"]["uid"] = str(next(self._numbers))
            self._objects = [other for other in self._objects if _title(other) != _title(item)]
            self._objects.append(item)
            if item["kind"] in ("Deployment", "StatefulSet"):
                item["status"] = {"updatedReplicas": item["spec"]["replicas"]}
        if any(item["kind"] == "CustomResourceDefinition" for item in items):
            self._groups += [
                item["spec"]["group"] for item in self._of_kind("CustomResourceDefinition")
            ]
        self._schedule()

    def _schedule(self) -> None:
        """Give each workload its pods, on the running nodes that have the fewest of them."""
        for workload in self._of_kind("Deployment", "StatefulSet"):
            name = workload["metadata"]["name"]
            pods = self._pods(name)
            if self.is_deadlocked and self._frozen:
                workload["status"]["conditions"] = [
                    {"type": "ReplicaFailure", "message": "failed calling webhook"}
                ]
                continue
            for _ in range(workload["spec"]["replicas"] - len(pods)):
                used = [pod["spec"]["nodeName"] for pod in self._pods(name)]
                spec = workload["spec"]["template"]["spec"]
                allowed = (
                    self.places.get(name)
                    or spec.get("nodeSelector", {}).get("node", " ".join(WORKERS)).split()
                )
                is_pinned = "nodeName" in spec
                free = [node for node in allowed if is_pinned or node not in self._lost]
                if free:
                    self._objects.append(self._new_pod(workload, min(free, key=used.count)))

    def _new_pod(self, workload: Item, node: str) -> Item:
        name = workload["metadata"]["name"]
        uid = str(next(self._numbers))
        owner = {"kind": workload["kind"], "name": name}
        if workload["kind"] == "Deployment":
            owner = {"kind": "ReplicaSet", "name": f"{name}-1"}
        metadata = {"name": f"{name}-{uid}", "namespace": "shop", "uid": uid}
        spec = {"tolerations": [{**TOLERATION, "tolerationSeconds": 300}]}
        return {
            "kind": "Pod",
            "metadata": {**metadata, "labels": {"app": name}, "ownerReferences": [owner]},
            "spec": {**spec, **workload["spec"]["template"]["spec"], "nodeName": node},
            "status": self.statuses.get(name, READY),
        }

    def _of_kind(self, *kinds: str) -> list[Item]:
        return [item for item in self._objects if item["kind"] in kinds]

    def _pods(self, name: str) -> list[Item]:
        return [pod for pod in self._of_kind("Pod") if pod["metadata"]["labels"]["app"] == name]

    def _list(self, path: str, **query: object) -> list[Item]:
        if path.endswith("/nodes"):
            status = {"allocatable": {"cpu": self.cores, "memory": "8Gi"}}
            labels = {"plane": {CONTROL_PLANE: ""}, **{name: {"node": name} for name in WORKERS}}
            return [
                {"metadata": {"name": name, "labels": labels[name]}, "status": status}
                for name in labels
            ]
        if path.endswith("/kubedrill/pods"):
            return self._created
        objects = self._objects if query else [*self._objects, *self.system]
        return [item for item in objects if path.endswith(f"/{item['kind'].lower()}s")]

    def _list_system_pods(self, *arguments: str) -> list[Any]:
        return self.dns_pods if "k8s-app=kube-dns" in arguments else []

    def _node_states(self) -> list[NodeSnapshot]:
        states = []
        for node in WORKERS:
            labels = {"topology.kubernetes.io/zone": self.zones.get(node, "")}
            ready = node not in self._lost
            states.append(NodeSnapshot(node, ready, "", False, False, (), "", "", labels=labels))
        return states

    def _serves(self, name: str) -> bool:
        running = [pod for pod in self._pods(name) if pod["spec"]["nodeName"] not in self._lost]
        running = [pod for pod in running if pod["metadata"]["name"] not in self._frozen]
        needed = self.needs.get(name)
        has_pod = bool(running) or name == "front-door"
        return has_pod and self._down != name and (not needed or self._serves(needed))

    def _run(self, node: str, command: Sequence[str], stdin: str = "", **_: object) -> shell.Result:
        if command[-1] in [TRIALS[need] for need in self.lacks.get(node, ())]:
            return shell.Result(1, "the kernel says no", "")
        if any(firewall.HOME in word for word in command):
            return self._run_firewall(node, command)
        if command[0] == "sh":
            self._run_script(node, command[2])
        if command[0] == "rm" and "-rf" not in command:
            self.removed_files += command[1:]
        if command[0] == "kubectl":
            return self._run_kubectl(list(command[1:]), stdin)
        if command[0] == "curl":
            return shell.Result(0, f"{self.status_for_nodes}\n" * stdin.count("url = "), "")
        lines = []
        for lane, samples in self._samples.items():
            for sample in samples[-5:]:
                lines.append(
                    f"now stdout F {json.dumps({'lane': lane, 'version': 2, **vars(sample)})}\n"
                )
        return shell.Result(0, "".join(lines), "")

    def _run_firewall(self, node: str, command: Sequence[str]) -> shell.Result:
        if command[1].endswith("start.sh"):
            self.firewalls.append((node, "start", len(self.applied)))
        elif "delete table" in command[-1]:
            self.firewalls.append((node, "remove", len(self.removed)))
        return shell.Result(0, self.blocked, "")

    def _run_script(self, node: str, script: str) -> None:
        """Keep a script, with its undo if the journal has one."""
        self.removed_when_run[script] = self.removed[:]
        entries, _ = Journal.of("lab").read()
        undo = [step.argv[-1] for step in entries[-1].undo] if entries else []
        if script in undo:
            self.undo_scripts.append((script, len(self.removed)))
        elif undo and undo != ["-"] and script.startswith(_CHANGE):
            self.scripts.append((script.removeprefix(_CHANGE), undo[0].removeprefix(_CHANGE)))
        else:
            self.shell_scripts.append((node, script))

    def _run_kubectl(self, arguments: Sequence[str], stdin: str) -> shell.Result:
        """Answer kubectl on a node."""
        items: list[Item] = []
        if "--filename" in arguments:
            if self.refusals:
                return shell.Result(1, "", "\n".join(self.refusals))
            self._apply(self._written)
        elif arguments[-2:] == ["-f", "-"]:
            if arguments[0] == "delete":
                self.removed += [
                    _title(item)
                    for item in generated_yaml.load_all(stdin)
                    if not _is_for_probes(item)
                ]
        elif arguments[-1] == "services":
            items = [{"spec": {"clusterIPs": ["10.96.0.9"]}, "status": {}}]
        elif node_data.KINDS in arguments:
            items = [
                {
                    "kind": "Pod",
                    "metadata": {"name": name, "namespace": "other"},
                    "spec": {"nodeName": node},
                }
                for node, name in self.lone_pods.items()
            ]
        elif arguments[-1] != "endpointslices":
            self.did.append(" ".join(arguments))
        return shell.Result(0, json.dumps({"items": items}), "")

    # What `Lab` offers

    def now(self) -> float:
        return self._tenths / 10

    def hold(self, seconds: float) -> None:
        self.meanwhile()
        self._tell_of_pods()
        for _ in range(round(10 * seconds)):
            for lane in self._samples.keys() & self._probed.keys():
                serves = self._serves(self._probed[lane]["metadata"]["name"])
                result = ("ok",) if serves else ("failed", "", self.failure)
                self._samples[lane].append(Sample(self.now(), self.now() + 0.01, *result))
            self._tenths += 1

    def baseline(self, seconds: float, **_: object) -> None:
        self._samples.update({lane: [] for lane in ("api-read", *self._probed)})
        self.hold(seconds)

    def figures(self, lane: str) -> Any:
        about = _describe_probe(lane)
        return outages.compute_figures(about, self._samples[lane], [(3, self.now())], self.now())

    def _watch(self, probe: Any, service: Item) -> None:
        self.watched.append((probe.probe_name, service["metadata"]["name"]))

    def _add_service(self, probe: Any, _: Item | None) -> str:
        self.monitor.own_services.append(probe)
        if probe.text.startswith("kubedrill/front-door"):
            self._probed[probe.probe_name] = {"metadata": {"name": "front-door"}}
        for service in self._of_kind("Service"):
            if probe.name.startswith(f"shop/{service['metadata']['name']}:"):
                self._probed[probe.probe_name] = service
        return probe.probe_name

    @contextlib.contextmanager
    def fault(self, *faults: Any, role: str) -> Iterator[None]:
        if type(faults[0]) in self.fault_errors:
            raise self.fault_errors[type(faults[0])]
        self.acted_at.append(self.now())
        for fault in faults:
            if isinstance(fault, Drain | KillNode | Partition):
                self.did.append(f"{type(fault).__name__} {fault.node}")
                self._lost.add(fault.node)
            elif isinstance(fault, FreezePod):
                self.did.append(f"FreezePod {fault.pod}")
                self._frozen.add(fault.pod)
            else:
                is_down = isinstance(fault, ServiceDown)
                self.did.append(f"{'down' if is_down else 'slow'} {fault.service}")
                self._down = fault.service.removeprefix("shop/") if is_down else ""
        if isinstance(faults[0], Drain):
            on_node = [pod for pod in self._of_kind("Pod") if pod["spec"]["nodeName"] in self._lost]
            self._replace([pod["metadata"]["name"] for pod in on_node], after=1)
        else:
            self.hold(8 if self._lost else 0)
        yield
        self._lost.clear()
        self._down = ""
        self._schedule()

    def _replace(self, pods: Sequence[str], *, after: float) -> None:
        self._objects = [item for item in self._objects if item["metadata"]["name"] not in pods]
        self.hold(after)
        self._schedule()

    def kubectl(self, verb: str, *arguments: str, stdin: str = "", check: bool = True) -> Any:
        output = ""
        if verb == "api-versions":
            output = "".join(["v1\n", *(f"{group}/v1\n" for group in self._groups)])
        elif verb == "get" and "--ignore-not-found" in arguments:
            if self.lookup_error:
                assert not check
                return shell.Result(1, "", self.lookup_error)
            output = self._get(stdin)
        elif verb == "get":
            output = json.dumps(
                {"items": [item for item in self._objects if "." in item.get("apiVersion", "")]}
            )
        elif verb == "exec":  # each request to a route succeeds
            output = "200\n" * stdin.count("url = ")
        elif verb == "delete" and stdin:
            titles = [_title(item) for item in generated_yaml.load_all(stdin)]
            self.pruned += titles
            gone = [
                f"Pod {title.split()[1]}-" for title in titles if title.startswith("Deployment ")
            ]
            staying = [item for item in self._objects if _title(item) not in titles]
            self._objects = [item for item in staying if not _title(item).startswith((*gone,))]
            return shell.Result(0, "", "")
        elif verb == "delete" and arguments[0] == "namespaces":
            self.early_deletions.append((arguments[1:], len(self.removed)))
            return shell.Result(0, "", "")
        elif verb == "apply" and all(map(_is_for_probes, generated_yaml.load_all(stdin))):
            pass
        elif verb == "logs":
            assert (arguments[1], check) == ("--namespace=shop", False)
            output = self.log
        else:
            self.did.append(" ".join([verb, *arguments]))
        if verb == "rollout" and self.are_rollouts_stuck:
            for workload in self._of_kind("Deployment"):
                if arguments[-1].endswith(f"/{workload['metadata']['name']}"):
                    workload["status"]["updatedReplicas"] = 0
        if verb == "create":
            self._created = [
                {**generated_yaml.load(stdin), "status": self.statuses.get("created", READY)}
            ]
        if verb == "delete":
            stateful = {item["metadata"]["name"] for item in self._of_kind("StatefulSet")}
            self._replace([pod for pod in arguments if pod.split("-")[0] not in stateful], after=2)
        return shell.Result(0, output, "")

    kubectl_retrying = kubectl

    def _get(self, manifest: str) -> str:
        """Respond as kubectl does: nothing for no object, and no list for a single one."""
        matches = []
        for wanted in generated_yaml.load_all(manifest):
            for item in self.existing:
                is_named = item["metadata"].items() <= wanted["metadata"].items()
                if item["kind"] == wanted["kind"] and is_named:
                    matches.append(item)
        if not matches:
            return ""
        return json.dumps(matches[0] if len(matches) == 1 else {"items": matches})

    def poll(self, read: Callable, check: Callable, *, within: float, **_: float) -> Any:
        deadline = self.now() + within
        while True:
            state = read()
            holds, why = check(state)
            self.hold(1)
            if holds:
                return state
            if self.now() > deadline:
                raise TimedOut("not in time", evidence=[why])

    def expect(self, what: str, read: Callable, check: Callable, **limits: float) -> Any:
        if self.expect_error:
            raise self.expect_error
        if what in self.never_ready:
            self.hold(1)
            raise Unmet(f"not seen: {what}")
        try:
            return self.poll(read, check, within=limits["within"])
        except TimedOut as error:
            raise Unmet(f"{what}: {error.evidence[0]}") from error

    def read(self, read: Callable) -> Any:
        return read()

    def node(self, name: str) -> Any:
        return next(node for node in self._nodes if node.name == name)

    def control_planes(self) -> list[Any]:
        return self._nodes[:1]

    def workers(self) -> list[Any]:
        return self._nodes[1:]

    def pod_nodes(self) -> list[Any]:
        return self.workers()

    survives_without = Lab.survives_without

    def notice_failure(self, problem: str) -> None:
        """Do not pause."""

    def note(self, text: str) -> None:
        self.notes.append(text)

    omit = Lab.omit
    add_omission = Lab.add_omission
    accept = LabRecord.accept
    has_default_limits = True
    is_judged_broken = False

    def end_set_up(self) -> None:
        pass

    def fact(self, name: str, value: object) -> None:
        pass

    def add_requirement(
        self, requirement: Requirement, *_: object, error: Any = None, **__: object
    ) -> None:
        self.requirements.append(requirement)
        waits = (error.wait,) if error and error.wait else ()
        self._demands.append(CheckedDemand(requirement, waits))

    def require(self, text: str, ok: bool, measured: str) -> None:
        self.add_requirement(Requirement(text, measured, ok))

    def say(self, text: str) -> None:
        self.messages.append(text)
        self.removed_at_message[text] = self.removed[:]

    def change(self, text: str) -> None:
        self.acted_at.append(self.now())
        self.say(text)

    def verify(self) -> None:
        pass
