"""Break a cluster for a lab, check what the learner repaired, and count what it cost the shop's customers."""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from kubedrill import paths
from kubedrill.clusters import fault_journals, status
from kubedrill.clusters.cluster import Cluster
from kubedrill.errors import KubedrillError, TimedOut
from kubedrill.faults.injection import heal, inject
from kubedrill.faults.journal import Journal
from kubedrill.faults.model import ANY_CONTROL_PLANE, Command, Fault, Map, Plan
from kubedrill.faults.perform import on_a_control_plane
from kubedrill.kube.client import Kube
from kubedrill.repairs import shop
from kubedrill.repairs.catalogue import Question, Repair, on_cluster
from kubedrill.repairs.questions import ask
from kubedrill.results.run import Gap
from kubedrill.scenario import Scenario
from kubedrill.spec import ClusterSpec
from kubedrill.wait import CheckResult, until

# Seconds until a fault must show, and in which a healthy cluster answers a question.
_SHOWS, _SOON = 60.0, 8.0
_TYPED = 180.0
# Pods in other namespaces are a user's own.
_USUAL = ("kube-system", "kube-flannel", "kubedrill", "local-path-storage", "metallb-system")


@dataclass(frozen=True)
class Unnamed:
    """A fault that stays when the block ends. The journal and all messages know it by its lab's name only."""

    fault: Fault
    lab: str
    name = subject = "a lab"

    def __str__(self) -> str:
        return f"the lab {self.lab}"

    def plans(self, cluster: Map, mark: str) -> tuple[Plan, ...]:
        """Return the plans of the fault, without their undo at the end of the block."""
        return tuple(replace(plan, left_out=True, means="") for plan in self.fault.plans(cluster, mark))


@dataclass(frozen=True)
class Practice:
    """The lab that a learner repairs in a cluster.

    Args:
        lab: its name.
        since: when the cluster was broken, in seconds since 1970.
        hints: how many the learner has asked for.
        solved: when the first check found everything well, in seconds since 1970; 0 until then.
    """

    lab: str
    since: float
    hints: int = 0
    solved: float = 0.0


def current(cluster: str) -> Practice | None:
    """Return the lab that is open in a cluster, or None."""
    file = fault_journals.lab_file(cluster)
    return Practice(**json.loads(file.read_text())) if file.exists() else None


def note(cluster: str, practice: Practice) -> None:
    """Write down the state of a cluster's lab."""
    file = fault_journals.lab_file(cluster)
    file.parent.mkdir(parents=True, exist_ok=True)
    new = file.with_name(".lab")
    new.write_text(json.dumps(asdict(practice)))
    new.replace(file)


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
    if against := needs_another(repair, cluster.spec):
        return against
    if cluster.interrupted:
        return [f"the cluster has an {cluster.interrupted}"]
    seen = status.cluster_status(cluster)
    if not seen.healthy:
        return [f"the cluster is not healthy: {seen.summary}"]
    pods = Kube(cluster.admin_conf()).pods()
    if others := sorted({pod.namespace for pod in pods} - set(_USUAL)):
        return [f"it has pods in {', '.join(others)}, and a lab breaks them, too"]
    return []


def begin(cluster: Cluster, repair: Repair) -> Practice:
    """Break a cluster. Return once users would notice.

    Raises:
        KubedrillError: the cluster was not broken; what was injected is undone.
    """
    name, journal = cluster.spec.name, Journal.of(cluster.spec.name)

    def injected(fault: Fault) -> None:
        with inject(Unnamed(fault, repair.name), cluster, journal):
            pass

    try:
        injected(shop.application())
        injected(shop.customer(repair.customer, shop.open_for_business(cluster)))
        shop.await_customer(cluster, repair.customer)
        began = time.time()
        for fault in repair.faults(name):
            injected(fault)
        for line in repair.then:
            typed(cluster, line)
        _await_symptom(cluster, repair)
    except BaseException:
        heal(cluster, journal)
        raise
    practice = Practice(repair.name, began)
    note(name, practice)
    return practice


def typed(cluster: Cluster, line: str) -> str:
    """Run a command line of a lab as a learner would, and return what it prints.

    Raises:
        CommandFailed: its exit status was not 0.
    """
    line = on_cluster(line, cluster.spec.name)
    place, mark, command = line.partition(" # ")
    argv = ("sh", "-c", command if mark else line)
    if mark:
        return cluster.node(place).run(argv, timeout=_TYPED).output
    return on_a_control_plane(cluster, Command(ANY_CONTROL_PLANE, argv, timeout=_TYPED)).output


def _await_symptom(cluster: Cluster, repair: Repair) -> None:
    def well() -> bool:
        return all(ask(cluster, cluster.spec.name, question, within=_SOON)[0] for question in repair.ask)

    try:
        until(well, lambda yes: (not yes, "nothing is wrong yet"), within=_SHOWS, what="the symptom")
    except TimedOut as error:
        raise KubedrillError(
            f"the lab {repair.name} does not show in {cluster.spec.name}; it was undone",
            todo=["try again, or another one: invoke course"],
        ) from error


def check(cluster: Cluster, repair: Repair) -> Sequence[tuple[Question, CheckResult]]:
    """Ask the cluster everything that the lab wants, all at once."""
    with ThreadPoolExecutor(max_workers=len(repair.ask)) as pool:
        answers = pool.map(lambda question: ask(cluster, cluster.spec.name, question), repair.ask)
        return list(zip(repair.ask, answers, strict=True))


def outages(cluster: Cluster, repair: Repair, practice: Practice) -> tuple[Gap, ...] | None:
    """Return when the shop was away from the fault to the repair. None if its customer cannot be asked."""
    try:
        return shop.missed(cluster, repair.customer, practice.since, practice.solved or time.time())
    except KubedrillError:
        return None


def undo(cluster: Cluster, tell: Callable[[str], None]) -> None:
    """Undo everything that the lab changed, whether it was repaired or not.

    Raises:
        HealFailed: the cluster cannot be repaired.
    """
    heal(cluster, Journal.of(cluster.spec.name), tell)
    close(cluster.spec.name)


def close(cluster: str) -> None:
    """Forget the lab of a cluster."""
    fault_journals.lab_file(cluster).unlink(missing_ok=True)


def solved() -> Mapping[str, float]:
    """Return the labs that this user has solved, each with the seconds of the fastest repair."""
    file = _record()
    found: Mapping[str, float] = json.loads(file.read_text()) if file.exists() else {}
    return found


def record(practice: Practice) -> None:
    """Remember that a lab was solved."""
    took, before = practice.solved - practice.since, solved()
    file = _record()
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(json.dumps({**before, practice.lab: min(took, before.get(practice.lab, took))}, indent=1))


def _record() -> Path:
    return paths.state() / "solved-labs.json"
