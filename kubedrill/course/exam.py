"""An exam: several labs in one cluster, with a time limit and a score.

The form `tasks` has all its labs at once, weighted as the curriculum is. The form `repairs` has
labs that break a node or the control plane. They would disturb each other, so they come in turn.
"""

from __future__ import annotations

import hashlib
import json
import time
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

from kubedrill.clusters.cluster import Cluster
from kubedrill.course import catalogue, curriculum, practice, questions
from kubedrill.course.catalogue import Question, Repair, on_cluster
from kubedrill.course.practice import Practice
from kubedrill.results.run import Gap
from kubedrill.system import paths
from kubedrill.system.wait import CheckResult
from kubedrill.terminal.console import Passing, Reporter

# What stands for a lab's name while an exam is open.
NAME = "exam"
AT_ONCE, IN_TURN = "tasks", "repairs"
MINUTES = {AT_ONCE: 90, IN_TURN: 60}
TASKS, PASS_MARK = 12, 66
# The form `repairs` takes two of each.
BROKEN_NODES = ("logs-fail", "runtime-lost", "join-refused", "after-upgrade", "never-created")
BROKEN_CONTROL_PLANES = (
    "pods-wait",
    "never-more",
    "api-refuses",
    "since-midnight",
    "waits-for-itself",
    "only-reads",
)
_IN_EVERY_EXAM = ("helm", "yq")
# A lab that takes this node leaves it without new pods, so those of all other labs run on worker-1.
_SPARE = "worker-2"
_LEAVE_SPARE = """until kubectl get node {worker-2} --output jsonpath='{.spec.taints[*].effect}' | grep -q NoSchedule
do sleep 0.5; done
delete="kubectl delete pods --field-selector spec.nodeName={worker-2} --force --grace-period=0"
$delete --namespace kube-system --selector k8s-app=kube-dns
$delete --namespace local-path-storage"""  # noqa: E501
Answers = Sequence[tuple[Question, CheckResult]]


@dataclass(frozen=True)
class Exam:
    """The exam that is open in a cluster.

    Args:
        result: empty until the exam is handed in. docs/course-reference.md has its keys.
        done: the graded tasks. In the form `repairs`, their number is the index of the open one.
        began: when the first task was shown, in seconds since 1970; 0 until one is graded.
        seconds: how long the graded tasks took.
        downtime: what the graded tasks cost the shop, in seconds; None if that is unknown.
    """

    seed: str
    labs: Sequence[str]
    result: Mapping[str, Any]
    form: str = AT_ONCE
    done: Sequence[Mapping[str, Any]] = ()
    began: float = 0.0
    seconds: float = 0.0
    downtime: float | None = 0.0

    @property
    def open_numbers(self) -> range:
        """The numbers of the tasks that the learner may work on now, from 1."""
        first = len(self.done) + 1
        last = len(self.labs) if self.form == AT_ONCE else min(first, len(self.labs))
        return range(first, last + 1)

    def points(self) -> list[float]:
        """Return what each task is worth. All together are worth 100."""
        if self.form == IN_TURN:
            return [100 / len(self.labs)] * len(self.labs)
        domains = [catalogue.find(name).domain for name in self.labs]
        return [domain.weight / domains.count(domain) for domain in domains]


def choose(seed: str, form: str = AT_ONCE) -> list[Repair]:
    """Return the labs of a seed, which are the same on every machine."""

    def place(name: str) -> bytes:
        return hashlib.sha256(f"{seed} {name}".encode()).digest()

    if form == IN_TURN:
        nodes = sorted(BROKEN_NODES, key=place)
        planes = sorted(BROKEN_CONTROL_PLANES, key=place)
        return [catalogue.find(name) for name in (nodes[0], planes[0], nodes[1], planes[1])]
    pool = [repair for repair in catalogue.repairs() if repair.exam is not None]
    pool.sort(key=lambda repair: place(repair.name))
    chosen: list[Repair] = []
    for domain in curriculum.domains().values():
        full = len(chosen) + round(TASKS * domain.weight / 100)
        for repair in pool:
            taken = {thing for other in chosen for thing in other.exam or ()}
            if (
                repair.domain.name == domain.name
                and len(chosen) < full
                and not taken & {*(repair.exam or ())}
            ):
                chosen.append(repair)
    return chosen


def begin(
    cluster: Cluster,
    seed: str,
    labs: Sequence[Repair],
    console: Reporter,
    form: str = AT_ONCE,
) -> Exam:
    """Prepare all labs, or the first one of the form `repairs`. The time runs from then on.

    Raises:
        KubedrillError: a lab could not be prepared; all are undone.
    """
    exam = Exam(seed, [lab.name for lab in labs], {}, form)
    _note(cluster.spec.name, exam)
    if form == IN_TURN:
        prepare_next(cluster, exam, console)
        return exam
    spare = [lab for lab in labs if _SPARE in (lab.exam or ())]
    others = [lab for lab in labs if lab not in spare]
    with practice.preparing(cluster, NAME, labs, console) as setting:
        setting.equip(_IN_EVERY_EXAM)
        for lab in spare:  # before the rest, so that no pod of a tool or of another lab runs there
            with console.step("preparation of the nodes"):
                setting.cause(lab)
                setting.run(_LEAVE_SPARE)
        setting.equip([tool for lab in labs for tool in lab.tools if tool not in _IN_EVERY_EXAM])
        with console.step(f"preparation of {len(labs)} tasks"):
            for number, lab in enumerate(others, len(spare)):
                console.say(Passing(f"{number} of {len(labs)} tasks are prepared"))
                setting.cause(lab)
    return exam


