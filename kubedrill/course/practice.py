"""Break a cluster for a lab, check what the learner repaired,
and count what it cost the shop's customers.
"""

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

# Seconds until a fault must show, and in which a healthy cluster gives a new pod to a kubelet.
_SHOWS, _SOON = 60.0, 1.5
# Seconds for a step that prepares a lab, which may wait for pods.
_PREPARED = 180.0
# Seconds for which any right fix may stay without effect: a kubelet reports every 10 s.
_SETTLES = 20
# Tools that are compiled if nodes cannot pull their images.
_COMPILED = ("metrics-server", "metallb")
# Events of earlier labs would mislead, and those of the pods of checks would tell the cause.
_FORGET = "timeout 2 kubectl delete --raw /api/v1/namespaces/{}/events"
UNNOTICED = Question(
    says={"en": "the customers of the shop noticed nothing", "zh": "商店的顾客没有任何察觉"}
)


@dataclass(frozen=True)
class Unnamed:
    """A fault that stays when the block ends.

    The journal and all messages know it by its lab's name only.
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
        solved: when the first check found everything well, in seconds since 1970; 0 until then.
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


def _drill(repair: Repair) -> Scenario:
    """Return what says which cluster a lab needs, as drills do."""
    return Scenario(repair.name, "", "", lambda _: None, repair.needs)


def spec_of(repair: Repair, name: str) -> ClusterSpec:
    """Return the configuration of a new cluster for a lab."""
    return _drill(repair).spec(name)


def needs_another(repair: Repair, spec: ClusterSpec) -> list[str]:
    """Return why a cluster of this configuration does not fit a lab."""
    return _drill(repair).misfits(spec)


def misfits(repair: Repair, cluster: Cluster) -> list[str]:
    """Return why a lab cannot begin in a cluster."""
    return needs_another(repair, cluster.spec) or unhealthy(cluster) or in_use(cluster)


def in_use(cluster: Cluster, *, after_lab: bool = False) -> list[str]:
    """Return where a cluster has pods of the user.

    Right after a lab, single pods are the learner's tries.
    """
    found = Kube(cluster.admin_conf(), timeout=cluster.limit(5)).items("/api/v1/pods")
    pods = [pod for pod in found if not after_lab or pod["metadata"].get("ownerReferences")]
    # Learners leave pods of the course's own image behind.
    own = [
        pod
        for pod in pods
        if any(container["image"] != HELLO for container in pod["spec"]["containers"])
    ]
    if others := sorted({pod["metadata"]["namespace"] for pod in own} - set(EXPECTED_IN_LABS)):
        return [f"it has pods in {', '.join(others)}, and a lab breaks them, too"]
    return []


def unhealthy(cluster: Cluster) -> list[str]:
    """Return what is wrong with a cluster that no lab has broken."""
    if cluster.interrupted:
        return [f"the cluster has an {cluster.interrupted}"]
    seen = status.cluster_status(cluster)
    return [] if seen.healthy else [f"the cluster is not healthy: {seen.summary}"]


def begin(cluster: Cluster, repair: Repair, console: Reporter | None = None) -> Practice:
    """Break a cluster. Return once users would notice.

    Raises:
        KubedrillError: the cluster was not broken; what was injected is undone.
    """
    with preparing(cluster, repair.name, [repair], console or Console()) as setting:
        setting.set_up(repair, f"preparation of {repair.name}")
    return setting.practice


@dataclass
class LabSetup:
    """A cluster with an open shop, in which a lab or an exam is being prepared.

    Args:
        saved: whether a checkpoint undoes everything, so that no fault needs its own undo.
    """

    cluster: Cluster
    console: Reporter
    practice: Practice
    saved: bool

    def inject(self, *faults: Fault) -> None:
        """Inject faults that stay."""
        journal = Journal.of(self.cluster.spec.name)
        for fault in faults:
            with inject(Unnamed(fault, self.practice.lab), self.cluster, journal) as entry:
                if self.saved:
                    journal.remove(entry)

    def equip(self, needed: Sequence[str]) -> None:
        """Install tools."""
        self.inject(*tools.provide(self.cluster, needed, self.console))

    def set_up(self, repair: Repair, step: str) -> None:
        """Prepare the only lab of a cluster, and wait until users would notice."""
        self.equip(repair.tools)
        with self.console.step(step):
            self.cause(repair)
            _await_symptom(self.cluster, repair)

    def cause(self, repair: Repair) -> None:
        """Bring about what a lab reports."""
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
            limit=_PREPARED,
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
    """Open the shop, and yield what breaks the cluster.

    The lab begins when the block ends; an error undoes it.

    Args:
        lab: the name of the only one of the `labs`, or that of an exam.
        stays_open: an error does not close the exam, since its earlier tasks have earned points.
    """
    for tool in _uncompiled(cluster, labs):
        console.say(f"first time only: {tool} must be compiled, which takes about 3 minutes")
    customer, saved = labs[0].customer, any(lab.checkpoint for lab in labs)
    name, setting = cluster.spec.name, LabSetup(cluster, console, Practice(lab, 0.0), saved)
    note(name, setting.practice)
    try:
        if saved:
            _save(cluster, lab, console)
        with console.step("started the web shop whose downtime the lab measures"):
            # These are undone after the shop, whose claims keep volumes alive.
            setting.inject(
                *(Reserved(tuple(lab.creates)) for lab in labs if lab.creates), shop.application()
            )
            setting.run(_FORGET.format("kube-system"), check=False)
            setting.inject(shop.customer(customer, shop.open_for_business(cluster)))
            shop.await_customer(cluster, customer)
        yield setting
        setting.run(_FORGET.format("default"), check=False)  # the lab may have broken the API
    except BaseException as error:
        with console.step(f"undo of what was prepared of {lab}"):
            remove_faults(cluster, lambda _: None, console)
            if not stays_open:
                close(name)
        if isinstance(error, FaultRefused):
            todo = ["use a cluster of its own: add --name repair"]
            what = (
                f"{name} has something that {lab} would replace, and delete afterwards; "
                "nothing was changed"
            )
            raise KubedrillError(what, evidence=error.evidence, todo=todo) from error
        raise
    setting.practice = Practice(lab, time.time())
    note(name, setting.practice)


def _uncompiled(cluster: Cluster, labs: Sequence[Repair]) -> list[str]:
    """Return the tools of some labs that this machine has yet to compile."""
    if cluster.pulls:
        return []
    needed = [tool for tool in _COMPILED if any(tool in lab.tools for lab in labs)]
    missing = []
    for tool in needed:
        builds = components.cached(tool, "").parent.glob(f"{tool}-*")  # of any compiler
        if not loaded.programs_of(tool) and not any(build.is_dir() for build in builds):
            missing.append(tool)
    return missing


def _save(cluster: Cluster, lab: str, console: Reporter) -> None:
    journal, mark = Journal.of(cluster.spec.name), secrets.token_hex(4)
    journal.write(journal.entry(mark, f"the lab {lab}", "", (), (), PutBack(f"lab-{mark}")))
    checkpoints.create(clusters.local_platform(console).provider, cluster, f"lab-{mark}", console)


def _await_symptom(cluster: Cluster, repair: Repair) -> None:
    def well() -> bool:
        quick_first = sorted(repair.ask, key=lambda question: bool(question.pods))
        return all(
            ask(cluster, cluster.spec.name, check, within=_SOON if check.pods else 0)[0]
            for check in quick_first
        )

    try:
        until(
            well, lambda yes: (not yes, "nothing is wrong yet"), within=_SHOWS, what="the symptom"
        )
    except TimedOut as error:
        raise KubedrillError(
            f"the lab {repair.name} does not show in {cluster.spec.name}; it was undone",
            todo=["try again, or another one: invoke course"],
        ) from error


def check(
    cluster: Cluster, repair: Repair, *, within: float = questions.WITHIN
) -> Sequence[tuple[Question, CheckResult]]:
    """Ask the cluster everything that the lab wants, all at once."""
    with ThreadPoolExecutor(max_workers=len(repair.ask)) as pool:
        answers = pool.map(
            lambda question: ask(cluster, cluster.spec.name, question, within=within), repair.ask
        )
        # The time that a good answer took would read like a measurement.
        found = [
            (question, (good, "" if good else seen))
            for question, (good, seen) in zip(repair.ask, answers, strict=True)
        ]
    if repair.unnoticed and (now := current(cluster.spec.name)):
        gaps = outages(cluster, repair, now)
        seen = "the process that measures the shop's downtime was stopped"
        if gaps is not None:
            seen = f"the shop was down for {sum(gap.measured for gap in gaps):.1f} s"
        found.append((UNNOTICED, (gaps == (), seen)))
    return found


def patience(repair: Repair) -> int:
    """Return the seconds that a right fix of a lab may take to show."""
    return max(repair.settles, _SETTLES)


def check_patiently(cluster: Cluster, repair: Repair) -> Sequence[tuple[Question, CheckResult]]:
    """Repeat the checks until they pass, or until a right fix would have shown.

    Return the last answers.
    """
    found: list[tuple[Question, CheckResult]] = []

    def failed() -> list[Question]:
        found[:] = check(cluster, repair)
        return [question for question, (good, _) in found if not good]

    def is_final(questions: Sequence[Question]) -> CheckResult:
        return not questions or UNNOTICED in questions, "a check fails"  # downtime stays

    with contextlib.suppress(TimedOut):
        until(failed, is_final, within=cluster.limit(patience(repair)), every=2, what="the fix")
    return found


def outages(cluster: Cluster, repair: Repair, practice: Practice) -> tuple[Gap, ...] | None:
    """Return when the shop was down from the fault to the repair.

    None if its customer cannot be asked.
    """
    try:
        return shop.missed(cluster, repair.customer, practice.since, practice.solved or time.time())
    except KubedrillError:
        return None


def undo(cluster: Cluster, tell: Callable[[str], None], console: Reporter | None = None) -> None:
    """Undo everything that the lab changed, whether it was repaired or not.

    A checkpoint outdates the cluster's handle.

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
    if now := current(name):  # a lab that is half undone must not pass
        note(name, replace(now, since=0.0))
    console = console or Console()
    heal(
        cluster, Journal.of(name), tell, whole_cluster.cluster_undo(name, console), note=console.say
    )


def exam_file(cluster: str) -> Path:
    """Return the file with the labs of a cluster's exam."""
    return fault_journals.lab_file(cluster).with_name("exam")


def close(cluster: str) -> None:
    """Forget the lab or the exam of a cluster."""
    exam_file(cluster).unlink(missing_ok=True)
    fault_journals.lab_file(cluster).unlink(missing_ok=True)


def solved() -> Mapping[str, float]:
    """Return the labs that this user has solved, each with the seconds of the fastest repair."""
    file = _record()
    found: Mapping[str, float] = json.loads(file.read_text()) if file.exists() else {}
    return found


def record(practice: Practice) -> None:
    """Remember that a lab was solved, unless its solution was read first."""
    if practice.peeked:
        return
    took, before = practice.solved - practice.since, solved()
    best = {**before, practice.lab: min(took, before.get(practice.lab, took))}
    paths.write_whole(_record(), json.dumps(best, indent=1))


def _record() -> Path:
    return paths.state() / "solved-labs.json"


# A released name that has moved to another module.
_MOVED = {"typed": "kubedrill._compat.drills"}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)
