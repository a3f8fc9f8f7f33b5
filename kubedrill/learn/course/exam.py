"""A mock CKA exam: choose its labs, prepare them in one cluster, and grade them.

An exam has one of two forms:
- `tasks` sets up all its labs at once, weighted like the domains of the curriculum.
- `repairs` has labs that break a node or the control plane. They would disturb each other, so they
  come in turn.

An exam goes through these states:
1. Preparation: the cluster is being broken, and the clock is stopped.
2. Work: the clock runs, and the shop's downtime is measured.
3. Between tasks, only in the form `repairs`: the clock is stopped until the next task is prepared.
4. Ended: all tasks are graded, and the exam has a result.
"""

import hashlib
import json
import time
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.results.run import Gap
from kubedrill.learn.course import catalogue, curriculum, practice, questions, study
from kubedrill.learn.course.catalogue import CourseLab, LabCheck, expand_node_names
from kubedrill.learn.course.study import LabProgress
from kubedrill.system import parallel, paths
from kubedrill.system.terminal.console import Passing, Reporter
from kubedrill.system.wait import CheckResult

# During an exam, this is stored as the name of the cluster's open lab.
OPEN_LAB_NAME = "exam"
# The two forms.
FORM_AT_ONCE = "tasks"
FORM_IN_TURN = "repairs"
# The time limit of each form.
MINUTES_BY_FORM = {FORM_AT_ONCE: 90, FORM_IN_TURN: 60}
# The number of labs in the form `tasks`.
TASK_COUNT = 12
# The points that are needed to pass, out of 100.
PASS_MARK = 66
# The names of labs. The form `repairs` takes two from each list.
NODE_LABS = ("logs-fail", "runtime-lost", "join-refused", "after-upgrade", "never-created")
CONTROL_PLANE_LABS = (
    "pods-wait",
    "never-more",
    "api-refuses",
    "since-midnight",
    "waits-for-itself",
    "only-reads",
)
_TOOLS_OF_EVERY_EXAM = ("helm", "yq")
# A lab that reserves this node makes it unschedulable, so the pods of all other labs run on
# worker-1.
_SPARE_WORKER = "worker-2"
# A script that waits for the spare worker's taint, and then moves CoreDNS and the volume
# provisioner off that node.
_VACATE_SPARE_WORKER_SCRIPT = """until kubectl get node {worker-2} --output jsonpath='{.spec.taints[*].effect}' | grep -q NoSchedule
do sleep 0.5; done
delete="kubectl delete pods --field-selector spec.nodeName={worker-2} --force --grace-period=0"
$delete --namespace kube-system --selector k8s-app=kube-dns
$delete --namespace local-path-storage"""  # noqa: E501
# The checks of one task, each with its result.
TaskResults = Sequence[tuple[LabCheck, CheckResult]]


@dataclass(frozen=True)
class Exam:
    """The exam that is open in a cluster. `LabProgress` holds its clock, as for a single lab.

    Args:
        seed: the word from which the labs were chosen.
        labs: the names of the labs, in the order of the tasks.
        result: the final result; empty until the exam ends. The manual has its keys.
        done: the grades of the tasks that were handed in.
        began: the timestamp at which the first task was shown. It is set with the first grade.
        seconds: how long the graded tasks took.
        downtime: the shop's downtime during the graded tasks, in seconds; None if it is unknown.
    """

    seed: str
    labs: Sequence[str]
    result: Mapping[str, Any]
    form: str = FORM_AT_ONCE
    done: Sequence[Mapping[str, Any]] = ()
    began: float = 0.0
    seconds: float = 0.0
    downtime: float | None = 0.0

    @property
    def has_grades(self) -> bool:
        """Whether at least one task was handed in."""
        return bool(self.done)

    @property
    def has_ended(self) -> bool:
        """Whether all tasks were handed in."""
        return bool(self.result)

    @property
    def open_numbers(self) -> range:
        """The numbers of the tasks that the learner may work on now, from 1."""
        first = len(self.done) + 1
        remaining_numbers = range(first, len(self.labs) + 1)
        if self.form == FORM_AT_ONCE:
            return remaining_numbers
        return remaining_numbers[:1]

    def find_lab(self, number: int) -> CourseLab:
        """Return the lab of the task with this number, counted from 1."""
        return catalogue.find_lab(self.labs[number - 1])

    def points(self) -> list[float]:
        """Return what each task is worth. All together are worth 100."""
        if self.form == FORM_IN_TURN:
            return [100 / len(self.labs)] * len(self.labs)
        domains = [catalogue.find_lab(name).domain for name in self.labs]
        return [domain.weight / domains.count(domain) for domain in domains]


def choose_labs(seed: str, form: str = FORM_AT_ONCE) -> list[CourseLab]:
    """Return the labs for a seed. A seed gives the same labs on every machine."""
    if form == FORM_IN_TURN:
        return _choose_repairs(seed)
    return _choose_tasks(seed)


