"""Texts of an exam for the terminal, in English and Chinese."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from kubedrill.course import catalogue, curriculum, exam, pages, practice
from kubedrill.course.catalogue import on_cluster
from kubedrill.course.exam import Exam
from kubedrill.course.pages import duration

_WORDS = {
    "en": {
        "tasks": "Exam with the seed {}: {} tasks, in any order. You pass with {} of 100 points.",
        "repairs": (
            "Exam with the seed {}: {} repairs, one after another. You pass with {} of 100 points."
        ),
        "where": (
            "Objects are in the namespace shop. All tools are on control-plane-1; "
            "from there, `ssh NODE` works."
        ),
        "task": "{}. {}, {:g} points",
        "left": "{} left.",
        "over": "The time has been up for {}.",
        "shell": "work here",
        "one": "show one task again",
        "again": "show this task again",
        "hand in": "hand in, once, at the end",
        "go on": "hand in, and get the next task",
        "handing in": (
            "Task {} is handed in, and the clock is stopped. Your fix has up to {} to show."
        ),
        "domain": "{} of {} tasks solved",
        "points": "{:g} of {:g} points",
        "score": "{}: {:g} of 100 points (needed: {}), in {} (allowed: {})",
        "late": "You handed in {} late.",
        "felt": "The shop was down for {:.1f} s while you worked.",
        "spared": "The shop's customers noticed nothing.",
        "unknown": "The shop's downtime is unknown: the process that measures it was stopped.",
        "saved": "As JSON: {}",
        "after": "see how task {} is solved",
        "undo": "clean up",
    },
    "zh": {
        "tasks": "考试（种子 {}）：共 {} 题，顺序不限。满分 100，{} 分及格。",
        "repairs": "考试（种子 {}）：共 {} 道修复题，逐题进行。满分 100，{} 分及格。",
        "where": "各对象都在命名空间 shop 里。所有工具都在 control-plane-1 上；在那里可以用 `ssh 节点`。",  # noqa: E501
        "task": "{}. {}，{:g} 分",
        "left": "还剩 {}。",
        "over": "已经超时 {}。",
        "shell": "在这里答题",
        "one": "再看某一题",
        "again": "再看一遍这道题",
        "hand in": "最后交卷（只能一次）",
        "go on": "提交本题，进入下一题",
        "handing in": "第 {} 题已提交，计时暂停。你的修复最多有 {} 的时间生效。",
        "domain": "解决 {}/{} 题",
        "points": "{:g}/{:g} 分",
        "score": "{}：{:g} 分（满分 100，{} 分及格），用时 {}（限时 {}）",
        "late": "交卷晚了 {}。",
        "felt": "在你操作期间，商店有 {:.1f} 秒无法访问。",
        "spared": "商店的顾客什么也没有察觉。",
        "unknown": "商店的停机时间未知：测量它的进程被停止了。",
        "saved": "JSON 格式的成绩：{}",
        "after": "查看第 {} 题的答案",
        "undo": "清理",
    },
}


def tasks(given: Exam, cluster: str, elapsed: float, language: str) -> Iterator[str]:
    """Yield the open tasks of an exam, which were first shown so many seconds ago."""
    words = _WORDS[language]
    yield words[given.form].format(given.seed, len(given.labs), exam.PASS_MARK)
    yield words["where"]
    for number in given.open_numbers:
        yield ""
        yield from task(given, number, cluster, language)
    yield ""
    yield clock(given, elapsed, language)
    again = ("invoke course --exam", words["again"])
    if given.form == exam.AT_ONCE:
        again = ("invoke course --exam 4", words["one"])
    is_last = len(given.labs) in given.open_numbers
    commands = [
        ("invoke shell control-plane-1", words["shell"]),
        again,
        ("invoke course --exam --check", words["hand in" if is_last else "go on"]),
    ]
    yield from pages.next_commands(commands, language)


def task(given: Exam, number: int, cluster: str, language: str) -> Iterator[str]:
    """Yield one task; numbers begin with 1. The name of its lab would be a hint."""
    lab, points = catalogue.find(given.labs[number - 1]), given.points()[number - 1]
    yield _WORDS[language]["task"].format(number, lab.domain.title[language], round(points, 1))
    yield f"   {on_cluster(lab.report[language], cluster)}"


def clock(given: Exam, elapsed: float, language: str) -> str:
    """Return how much time is left, so many seconds after the open tasks were first shown."""
    left = 60 * exam.MINUTES[given.form] - given.seconds - elapsed
    return _WORDS[language]["left" if left > 0 else "over"].format(duration(abs(left)))


def handing_in(given: Exam, language: str) -> str:
    """Return what is said before the open task of the form `repairs` is checked."""
    lab = catalogue.find(given.labs[len(given.done)])
    return _WORDS[language]["handing in"].format(
        len(given.done) + 1, duration(practice.patience(lab))
    )


def verdicts(result: Mapping[str, Any], cluster: str, language: str) -> Iterator[str]:
    """Yield the verdict and the points of each task, and below it each check that failed."""
    width = max(len(graded["name"]) for graded in result["tasks"])
    for number, graded in enumerate(result["tasks"], 1):
        score, points = _score(result, graded)
        verdict = "PART" if score else "FAIL"
        if graded["solved"]:
            verdict = "PASS"
        earned = _WORDS[language]["points"].format(round(score, 1), round(points, 1))
        yield f"{verdict}  {number:>2}. {graded['name']:<{width}}  {earned}"
        translated = _translations(graded["name"], cluster, language)
        for check in graded["checks"]:
            if not check["passed"]:
                says = translated.get(check["says"], check["says"])
                for half in pages.failure(says, check["seen"], language):
                    yield f"          {half}"


def _score(result: Mapping[str, Any], graded: Mapping[str, Any]) -> tuple[float, float]:
    """Return what a task has earned, and what it is worth.

    Older results have only the points of domains.
    """
    if "points" in graded:
        return graded["score"], graded["points"]
    domain = next(domain for domain in result["domains"] if domain["name"] == graded["domain"])
    points = domain["weight"] / domain["tasks"]
    return points * graded["solved"], points


def _translations(lab: str, cluster: str, language: str) -> dict[str, str]:
    """Return the texts of a lab's checks by their English ones.

    An older result may have other checks.
    """
    return {
        on_cluster(question.says["en"], cluster): on_cluster(question.says[language], cluster)
        for question in (*catalogue.find(lab).ask, practice.UNNOTICED)
    }


def domains(result: Mapping[str, Any], language: str) -> Iterator[tuple[str, str, str]]:
    """Yield a row for each domain: its title, its solved tasks and its points."""
    words = _WORDS[language]
    for domain in result["domains"]:
        yield (
            curriculum.domains()[domain["name"]].title[language],
            words["domain"].format(domain["solved"], domain["tasks"]),
            words["points"].format(domain["score"], domain["weight"]),
        )


def end(given: Exam, language: str) -> Iterator[str]:
    """Yield the score, the downtime, and what to type next."""
    words, result = _WORDS[language], given.result
    verdict, limit = "PASSED" if result["passed"] else "FAILED", result["limit_seconds"]
    took = duration(result["seconds"])
    yield words["score"].format(
        verdict, result["score"], result["pass_mark"], took, duration(limit)
    )
    if result["seconds"] > limit:
        yield words["late"].format(duration(result["seconds"] - limit))
    down = result["downtime_seconds"]
    yield words["unknown"] if down is None else words["felt" if down else "spared"].format(down)
    yield words["saved"].format(exam.saved_in(given))
    unsolved = [number for number, graded in enumerate(result["tasks"], 1) if not graded["solved"]]
    first = min(unsolved, default=1)
    commands = [
        (f"invoke course --solution {first}", words["after"].format(first)),
        ("invoke course --undo", words["undo"]),
    ]
    yield from pages.next_commands(commands, language)
