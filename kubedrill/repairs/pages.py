"""Texts of the labs for the terminal, in English and Chinese."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence

from kubedrill.repairs.catalogue import Question, Repair, on_cluster
from kubedrill.results.run import Gap
from kubedrill.spec import ClusterSpec
from kubedrill.wait import CheckResult

# The commands that are for one cluster.
_OF_CLUSTER = re.compile(r"invoke (?:course --(?:check|hint|solution|undo)|shell (?:NODE|节点))")
_WORDS = {
    "en": {
        "labs": "Repair a broken cluster",
        "level": "level {}",
        "minutes": "about {} min",
        "solved": "solved in {}",
        "how": "break a cluster, then repair it: invoke course --break NAME",
        "report": "A colleague reports: {}",
        "begin": "to break the cluster: invoke course --break {}",
        "next": "Repair it with kubectl, and on the nodes: invoke shell NODE. Then: invoke course --check",
        "stuck": "if you are stuck: invoke course --hint; to give up: invoke course --undo",
        "hint": "hint {} of {}: {}",
        "no more": "there are no more hints; the solution: invoke course --solution",
        "pass": "PASS",
        "fail": "FAIL",
        "done": "solved after {}; hints used: {}",
        "unsolved": "not solved. If you have just fixed the cause, check again in two minutes: crashed containers, and "
        "kubelets that lost the API, wait that long before they retry",
        "felt": "the shop was down for {:.1f} s meanwhile (at most {:.1f} s)",
        "spared": "no customer of the shop noticed anything",
        "hurt": "the fault itself caused downtime, so each second of the repair counted",
        "after": "to undo the lab: invoke course --undo",
        "solution": "The solution:",
        "teaches": "Why: {}",
        "installed": "you have installed {0}, and every command works with it now: invoke scenario hello --name {0}",
        "unfinished": "this comes next; the steps: invoke course by-hand",
    },
    "zh": {
        "labs": "修复出故障的集群",
        "level": "第 {} 级",
        "minutes": "约 {} 分钟",
        "solved": "已解决，用时 {}",
        "how": "先弄坏一个集群，再把它修好：invoke course --break 名称",
        "report": "同事反映：{}",
        "begin": "弄坏集群：invoke course --break {}",
        "next": "用 kubectl 修复它，需要时登录节点：invoke shell 节点。然后检查：invoke course --check",
        "stuck": "没有思路时：invoke course --hint；放弃并还原：invoke course --undo",
        "hint": "提示 {}/{}：{}",
        "no more": "没有更多提示了；查看答案：invoke course --solution",
        "pass": "PASS",
        "fail": "FAIL",
        "done": "已解决，用时 {}，看了 {} 条提示",
        "unsolved": "尚未解决。如果你刚刚修复了根因，请两分钟后再检查："
        "崩溃的容器和与 API 断开的 kubelet 要退避这么久才会重试",
        "felt": "在此期间商店有 {:.1f} 秒无法访问（最多 {:.1f} 秒）",
        "spared": "商店的顾客什么也没有察觉",
        "hurt": "故障本身就会造成停机，所以修复的每一秒都很重要",
        "after": "把集群恢复原样：invoke course --undo",
        "solution": "答案：",
        "teaches": "原因：{}",
        "installed": "{0} 已经由你安装完成，现在所有命令都可以使用它：invoke scenario hello --name {0}",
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
        symptom = re.split(r"(?<=[.。])", on_cluster(one.report[language], ""), maxsplit=1)[0]
        yield f"  {one.name:<{width}}  {symptom} ({', '.join(told)})"
    yield words["how"]


def report(repair: Repair, cluster: str, language: str) -> Iterator[str]:
    """Yield what a colleague reports, and what to type next.

    Args:
        cluster: the one that is broken; '' for none.
    """
    words = _WORDS[language]
    yield words["report"].format(on_cluster(repair.report[language], cluster))
    if cluster:
        yield words["next"]
        yield words["stuck"]
    else:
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


def end(repair: Repair, seconds: float, hints: int, gaps: Sequence[Gap] | None, language: str) -> Iterator[str]:
    """Yield what is said about a solved lab.

    Args:
        gaps: when the shop was away; None if nobody knows.
    """
    words = _WORDS[language]
    yield words["done"].format(duration(seconds), hints)
    if gaps:
        yield words["felt"].format(sum(gap.measured for gap in gaps), sum(gap.longest for gap in gaps))
        if repair.hurts:
            yield words["hurt"]
    elif gaps is not None:
        yield words["spared"]
    yield words["after"]


def unsolved(language: str) -> str:
    """Return the verdict on a lab that is not solved."""
    return _WORDS[language]["unsolved"]


def installed(cluster: str, language: str) -> str:
    """Return the verdict on a cluster that a learner has installed."""
    return _WORDS[language]["installed"].format(cluster)


def unfinished(language: str) -> str:
    """Return what is said after the first answer that is not good, while a learner installs a cluster."""
    return _WORDS[language]["unfinished"]


def solution(repair: Repair, cluster: str, language: str) -> Iterator[str]:
    """Yield the commands that repair the cluster, and what they teach."""
    words = _WORDS[language]
    yield words["solution"]
    for command in repair.solution:
        yield f"    {on_cluster(command, cluster)}"
    yield words["teaches"].format(repair.teaches[language])


def for_cluster(line: str, cluster: str) -> str:
    """Add --name to the commands of a line, unless they find the cluster without it."""
    return line if cluster == ClusterSpec().name else _OF_CLUSTER.sub(rf"\g<0> --name {cluster}", line)


def duration(seconds: float) -> str:
    """Return a time such as 7 min 40 s."""
    minutes, rest = divmod(round(seconds), 60)
    return f"{minutes} min {rest} s" if minutes else f"{rest} s"
