"""Texts of the labs for the terminal, in English and Chinese."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence

from kubedrill.config.spec import ClusterSpec
from kubedrill.course.catalogue import Question, Repair, on_cluster
from kubedrill.results.run import Gap
from kubedrill.system.wait import CheckResult

# The commands that are for one cluster.
_OF_CLUSTER = re.compile(
    r"invoke (?:course --(?:exam --check|exam|break|check|hint|solution|undo)|shell (?:NODE|节点|control-plane-1))"
)
_WORDS = {
    "en": {
        "labs": "Labs:",
        "level": "level {}",
        "minutes": "about {} min",
        "solved": "solved in {}",
        "how": "to begin one: invoke course --break NAME",
        "report": "A colleague reports: {}",
        "task": "Your task: {}",
        "needs": "It needs a cluster with {}; `--break` creates one if its --name is new.",
        "begin": "to begin: invoke course --break {}",
        "next": "Objects are in the namespace shop. Use kubectl, and on the nodes: invoke shell NODE",
        "then": "when you are done: invoke course --check",
        "saved": "the undo of this lab restores a checkpoint: whatever else you change in the cluster goes, too",
        "stuck": "if you are stuck: invoke course --hint; to give up: invoke course --undo",
        "hint": "hint {} of {}: {}",
        "no more": "there are no more hints; the solution: invoke course --solution",
        "pass": "PASS",
        "fail": "FAIL",
        "done": "solved after {}; hints used: {}",
        "peeked": "done after {}, with the solution. It counts as solved once you have done it without",
        "unsolved": "not solved yet",
        "settles": "in this lab, a right fix can take up to {} to show",
        "again": "downtime cannot be taken back; to try again: invoke course --break {}",
        "drill": "to see it measured, after the undo: invoke scenario {}",
        "onward": "the next lab undoes this one: invoke course --break",
        "find": "How to find the cause:",
        "felt": "the shop was down for {:.1f} s meanwhile (at most {:.1f} s)",
        "spared": "no customer of the shop noticed anything",
        "hurt": "the fault itself caused downtime, so each second of the repair counted",
        "after": "to undo the lab: invoke course --undo",
        "solution": "The solution:",
        "teaches": "Why: {}",
        "installed": "you have installed {0}. kubedrill has added volumes and network policies, as `up` does, and "
        "every command works with it now: invoke scenario hello --name {0}",
        "unfinished": "this comes next; the steps: invoke course by-hand",
    },
    "zh": {
        "labs": "实验：",
        "level": "第 {} 级",
        "minutes": "约 {} 分钟",
        "solved": "已解决，用时 {}",
        "how": "开始一个实验：invoke course --break 名称",
        "report": "同事反映：{}",
        "task": "你的任务：{}",
        "needs": "它需要这样的集群：{}；如果 --name 是新名字，`--break` 会创建一个。",
        "begin": "开始：invoke course --break {}",
        "next": "各对象都在命名空间 shop 里。使用 kubectl，需要时登录节点：invoke shell 节点",
        "then": "完成之后检查：invoke course --check",
        "saved": "还原这个实验时会恢复检查点：你在集群里做的其他修改也会一并消失",
        "stuck": "没有思路时：invoke course --hint；放弃并还原：invoke course --undo",
        "hint": "提示 {}/{}：{}",
        "no more": "没有更多提示了；查看答案：invoke course --solution",
        "pass": "PASS",
        "fail": "FAIL",
        "done": "已解决，用时 {}，看了 {} 条提示",
        "peeked": "已完成，用时 {}，但看过答案。不看答案再做一遍才算解决",
        "unsolved": "尚未解决",
        "settles": "在这个实验里，正确的修复最多要过 {} 才见效",
        "again": "已经发生的停机无法挽回；重新开始：invoke course --break {}",
        "drill": "还原之后，看看怎样测量它：invoke scenario {}",
        "onward": "开始下一个实验会自动还原这一个：invoke course --break",
        "find": "怎样找到原因：",
        "felt": "在此期间商店有 {:.1f} 秒无法访问（最多 {:.1f} 秒）",
        "spared": "商店的顾客什么也没有察觉",
        "hurt": "故障本身就会造成停机，所以修复的每一秒都很重要",
        "after": "把集群恢复原样：invoke course --undo",
        "solution": "答案：",
        "teaches": "原因：{}",
        "installed": "{0} 已经由你安装完成。kubedrill 像 `up` 一样为它加上了卷和网络策略，"
        "现在所有命令都可以使用它：invoke scenario hello --name {0}",
        "unfinished": "下一步就是它；全部步骤：invoke course by-hand",
    },
}


def contents(repairs: Sequence[Repair], solved: Mapping[str, float], language: str) -> Iterator[str]:
    """Yield the lines of the list of labs, level by level."""
    words, width = _WORDS[language], max(len(one.name) for one in repairs)
    yield words["labs"]
    for one in repairs:
        told = [words["level"].format(one.level), words["minutes"].format(one.minutes)]
        if one.name in solved:
            told.append(words["solved"].format(duration(solved[one.name])))
        title = one.title[language] if one.title else re.split(r"(?<=[.。])", one.report[language], maxsplit=1)[0]
        yield f"  {one.name:<{width}}  {on_cluster(title, '')} ({', '.join(told)})"
    yield words["how"]


def report(repair: Repair, cluster: str, language: str) -> Iterator[str]:
    """Yield what a colleague reports, and what to type next.

    Args:
        cluster: the one that is broken; '' for none.
    """
    words = _WORDS[language]
    yield words["task" if repair.task else "report"].format(on_cluster(repair.report[language], cluster))
    if repair.checkpoint:
        yield words["saved"]
    if cluster:
        yield words["next"]
        yield words["then"]
        yield words["stuck"]
    else:
        yield words["needs"].format(", ".join(f"{key}: {value}" for key, value in repair.needs.items()))
        yield words["begin"].format(repair.name)


def hint(repair: Repair, number: int, cluster: str, language: str) -> str:
    """Return a hint; numbers begin with 1."""
    words = _WORDS[language]
    if number > len(repair.hints):
        return words["no more"]
    return words["hint"].format(number, len(repair.hints), on_cluster(repair.hints[number - 1][language], cluster))


def answers(
    found: Sequence[tuple[Question, CheckResult]], cluster: str, language: str
) -> Iterator[tuple[str, str, str]]:
    """Yield a row for each question: the verdict, the question, and what was seen."""
    words = _WORDS[language]
    for question, (good, seen) in found:
        yield words["pass" if good else "fail"], on_cluster(question.says[language], cluster), seen


def end(
    repair: Repair, seconds: float, hints: int, gaps: Sequence[Gap] | None, language: str, *, peeked: bool = False
) -> Iterator[str]:
    """Yield what is said about a solved lab.

    Args:
        gaps: when the shop was down; None if nobody knows.
    """
    words = _WORDS[language]
    yield words["peeked" if peeked else "done"].format(duration(seconds), hints)
    if gaps:
        yield words["felt"].format(sum(gap.measured for gap in gaps), sum(gap.longest for gap in gaps))
        if repair.hurts:
            yield words["hurt"]
    elif gaps is not None:
        yield words["spared"]
    yield words["onward"]
    yield words["after"]
    if repair.drill:
        yield words["drill"].format(repair.drill)


def unsolved(language: str) -> str:
    """Return the verdict on a lab that is not solved."""
    return _WORDS[language]["unsolved"]


def advice(repair: Repair, found: Sequence[tuple[Question, CheckResult]], language: str) -> Iterator[str]:
    """Yield what is true of these failed checks, if anything."""
    words, failed = _WORDS[language], [question for question, (good, _) in found if not good]
    if any(question not in repair.ask for question in failed):
        yield words["again"].format(repair.name)
    elif repair.settles:
        yield words["settles"].format(duration(repair.settles))


def installed(cluster: str, language: str) -> str:
    """Return the verdict on a cluster that a learner has installed."""
    return _WORDS[language]["installed"].format(cluster)


def unfinished(language: str) -> str:
    """Return what is said after the first answer that is not good, while a learner installs a cluster."""
    return _WORDS[language]["unfinished"]


def solution(repair: Repair, cluster: str, language: str) -> Iterator[str]:
    """Yield the commands that find the cause, with what they show; those that fix it; and what they teach."""
    words = _WORDS[language]
    if repair.find:
        yield words["find"]
    for command, shows in repair.find:
        yield f"    {on_cluster(command, cluster)}"
        yield f"    #   ... {on_cluster(shows, cluster)}"
    yield words["solution"]
    for command in repair.solution:
        indent = "" if "<<" in command else "    "  # a shell would not find the end of an indented here-document
        yield from (f"{indent}{line}" for line in on_cluster(command, cluster).strip().splitlines())
    yield words["teaches"].format(repair.teaches[language])


def for_cluster(line: str, cluster: str) -> str:
    """Add --name to the commands of a line, unless they find the cluster without it."""
    return line if cluster == ClusterSpec().name else _OF_CLUSTER.sub(rf"\g<0> --name {cluster}", line)


def duration(seconds: float) -> str:
    """Return a time such as 7 min 40 s."""
    minutes, rest = divmod(round(seconds), 60)
    return f"{minutes} min {rest} s" if minutes else f"{rest} s"