def prepare_next(cluster: Cluster, exam: Exam, console: Reporter) -> None:
    """Break a healthy cluster for the next task of the form `repairs`.

    Its time runs from then on.
    """
    number = len(exam.done) + 1
    lab = catalogue.find(exam.labs[number - 1])
    with practice.preparing(cluster, NAME, [lab], console, stays_open=bool(exam.done)) as setting:
        setting.set_up(lab, f"preparation of task {number} of {len(exam.labs)}")


def current(cluster: str) -> Exam | None:
    """Return the exam that is open in a cluster, or None.

    Between two tasks, its lab has no `since`.
    """
    now, file = practice.current(cluster), practice.exam_file(cluster)
    if now is None or now.lab != NAME or not file.exists():
        return None
    exam = Exam(**json.loads(file.read_text()))
    is_between_tasks = exam.done and not exam.result
    return exam if now.since or is_between_tasks else None


def hand_in(cluster: Cluster, exam: Exam, now: Practice) -> Exam:
    """Check the open tasks, and keep their grades. After the last task, the exam has its result."""
    name, ended = cluster.spec.name, replace(now, solved=time.time())
    labs = [catalogue.find(exam.labs[number - 1]) for number in exam.open_numbers]
    if exam.form == IN_TURN:
        found = [practice.check_patiently(cluster, labs[0])]
    else:
        within = 2 * questions.WITHIN  # twice as patient as usual, since there is no second try
        with ThreadPoolExecutor(max_workers=3) as pool:
            found = list(pool.map(lambda lab: practice.check(cluster, lab, within=within), labs))
    exam = graded(name, exam, ended, found, practice.outages(cluster, labs[0], ended))
    if exam.result:
        paths.write_whole(saved_in(exam), json.dumps(exam.result, indent=1) + "\n")
    else:
        # First, or a crash would grade the next task unseen.
        practice.note(name, Practice(NAME, 0.0))
    _note(name, exam)
    return exam


def share(answers: Answers) -> float:
    """Return the share of its points that a task earns, from 0 to 1.

    Only checks that are a `part` earn points alone, and only if all other checks pass. Those
    others hold before anything is done, or catch a shortcut that does harm.
    """
    parts = [good for question, (good, _) in answers if question.part]
    if not all(good for question, (good, _) in answers if not question.part):
        return 0.0
    return sum(parts) / len(parts) if parts else 1.0


def graded(
    cluster: str,
    exam: Exam,
    ended: Practice,
    found: Sequence[Answers],
    gaps: Sequence[Gap] | None,
) -> Exam:
    """Return an exam with the grades of its open tasks, and with its result if no task is left."""
    points, done = exam.points(), list(exam.done)
    for number, answers in zip(exam.open_numbers, found, strict=True):
        done.append(
            _grade(cluster, catalogue.find(exam.labs[number - 1]), points[number - 1], answers)
        )
    downtime = None
    if gaps is not None and exam.downtime is not None:
        downtime = exam.downtime + sum(gap.measured for gap in gaps)
    seconds = exam.seconds + ended.solved - ended.since
    exam = replace(
        exam, done=done, began=exam.began or ended.since, seconds=seconds, downtime=downtime
    )
    return exam if exam.open_numbers else replace(exam, result=_result(exam))


def _grade(cluster: str, lab: Repair, points: float, answers: Answers) -> dict[str, Any]:
    checks = [
        {"says": on_cluster(question.says["en"], cluster), "passed": good, "seen": seen}
        for question, (good, seen) in answers
    ]
    return {
        "name": lab.name,
        "domain": lab.domain.name,
        "solved": all(check["passed"] for check in checks),
        "points": round(points, 2),
        "score": round(points * share(answers), 2),
        "checks": checks,
    }


def _result(exam: Exam) -> dict[str, Any]:
    domains: list[dict[str, Any]] = []
    for name in curriculum.domains():
        tasks = [task for task in exam.done if task["domain"] == name]
        if tasks:
            domains.append(
                {
                    "name": name,
                    "weight": round(sum(task["points"] for task in tasks)),
                    "tasks": len(tasks),
                    "solved": sum(task["solved"] for task in tasks),
                    "score": round(sum(task["score"] for task in tasks), 1),
                }
            )
    total = round(sum(domain["score"] for domain in domains), 1)
    seconds, limit = round(exam.seconds), 60 * MINUTES[exam.form]
    return {
        "format": 1,
        "form": exam.form,
        "seed": exam.seed,
        "began": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(exam.began)),
        "seconds": seconds,
        "limit_seconds": limit,
        "score": total,
        "pass_mark": PASS_MARK,
        "passed": total >= PASS_MARK and seconds <= limit,
        "downtime_seconds": None if exam.downtime is None else round(exam.downtime, 1),
        "domains": domains,
        "tasks": list(exam.done),
    }


def saved_in(exam: Exam) -> Path:
    """Return the file that keeps the result of an exam beyond its cluster."""
    return paths.state() / "exams" / f"{exam.result['began'].replace(':', '')}-{exam.seed}.json"


def _note(cluster: str, exam: Exam) -> None:
    paths.write_whole(practice.exam_file(cluster), json.dumps(asdict(exam)))
