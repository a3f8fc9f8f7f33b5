"""Break a cluster for a lab, check the learner's repair, and measure the shop's downtime."""

from __future__ import annotations

import contextlib
import json
import secrets
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

from kubedrill._renamed import OldName, moved_names
from kubedrill.clusters import checkpoints, fault_journals
from kubedrill.clusters import cluster as clusters
from kubedrill.clusters.cluster import Cluster
from kubedrill.clusters.health import status
from kubedrill.config.spec import ClusterSpec
from kubedrill.course import questions, shop, steps, tools
from kubedrill.course.belongings import Directory, Reserved
from kubedrill.course.catalogue import Question, Repair
from kubedrill.course.questions import ask
from kubedrill.errors import KubedrillError, TimedOut
from kubedrill.faults.errors import FaultRefused
from kubedrill.faults.injection import heal, inject
from kubedrill.faults.model import ClusterView, Fault, Plan, PutBack
from kubedrill.faults.undo import whole_cluster
from kubedrill.faults.undo.journal import Journal
from kubedrill.faults.undo.steps import KeepEdits
from kubedrill.images.compiled import components
from kubedrill.images.nodes.store import HELLO
from kubedrill.images.saved import loaded
from kubedrill.kube.client import Kube
from kubedrill.kube.namespaces import EXPECTED_IN_LABS
from kubedrill.results.run import Gap
from kubedrill.scenario import Scenario
from kubedrill.system import paths
from kubedrill.system.wait import CheckResult, until
from kubedrill.terminal.console import Console, Reporter

# Seconds until a fault must show.
_SYMPTOM_LIMIT = 60.0
# Seconds in which a healthy cluster gives a new pod to a kubelet.
_NEW_POD_SECONDS = 1.5
# Seconds for a step that prepares a lab, which may wait for pods.
_STEP_LIMIT = 180.0
# Seconds for which a correct fix may stay without effect: a kubelet reports every 10 s.
_SETTLE_SECONDS = 20
# Tools that are compiled if nodes cannot pull their images.
_COMPILED_TOOLS = ("metrics-server", "metallb")
# Events of earlier labs would mislead, and those of the pods of checks would tell the cause.
_DELETE_EVENTS = "timeout 2 kubectl delete --raw /api/v1/namespaces/{}/events"
UNNOTICED = Question(
    says={"en": "the customers of the shop noticed nothing", "zh": "商店的顾客没有任何察觉"}
)


@dataclass(frozen=True)
class Unnamed:
    """Wraps a lab's fault, so that it stays after its block, and does not reveal its kind.

    The journal and all messages know it only by the name of its lab.
    """

    fault: Fault
    lab: str
    name = subject = "a lab"

    def __str__(self) -> str:
        return f"the lab {self.lab}"

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        """Return the plans of the fault, without their undo at the end of the block.

        The undo also takes back the learner's attempts at a fix, and keeps a copy of them.
        """
        plans = []
        for plan in self.fault.plans(cluster, mark):
            undo = [
                replace(step, merges=False) if isinstance(step, KeepEdits) else step
                for step in plan.undo
            ]
            plans.append(replace(plan, undo=tuple(undo), left_out=True, means=""))
        return tuple(plans)

    # Name of earlier releases.
    ways = OldName("plans")


@dataclass(frozen=True)
class Practice:
    """The lab that a learner repairs in a cluster.

    Args:
        lab: its name.
        since: when the cluster was broken, in seconds since 1970; 0 while that is being done or
            undone.
        hints: how many the learner has asked for.
        solved: when all checks first passed, in seconds since 1970; 0 until then.
        peeked: whether the learner read the solution before that.
    """

    lab: str
    since: float
    hints: int = 0
    solved: float = 0.0
    peeked: bool = False


def current(cluster: str) -> Practice | None:
    """Return the lab that is open in a cluster, or None."""
    file = fault_journals.lab_file(cluster)
    return Practice(**json.loads(file.read_text())) if file.exists() else None


def note(cluster: str, practice: Practice) -> None:
    """Write down the state of a cluster's lab."""
    paths.write_whole(fault_journals.lab_file(cluster), json.dumps(asdict(practice)))


def _as_drill(repair: Repair) -> Scenario:
    """Return an empty drill with the lab's needs. Drills know how to choose a fitting cluster."""
    return Scenario(repair.name, "", "", lambda _: None, repair.needs)


