"""Texts of an exam for the terminal, in English and Chinese."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Any

from kubedrill.course import catalogue, curriculum, exam, practice
from kubedrill.course.catalogue import on_cluster
from kubedrill.course.exam import Exam
from kubedrill.course.pages import duration

_WORDS = {
    "en": {
        "head": "Exam with the seed {}: {} tasks in any order; {} of 100 points pass.",
        "where": "Objects are in the namespace shop. Work where all tools are: invoke shell control-plane-1",
        "task": "{}. {}, {:.1f} points",
        "left": "{} left. To see this again: invoke course --exam",
        "over": "The time has been up for {}.",
        "end": "To hand in, once: invoke course --exam --check",
        "domain": "{} of {} tasks",
        "points": "{:g} of {} points",
        "score": "{}: {:g} of 100 points after {}; {} pass, within {} minutes",
        "late": "It was handed in {} late.",
        "felt": "Your work cost the shop {:.1f} s of downtime.",
        "spared": "Your work cost the shop no downtime.",
        "unknown": "The downtime of the shop is unknown: its customer was stopped.",
        "saved": "As JSON: {}",
        "after": "To see how a task is solved: invoke course --solution NAME",
        "undo": "To clean up: invoke course --undo",
    },
    "zh": {
        "head": "考试（种子 {}）：共 {} 题，顺序不限；满分 100，{} 分及格。",
        "where": "各对象都在命名空间 shop 里。工具最全的地方是：invoke shell control-plane-1",
        "task": "{}. {}，{:.1f} 分",
        "left": "还剩 {}。再看一遍题目：invoke course --exam",
        "over": "已经超时 {}。",
        "end": "交卷（只能一次）：invoke course --exam --check",
        "domain": "{}/{} 题",
        "points": "{:g}/{} 分",
        "score": "{}：{:g} 分（满分 100），用时 {}；{} 分及格，限时 {} 分钟",
        "late": "交卷晚了 {}。",
        "felt": "你的操作让商店停机 {:.1f} 秒。",
        "spared": "你的操作没有让商店停机。",
        "unknown": "商店的停机时间未知：它的顾客进程被停止了。",
        "saved": "JSON 格式的成绩：{}",
        "after": "查看某一题的答案：invoke course --solution 名称",
        "undo": "清理：invoke course --undo",
    },
}


def tasks(given: Exam, cluster: str, passed: float, language: str) -> Iterator[str]:
    """Yield the tasks of an exam that began so many seconds ago."""
    words, labs = _WORDS[language], [catalogue.find(name) for name in given.labs]
    counts = Counter(lab.domain.name for lab in labs)
    yield words["head"].format(given.seed, len(labs), exam.PASS_MARK)
    yield words["where"]
    for number, lab in enumerate(labs, 1):
        points = lab.domain.weight / counts[lab.domain.name]
        yield ""
        yield words["task"].format(number, lab.domain.title[language], points)  # a name would be a hint
        yield f"   {on_cluster(lab.report[language], cluster)}"
    left = 60 * exam.MINUTES - passed
    yield ""
    yield words["left" if left > 0 else "over"].format(duration(abs(left)))
    yield words["end"]


def verdicts(result: Mapping[str, Any], cluster: str, language: str) -> Iterator[tuple[str, str, str]]:
    """Yield a row for each task: the verdict, its number and name, and its first failed check."""
    for number, task in enumerate(result["tasks"], 1):
        asked = zip([*catalogue.find(task["name"]).ask, practice.UNNOTICED], task["checks"], strict=False)
        missed = [f"{on_cluster(one.says[language], cluster)} ({it['seen']})" for one, it in asked if not it["passed"]]
        yield "PASS" if task["solved"] else "FAIL", f"{number}. {task['name']}", "".join(missed[:1])


def domains(result: Mapping[str, Any], language: str) -> Iterator[tuple[str, str, str]]:
    """Yield a row for each domain: its title, its solved tasks and its points."""
    words = _WORDS[language]
    for one in result["domains"]:
        yield (
            curriculum.domains()[one["name"]].title[language],
            words["domain"].format(one["solved"], one["tasks"]),
            words["points"].format(one["score"], one["weight"]),
        )


def end(given: Exam, language: str) -> Iterator[str]:
    """Yield the score, the downtime, and what to type next."""
    words, result = _WORDS[language], given.result
    verdict, limit = "PASSED" if result["passed"] else "FAILED", result["limit_seconds"]
    took = duration(result["seconds"])
    yield words["score"].format(verdict, result["score"], took, result["pass_mark"], limit // 60)
    if result["seconds"] > limit:
        yield words["late"].format(duration(result["seconds"] - limit))
    down = result["downtime_seconds"]
    yield words["unknown"] if down is None else words["felt" if down else "spared"].format(down)
    yield words["saved"].format(exam.saved_in(given))
    yield words["after"]
    yield words["undo"]