def _choose_repairs(seed: str) -> list[CourseLab]:
    """Return two labs with a broken node, alternating with two with a broken control plane."""
    node_labs = sorted(NODE_LABS, key=lambda name: _hash_with_seed(seed, name))
    plane_labs = sorted(CONTROL_PLANE_LABS, key=lambda name: _hash_with_seed(seed, name))
    names = (node_labs[0], plane_labs[0], node_labs[1], plane_labs[1])
    return [catalogue.find_lab(name) for name in names]


def _choose_tasks(seed: str) -> list[CourseLab]:
    """Return labs that can share a cluster. Each domain gets as many as its weight calls for."""
    candidates = [lab for lab in catalogue.load_labs() if lab.can_share_cluster]
    candidates.sort(key=lambda lab: _hash_with_seed(seed, lab.name))
    chosen_labs: list[CourseLab] = []
    taken_parts: set[str] = set()
    for domain in curriculum.domains().values():
        free_places = round(TASK_COUNT * domain.weight / 100)
        domain_labs = [lab for lab in candidates if lab.domain.name == domain.name]
        for lab in domain_labs:
            if free_places and taken_parts.isdisjoint(lab.exclusive_parts):
                chosen_labs.append(lab)
                taken_parts.update(lab.exclusive_parts)
                free_places -= 1
    return chosen_labs


def _hash_with_seed(seed: str, lab_name: str) -> bytes:
    """Return a sort key that shuffles labs in an order that depends only on the seed."""
    return hashlib.sha256(f"{seed} {lab_name}".encode()).digest()


def begin(
    cluster: Cluster,
    seed: str,
    labs: Sequence[CourseLab],
    console: Reporter,
    form: str = FORM_AT_ONCE,
) -> Exam:
    """Prepare all labs, or only the first one in the form `repairs`, and start the clock.

    Raises:
        KubedrillError: a lab could not be prepared. All labs are then undone.
    """
    exam = Exam(seed, labs=[lab.name for lab in labs], result={}, form=form)
    _save_state(cluster.spec.name, exam)
    if form == FORM_IN_TURN:
        prepare_next(cluster, exam, console)
    else:
        _prepare_all(cluster, labs, console)
    return exam


def _prepare_all(cluster: Cluster, labs: Sequence[CourseLab], console: Reporter) -> None:
    """Break a healthy cluster for all tasks of the form `tasks`, and start the clock."""
    spare_worker_labs = [lab for lab in labs if _SPARE_WORKER in lab.exclusive_parts]
    other_labs = [lab for lab in labs if lab not in spare_worker_labs]
    further_tools: list[str] = []
    for lab in labs:
        further_tools += [tool for tool in lab.tools if tool not in _TOOLS_OF_EVERY_EXAM]
    with practice.preparing(cluster, OPEN_LAB_NAME, labs, console) as setup:
        setup.install_tools(_TOOLS_OF_EVERY_EXAM)
        # Prepare these labs first, so that no pod of a tool or of another lab runs on the spare
        # worker.
        for lab in spare_worker_labs:
            with console.step("preparation of the nodes"):
                setup.cause_problem(lab)
                setup.run(_VACATE_SPARE_WORKER_SCRIPT)
        setup.install_tools(further_tools)
        with console.step(f"preparation of {len(labs)} tasks"):
            for number, lab in enumerate(other_labs, len(spare_worker_labs)):
                console.say(Passing(f"{number} of {len(labs)} tasks are prepared"))
                setup.cause_problem(lab)


def prepare_next(cluster: Cluster, exam: Exam, console: Reporter) -> None:
    """Break a healthy cluster for the next task of the form `repairs`, and start the clock."""
    number = len(exam.done) + 1
    lab = exam.find_lab(number)
    with practice.preparing(
        cluster, OPEN_LAB_NAME, [lab], console, stays_open=exam.has_grades
    ) as setup:
        setup.set_up(lab, f"preparation of task {number} of {len(exam.labs)}")


def load_open_exam(cluster: str) -> Exam | None:
    """Return the exam that is open in a cluster, or None.

    An exam is also open between two tasks, while the clock is stopped. It is not open while it is
    first being prepared, or while a finished exam is being undone.
    """
    progress = study.load_progress(cluster)
    file = practice.locate_exam_file(cluster)
    if progress is None or progress.lab != OPEN_LAB_NAME or not file.exists():
        return None
    exam = study.read_state(file, Exam, _migrate)
    if progress.is_clock_running:
        return exam
    is_between_tasks = exam.has_grades and not exam.has_ended
    return exam if is_between_tasks else None


def _migrate(stored: dict[str, Any]) -> dict[str, Any]:
    """Give each task of a result its points, if the result has them only for each domain."""
    result = stored["result"]
    for grade in result.get("tasks", ()):
        if "points" not in grade:
            domain = next(item for item in result["domains"] if item["name"] == grade["domain"])
            grade["points"] = domain["weight"] / domain["tasks"]
            grade["score"] = grade["points"] if grade["solved"] else 0.0
    return stored


