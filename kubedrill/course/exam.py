"""An exam: several labs at once in one cluster, weighted as the curriculum is, with a time limit and a score."""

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
from kubedrill.terminal.console import Reporter

# What stands for a lab's name while an exam is open.
NAME = "exam"
TASKS, MINUTES, PASS_MARK = 12, 90, 66
# A lab that takes this node leaves it without new pods, so those of all other labs run on worker-1.
_SPARE = "worker-2"
_LEAVE_SPARE = """until kubectl get node {worker-2} --output jsonpath='{.spec.taints[*].effect}' | grep -q NoSchedule
do sleep 0.5; done
delete="kubectl delete pods --field-selector spec.nodeName={worker-2} --force --grace-period=0"
$delete --namespace kube-system --selector k8s-app=kube-dns
$delete --namespace local-path-storage"""
Answers = Sequence[tuple[Question, CheckResult]]


@dataclass(frozen=True)
class Exam:
    """The exam that is open in a cluster. `result` is empty until it is handed in; docs/course.md has its keys."""

    seed: str
    labs: Sequence[str]
    result: Mapping[str, Any]


def choose(seed: str) -> list[Repair]:
    """Return the labs of a seed, by domain. They change different things, and are the same on every machine."""
    pool = [one for one in catalogue.repairs() if one.exam is not None]
    pool.sort(key=lambda one: hashlib.sha256(f"{seed} {one.name}".encode()).digest())
    chosen: list[Repair] = []
    for domain in curriculum.domains().values():
        full = len(chosen) + round(TASKS * domain.weight / 100)
        for one in pool:
            taken = {thing for other in chosen for thing in other.exam or ()}
            if one.domain.name == domain.name and len(chosen) < full and not taken & {*(one.exam or ())}:
                chosen.append(one)
    return chosen


def begin(cluster: Cluster, seed: str, labs: Sequence[Repair], console: Reporter) -> Exam:
    """Prepare all labs. The time runs from then on.

    Raises:
        KubedrillError: a lab could not be prepared; all are undone.
    """
    exam, spare = Exam(seed, [one.name for one in labs], {}), [one for one in labs if _SPARE in (one.exam or ())]
    with practice.preparing(cluster, NAME, labs, console) as setting:
        _note(cluster.spec.name, exam)
        for number, one in enumerate([*spare, *(one for one in labs if one not in spare)], 1):
            with console.step(f"preparation {number} of {len(labs)}"):
                if number == len(spare) + 1:
                    setting.equip(["helm", "yq", *(tool for lab in labs for tool in lab.tools)])
                setting.cause(one)
                if one in spare:
                    setting.run(_LEAVE_SPARE)
    return exam


def current(cluster: str) -> Exam | None:
    """Return the exam that is open in a cluster, or None."""
    now, file = practice.current(cluster), practice.exam_file(cluster)
    return Exam(**json.loads(file.read_text())) if now and now.lab == NAME and now.since else None


def hand_in(cluster: Cluster, exam: Exam, now: Practice) -> Exam:
    """Check all labs, and keep the result."""
    ended, labs = replace(now, solved=time.time()), [catalogue.find(name) for name in exam.labs]
    with ThreadPoolExecutor(max_workers=3) as pool:  # twice as patient as usual, since there is no second try
        found = list(pool.map(lambda one: practice.check(cluster, one, within=2 * questions.WITHIN), labs))
    answers, gaps = list(zip(labs, found, strict=True)), practice.outages(cluster, labs[0], ended)
    done = replace(exam, result=result(cluster.spec.name, exam.seed, ended, answers, gaps))
    paths.write_whole(saved_in(done), json.dumps(done.result, indent=1) + "\n")
    _note(cluster.spec.name, done)
    return done


def result(
    cluster: str, seed: str, ended: Practice, found: Sequence[tuple[Repair, Answers]], gaps: Sequence[Gap] | None
) -> dict[str, Any]:
    """Return the result as JSON. A task counts only if all its checks pass: some hold before anything is done."""
    tasks: list[dict[str, Any]] = [
        {
            "name": lab.name,
            "domain": lab.domain.name,
            "solved": all(good for _, (good, _) in answers),
            "checks": [
                {"says": on_cluster(question.says["en"], cluster), "passed": good, "seen": seen}
                for question, (good, seen) in answers
            ],
        }
        for lab, answers in found
    ]
    domains: list[dict[str, Any]] = []
    for domain in curriculum.domains().values():
        solved = [one["solved"] for one in tasks if one["domain"] == domain.name]
        score = round(domain.weight * sum(solved) / max(len(solved), 1), 1)
        counts = {"tasks": len(solved), "solved": sum(solved)}
        domains.append({"name": domain.name, "weight": domain.weight, **counts, "score": score})
    total, seconds = round(sum(one["score"] for one in domains), 1), round(ended.solved - ended.since)
    return {
        "format": 1,
        "seed": seed,
        "began": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(ended.since)),
        "seconds": seconds,
        "limit_seconds": 60 * MINUTES,
        "score": total,
        "pass_mark": PASS_MARK,
        "passed": total >= PASS_MARK and seconds <= 60 * MINUTES,
        "downtime_seconds": None if gaps is None else round(sum(gap.measured for gap in gaps), 1),
        "domains": domains,
        "tasks": tasks,
    }


def saved_in(exam: Exam) -> Path:
    """Return the file that keeps the result of an exam beyond its cluster."""
    return paths.state() / "exams" / f"{exam.result['began'].replace(':', '')}-{exam.seed}.json"


def _note(cluster: str, exam: Exam) -> None:
    paths.write_whole(practice.exam_file(cluster), json.dumps(asdict(exam)))