def spec_of(repair: Repair, name: str) -> ClusterSpec:
    """Return the configuration of a new cluster for a lab."""
    return _as_drill(repair).spec(name)


def needs_another(repair: Repair, spec: ClusterSpec) -> list[str]:
    """Return why a cluster of this configuration does not fit a lab."""
    return _as_drill(repair).misfits(spec)


def misfits(repair: Repair, cluster: Cluster) -> list[str]:
    """Return why a lab cannot begin in a cluster."""
    return needs_another(repair, cluster.spec) or unhealthy(cluster) or in_use(cluster)


def in_use(cluster: Cluster, *, after_lab: bool = False) -> list[str]:
    """Return a reason against a lab if the cluster has pods of the user; otherwise an empty list.

    Args:
        after_lab: ignore pods without an owner, which are then the learner's experiments.
    """
    api = Kube(cluster.admin_conf(), timeout=cluster.limit(5))
    namespaces = set()
    for pod in api.items("/api/v1/pods"):
        if after_lab and not pod["metadata"].get("ownerReferences"):
            continue
        # Learners leave pods of the course's own image behind.
        if any(container["image"] != HELLO for container in pod["spec"]["containers"]):
            namespaces.add(pod["metadata"]["namespace"])
    users_namespaces = sorted(namespaces - set(EXPECTED_IN_LABS))
    if not users_namespaces:
        return []
    return [f"it has pods in {', '.join(users_namespaces)}, and a lab breaks them, too"]


def unhealthy(cluster: Cluster) -> list[str]:
    """Return what is wrong with a cluster that no lab has broken."""
    if cluster.interrupted:
        return [f"the cluster has an {cluster.interrupted}"]
    report = status.cluster_status(cluster)
    return [] if report.healthy else [f"the cluster is not healthy: {report.summary}"]


def begin(cluster: Cluster, repair: Repair, console: Reporter | None = None) -> Practice:
    """Break a cluster. Return once users would notice.

    Raises:
        KubedrillError: the cluster was not broken; what was injected is undone.
    """
    with preparing(cluster, repair.name, [repair], console or Console()) as setup:
        setup.set_up(repair, f"preparation of {repair.name}")
    return setup.practice


@dataclass
class LabSetup:
    """A cluster with a running shop, in which a lab or an exam is being prepared.

    Args:
        has_checkpoint: whether a checkpoint undoes everything, so that no fault needs its own undo.
    """

    cluster: Cluster
    console: Reporter
    practice: Practice
    has_checkpoint: bool

    def inject(self, *faults: Fault) -> None:
        """Inject faults that stay."""
        journal = Journal.of(self.cluster.spec.name)
        for fault in faults:
            with inject(Unnamed(fault, self.practice.lab), self.cluster, journal) as entry:
                if self.has_checkpoint:
                    journal.remove(entry)

    def equip(self, tool_names: Sequence[str]) -> None:
        """Install tools."""
        self.inject(*tools.provide(self.cluster, tool_names, self.console))

    def set_up(self, repair: Repair, step: str) -> None:
        """Prepare the only lab of a cluster, and wait until users would notice."""
        self.equip(repair.tools)
        with self.console.step(step):
            self.cause(repair)
            _await_symptom(self.cluster, repair)

    def cause(self, repair: Repair) -> None:
        """Cause a lab's problem: write its files, inject its faults, and run its steps."""
        if repair.files is not None:
            self.inject(Directory(tools.FIRST, repair.name, tuple(repair.files.items())))
        self.inject(*repair.faults(self.cluster.spec.name))
        for step in repair.then:
            self.run(step)

    def run(self, step: str, *, check: bool = True) -> None:
        """Run a step, which may call the functions of prelude.sh."""
        steps.run(
            self.cluster,
            self.cluster.spec.name,
            step,
            first=f"patience=20\n{steps.prelude()}",
            check=check,
            limit=_STEP_LIMIT,
        )