def hand_in(cluster: Cluster, exam: Exam, progress: LabProgress) -> Exam:
    """Check the open tasks, and save their grades. After the last task, add the result."""
    name = cluster.spec.name
    # In an exam, a task counts as finished when it is handed in, whether it passes or not.
    final_progress = replace(progress, solved=time.time())
    labs = [exam.find_lab(number) for number in exam.open_numbers]
    results_by_task = _check_tasks(cluster, labs, exam.form)
    # There is one shop for all open tasks. The first lab names the node that measures it.
    outages = practice.read_outages(cluster, labs[0], final_progress)
    exam = add_grades(name, exam, final_progress, results_by_task, outages)
    if exam.has_ended:
        paths.write_atomically(locate_result_file(exam), json.dumps(exam.result, indent=1) + "\n")
    else:
        # Stop the clock before the grades are saved. Otherwise, after a crash in
        # between, the next task could be graded before the learner has seen it.
        study.save_progress(name, LabProgress.with_stopped_clock(OPEN_LAB_NAME))
    _save_state(name, exam)
    return exam


def _check_tasks(cluster: Cluster, labs: Sequence[CourseLab], form: str) -> list[TaskResults]:
    """Run the checks of the open tasks, and return their results in the order of `labs`."""
    if form == FORM_IN_TURN:
        return [practice.check_until_settled(cluster, labs[0])]
    # Retry twice as long as usual, since the learner has no second try.
    retry_seconds = 2 * questions.DEFAULT_RETRY_SECONDS
    check_lab = partial(practice.check, cluster, within=retry_seconds, shares_cluster=True)
    return parallel.each(check_lab, labs, limit=3)


def compute_earned_share(results: TaskResults) -> float:
    """Return the share of its points that a task earns, from 0 to 1.

    Each check that is marked as `part` earns an equal share. All other checks must pass for the
    task to earn anything: they either hold from the start, or catch a harmful shortcut.
    """
    part_results = []
    for lab_check, (has_passed, _) in results:
        if lab_check.part:
            part_results.append(has_passed)
        elif not has_passed:
            return 0.0
    if not part_results:
        return 1.0
    return sum(part_results) / len(part_results)


def add_grades(
    cluster: str,
    exam: Exam,
    final_progress: LabProgress,
    results_by_task: Sequence[TaskResults],
    outages: Sequence[Gap] | None,
) -> Exam:
    """Return the exam with the grades of its open tasks, and with its result if no task is left.

    Args:
        cluster: the name of the cluster.
        outages: the shop's outages during these tasks; None if they are unknown.
    """
    points = exam.points()
    grades = list(exam.done)
    for number, results in zip(exam.open_numbers, results_by_task, strict=True):
        lab = exam.find_lab(number)
        grades.append(_grade_task(cluster, lab, points[number - 1], results))
    downtime = None  # the total is unknown if the downtime of any task is
    if outages is not None and exam.downtime is not None:
        downtime = exam.downtime + sum(outage.measured for outage in outages)
    shown_at = final_progress.since
    handed_in_at = final_progress.solved
    exam = replace(
        exam,
        done=grades,
        began=exam.began or shown_at,  # only the first task sets it
        seconds=exam.seconds + handed_in_at - shown_at,
        downtime=downtime,
    )
    if exam.open_numbers:
        return exam
    return replace(exam, result=_compute_result(exam))


def _grade_task(
    cluster: str, lab: CourseLab, points: float, results: TaskResults
) -> dict[str, Any]:
    checks = [
        {
            "says": expand_node_names(lab_check.says["en"], cluster),
            "passed": has_passed,
            "seen": detail,
        }
        for lab_check, (has_passed, detail) in results
    ]
    return {
        "name": lab.name,
        "domain": lab.domain.name,
        "solved": all(check["passed"] for check in checks),
        "points": round(points, 2),
        "score": round(points * compute_earned_share(results), 2),
        "checks": checks,
    }


def _compute_result(exam: Exam) -> dict[str, Any]:
    domains: list[dict[str, Any]] = []
    for name in curriculum.domains():
        tasks = [task for task in exam.done if task["domain"] == name]
        if tasks:
            domains.append(_summarize_domain(name, tasks))
    total = round(sum(domain["score"] for domain in domains), 1)
    seconds = round(exam.seconds)
    limit = 60 * MINUTES_BY_FORM[exam.form]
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


def _summarize_domain(name: str, tasks: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    return {
        "name": name,
        "weight": round(sum(task["points"] for task in tasks)),
        "tasks": len(tasks),
        "solved": sum(task["solved"] for task in tasks),
        "score": round(sum(task["score"] for task in tasks), 1),
    }


def locate_result_file(exam: Exam) -> Path:
    """Return the file that keeps the result of an exam even after its cluster is deleted."""
    timestamp = exam.result["began"].replace(":", "")
    return paths.state() / "exams" / f"{timestamp}-{exam.seed}.json"


def _save_state(cluster: str, exam: Exam) -> None:
    paths.write_atomically(practice.locate_exam_file(cluster), json.dumps(asdict(exam)))