@contextlib.contextmanager
def preparing(
    cluster: Cluster,
    lab: str,
    labs: Sequence[Repair],
    console: Reporter,
    *,
    stays_open: bool = False,
) -> Iterator[LabSetup]:
    """Start the shop, and yield a LabSetup with which the block breaks the cluster.

    The lab begins when the block ends; an error undoes it.

    Args:
        lab: the name of the only lab in `labs`, or that of an exam.
        stays_open: an error does not close the exam, since its earlier tasks have earned points.
    """
    for tool in _uncompiled(cluster, labs):
        console.say(f"first time only: {tool} must be compiled, which takes about 3 minutes")
    name = cluster.spec.name
    customer_node = labs[0].customer
    needs_checkpoint = any(repair.checkpoint for repair in labs)
    setup = LabSetup(cluster, console, Practice(lab, 0.0), needs_checkpoint)
    note(name, setup.practice)
    try:
        if needs_checkpoint:
            _create_checkpoint(cluster, lab, console)
        with console.step("started the web shop whose downtime the lab measures"):
            _start_shop(setup, labs, customer_node)
        yield setup
        setup.run(_DELETE_EVENTS.format("default"), check=False)  # the lab may have broken the API
    except BaseException as error:
        with console.step(f"undo of what was prepared of {lab}"):
            remove_faults(cluster, lambda _: None, console)
            if not stays_open:
                close(name)
        if isinstance(error, FaultRefused):
            todo = ["use a cluster of its own: add --name repair"]
            message = (
                f"{name} has something that {lab} would replace, and delete afterwards; "
                "nothing was changed"
            )
            raise KubedrillError(message, evidence=error.evidence, todo=todo) from error
        raise
    setup.practice = Practice(lab, time.time())
    note(name, setup.practice)


def _start_shop(setup: LabSetup, labs: Sequence[Repair], customer_node: str) -> None:
    """Run the shop and its customer, and reserve the objects that the labs will create."""
    # These come first, so that they are undone after the shop, whose claims keep volumes alive.
    reservations = [Reserved(tuple(lab.creates)) for lab in labs if lab.creates]
    setup.inject(*reservations, shop.application())
    setup.run(_DELETE_EVENTS.format("kube-system"), check=False)
    shop_address = shop.open_for_business(setup.cluster)
    setup.inject(shop.customer(customer_node, shop_address))
    shop.await_customer(setup.cluster, customer_node)


def _uncompiled(cluster: Cluster, labs: Sequence[Repair]) -> list[str]:
    """Return the tools of some labs that this machine has yet to compile."""
    if cluster.pulls:
        return []
    needed_tools = [tool for tool in _COMPILED_TOOLS if any(tool in lab.tools for lab in labs)]
    missing_tools = []
    for tool in needed_tools:
        builds = components.cached(tool, "").parent.glob(f"{tool}-*")  # of any compiler
        if not loaded.programs_of(tool) and not any(build.is_dir() for build in builds):
            missing_tools.append(tool)
    return missing_tools


def _create_checkpoint(cluster: Cluster, lab: str, console: Reporter) -> None:
    """Save the cluster, after writing to the journal that the lab's undo is a restore."""
    journal = Journal.of(cluster.spec.name)
    mark = secrets.token_hex(4)
    checkpoint = f"lab-{mark}"
    journal.write(journal.entry(mark, f"the lab {lab}", "", (), (), PutBack(checkpoint)))
    provider = clusters.local_platform(console).provider
    checkpoints.create(provider, cluster, checkpoint, console)


def _await_symptom(cluster: Cluster, repair: Repair) -> None:
    """Wait until one of the lab's checks fails."""

    def does_a_check_fail() -> bool:
        # Checks that start pods are slow, so they come last.
        for question in sorted(repair.ask, key=lambda question: bool(question.pods)):
            within = _NEW_POD_SECONDS if question.pods else 0
            has_passed, _ = ask(cluster, cluster.spec.name, question, within=within)
            if not has_passed:
                return True
        return False

    try:
        until(
            does_a_check_fail,
            lambda has_failed: (has_failed, "nothing is wrong yet"),
            within=_SYMPTOM_LIMIT,
            what="the symptom",
        )
    except TimedOut as error:
        raise KubedrillError(
            f"the lab {repair.name} does not show in {cluster.spec.name}; it was undone",
            todo=["try again, or another one: invoke course"],
        ) from error


def check(
    cluster: Cluster, repair: Repair, *, within: float = questions.WITHIN
) -> Sequence[tuple[Question, CheckResult]]:
    """Run all checks of a lab at once, and return each with its result."""

    def run_check(question: Question) -> tuple[Question, CheckResult]:
        has_passed, detail = ask(cluster, cluster.spec.name, question, within=within)
        # A passed check's detail is the time that it took, which would read like a measurement.
        return question, (has_passed, "" if has_passed else detail)

    with ThreadPoolExecutor(max_workers=len(repair.ask)) as pool:
        results = list(pool.map(run_check, repair.ask))
    if repair.unnoticed:
        open_lab = current(cluster.spec.name)
        if open_lab:
            results.append((UNNOTICED, _check_no_downtime(cluster, repair, open_lab)))
    return results


def _check_no_downtime(cluster: Cluster, repair: Repair, open_lab: Practice) -> CheckResult:
    shop_outages = outages(cluster, repair, open_lab)
    if shop_outages is None:
        return False, "the process that measures the shop's downtime was stopped"
    downtime = sum(outage.measured for outage in shop_outages)
    return not shop_outages, f"the shop was down for {downtime:.1f} s"


def patience(repair: Repair) -> int:
    """Return the seconds that a correct fix of a lab may take to show."""
    return max(repair.settles, _SETTLE_SECONDS)


def check_patiently(cluster: Cluster, repair: Repair) -> Sequence[tuple[Question, CheckResult]]:
    """Repeat the checks until they pass, or until a correct fix would have shown.

    Return the last results.
    """
    last_results: Sequence[tuple[Question, CheckResult]] = []

    def list_failed_checks() -> list[Question]:
        nonlocal last_results
        last_results = list(check(cluster, repair))
        return [question for question, (has_passed, _) in last_results if not has_passed]

    def is_final(failed_checks: Sequence[Question]) -> CheckResult:
        # Waiting cannot take downtime back.
        return not failed_checks or UNNOTICED in failed_checks, "a check fails"

    limit = cluster.limit(patience(repair))
    with contextlib.suppress(TimedOut):
        until(list_failed_checks, is_final, within=limit, every=2, what="the fix")
    return last_results


def outages(cluster: Cluster, repair: Repair, practice: Practice) -> tuple[Gap, ...] | None:
    """Return the shop's outages from the fault to the repair; None if its customer has stopped."""
    try:
        return shop.missed(cluster, repair.customer, practice.since, practice.solved or time.time())
    except KubedrillError:
        return None


def undo(cluster: Cluster, tell: Callable[[str], None], console: Reporter | None = None) -> None:
    """Undo everything that the lab changed, whether it was repaired or not.

    If that restores a checkpoint, the handle `cluster` is out of date afterwards.

    Raises:
        HealFailed: the cluster cannot be repaired.
    """
    remove_faults(cluster, tell, console)
    close(cluster.spec.name)


def remove_faults(
    cluster: Cluster, tell: Callable[[str], None], console: Reporter | None = None
) -> None:
    """Do what `undo` does, but leave the lab or the exam open."""
    name = cluster.spec.name
    if open_lab := current(name):  # a lab that is half undone must not pass
        note(name, replace(open_lab, since=0.0))
    console = console or Console()
    journal = Journal.of(name)
    heal(cluster, journal, tell, whole_cluster.cluster_undo(name, console), note=console.say)


def exam_file(cluster: str) -> Path:
    """Return the file with the labs of a cluster's exam."""
    return fault_journals.lab_file(cluster).with_name("exam")


def close(cluster: str) -> None:
    """Forget the lab or the exam of a cluster."""
    exam_file(cluster).unlink(missing_ok=True)
    fault_journals.lab_file(cluster).unlink(missing_ok=True)


def solved() -> Mapping[str, float]:
    """Return the labs that this user has solved, each with the seconds of the fastest repair."""
    file = _solved_labs_file()
    best_times: Mapping[str, float] = json.loads(file.read_text()) if file.exists() else {}
    return best_times


def record(practice: Practice) -> None:
    """Remember that a lab was solved, unless its solution was read first."""
    if practice.peeked:
        return
    seconds = practice.solved - practice.since
    best_times = dict(solved())
    best_times[practice.lab] = min(seconds, best_times.get(practice.lab, seconds))
    paths.write_whole(_solved_labs_file(), json.dumps(best_times, indent=1))


def _solved_labs_file() -> Path:
    return paths.state() / "solved-labs.json"


# A released name that has moved to another module.
_MOVED = {"typed": "kubedrill._compat.drills"}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)
