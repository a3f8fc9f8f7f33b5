"""Understand commands of kind, k3d, minikube and kubectl, and mistyped ones. Imports nothing slow.

A habit that only reads or creates is translated. For any other, the error has the exact command.
"""

from __future__ import annotations

import difflib
import re
import shlex
from collections.abc import Callable, Collection, Sequence
from pathlib import Path

from invoke.exceptions import ParseError

from kubedrill.cli import default_cluster
from kubedrill.cli.invoke_flags import refusal
from kubedrill.terminal.program_name import program

_SAME = {
    "status": (
        "list",
        "ls",
        "ps",
        "get clusters",
        "get cluster",
        "get nodes",
        "list clusters",
        "cluster list",
        "cluster ls",
        "cluster get",
        "profile list",
        "node list",
    ),
    "up": ("create cluster", "cluster create"),
    "shell": ("ssh",),
    "kubeconfig": ("get kubeconfig", "kubeconfig get"),
    "kubeconfig --merge": ("export kubeconfig", "kubeconfig merge", "update-context"),
    "load": ("image load", "image import"),
    "resume": ("unpause",),
    "course --list": ("labs", "lab list", "labs list", "course list", "course ls", "course labs"),
    "course --hint": ("hint", "course hint"),
    "course --check": ("course check",),
    "scenario --list": ("scenario list",),
}
_INSTEAD = {
    "down": (
        "delete cluster",
        "delete clusters",
        "cluster delete",
        "delete",
        "destroy",
        "rm",
        "remove",
    ),
    "up --help": ("create",),
    "start": ("cluster start",),
    "stop": ("cluster stop", "halt"),
    "logs": ("export logs",),
    "add-node": ("node add", "node create"),
    "remove-node": ("node delete", "delete node"),
    "scenario": ("drill", "run"),
    "scenario --list": ("drills", "scenarios"),
    "checkpoint": ("snapshot",),
    "--print-completion-script": ("completion",),
}
_BEGIN_LAB = "to begin a lab, which undoes the open one: invoke course --break"
# Words that learners type for the flags of `course`, each with the advice. No lab or lesson has
# such a name.
COURSE_WORDS = {
    **dict.fromkeys(("start", "begin", "break", "next"), _BEGIN_LAB),
    **dict.fromkeys(("list", "ls", "lab", "labs"), "to see all labs: invoke course --list"),
    **dict.fromkeys(("undo", "reset"), "to undo the open lab: invoke course --undo"),
    "check": "to check the open lab: invoke course --check",
    "exam": "to begin an exam, or to see the open one: invoke course --exam",
    "hint": "for a hint: invoke course --hint",
    "solution": "to see the solution, after which the lab does not count: invoke course --solution",
}
# Flags of other tools, each with ours.
_FLAGS = {
    "--agents": "--workers",
    "--cluster": "--name",
    "--driver": "--provider",
    "--ha": "--control-planes",
    "--k8s-version": "--kubernetes",
    "--kubernetes-version": "--kubernetes",
    "--nodes": "--workers",
    "--output": "--json",
    "--profile": "--name",
    "--retain": "--keep",
    "--servers": "--control-planes",
    "-o": "--json",
    "-p": "--name",
}
# The name of a node, with or without that of its cluster.
_NODE = re.compile(r"(.+-)?((control-plane|worker|etcd)-\d+|load-balancer)")


def translated(words: Sequence[str], parses: Callable[[list[str]], bool] = bool) -> list[str]:
    """Return a command line with its first words in kubedrill's form.

    Args:
        parses: returns whether kubedrill accepts a line. No other line is advised.

    Raises:
        ParseError: the words are another tool's for a command that changes or removes something.
    """
    if len(words) > 2 and words[0] == "load" and words[1] in ("docker-image", "image-archive"):
        return ["load", *words[2:]]
    if (
        words[:1] == ["ssh"]
        and all(word.startswith("-") for word in words[1:2])
        and not {"-n", "--node"} & {*words}
    ):
        return ["shell", "control-plane-1", *words[1:]]
    if words[0:1] == ["create"] and (
        image := re.search(r"--image[ =]kindest/node:v(\d+\.\d+)", " ".join(words))
    ):
        raise refusal(
            "kubedrill builds its own node images",
            f"instead of --image, write: --kubernetes {image[1]}",
        )
    if words[:1] == ["lab"] and words[1:2] != ["list"]:
        rest = list(words[1:])
        return translated(["course", *rest] if rest else ["labs"], parses)
    if words[:1] in (["exam"], ["solution"], ["check"]):
        todo = advice_for_course(words[0], words[1:])
        if words[0] == "check":
            todo.append("to check manifests or a cluster for causes of downtime: invoke checkup")
        raise refusal(f"there is no command '{words[0]}'", *todo)
    for size in (2, 1):
        first, rest = " ".join(words[:size]), list(words[size:])
        for ours, theirs in _SAME.items():
            if first in theirs:
                # `cluster create test` names a cluster, although `test` is a command, too.
                named = ours in ("up", "status") and rest and not rest[0].startswith("-")
                return [*ours.split(), *(["--name"] if named else []), *rest]
        for ours, theirs in _INSTEAD.items():
            if first in theirs:
                raise refusal(f"there is no command '{first}'", _instead(ours, rest, parses))
    if len(words) > 1 and words[0] == "course" and words[1] in COURSE_WORDS:
        raise refusal(
            f"course takes a flag for '{words[1]}'", *advice_for_course(words[1], words[2:])
        )
    return list(words)


def advice_for_course(word: str, rest: Sequence[str]) -> list[str]:
    """Return the command with the flag that a learner means by a word; nothing for any other word.

    Args:
        rest: what follows the word. The command keeps it, since it may name the lab or the cluster.
    """
    if word not in COURSE_WORDS:
        return []
    others = list(rest)
    if word == "exam" and others[:1] in (["start"], ["begin"]):
        others = others[1:]
    if word == "exam" and {"check", "--check"} & {*others}:
        others = [other for other in others if other not in ("check", "--check")]
        return [
            f"to hand in the exam: {shlex.join(['invoke', 'course', '--exam', '--check', *others])}"
        ]
    return [f"{COURSE_WORDS[word]} {shlex.join(others)}".strip()]


def _instead(command: str, rest: Sequence[str], parses: Callable[[list[str]], bool]) -> str:
    """Return the advice to run a command of ours.

    If the other words do not clearly fit it, point to its help.
    """
    words = [
        _FLAGS.get(part, part)
        for word in rest
        for part in (word.split("=", 1) if word[:1] == "-" else [word])
    ]
    if command.endswith("--help"):
        return f"for a cluster, see: {program()} {command}"
    if command == "--print-completion-script":
        shell = rest[0] if rest and rest[0] in ("fish", "zsh") else "bash"
        return f"run: {program()} {command} {shell}"
    if command in ("start", "stop") and "--all" in words:
        return f"{command} takes one cluster at a time; to list them: {program()} status"
    if command in ("down", "start", "stop"):
        words = ["--name", *words] if words and words[0][:1] != "-" else words
        if not (words in ([], ["--all"]) or (len(words) == 2 and words[0] in ("--name", "-n"))):
            return f"for a cluster, see: {program()} {command} --help"
    line = [*command.split(), *words]
    if not parses(line):
        return f"see: {program()} {line[0]} --help"
    return f"run: {program()} {shlex.join(line)}"


def unknown_command(word: str, commands: Collection[str], after: str = "") -> ParseError:
    """Return the error for a word that is no command.

    `after` is the command before it, which took no such word.
    """
    close = difflib.get_close_matches(word, commands, n=1, cutoff=0.6)
    meant = [f"did you mean: invoke {guess}" for guess in close]
    if after == "down" and word and not is_mistyped(word, commands):
        meant = [f"to delete that cluster: invoke down --name {shlex.quote(word)}"]
    if after in ("checkup", "rehearse") and word and Path(word).exists():
        meant = [f"for files: invoke {after} --filename {shlex.quote(word)}"]
    if after:
        return refusal(
            f"{after} does not expect '{word}'", *meant, f"see its arguments: invoke {after} --help"
        )
    if word == "kubectl":
        meant = ["run kubectl itself, or in a node: invoke exec control-plane-1 kubectl get nodes"]
    return refusal(f"there is no command '{word}'", *meant, f"see all commands: {program()} help")


def is_mistyped(word: str, commands: Collection[str]) -> bool:
    """Return whether a word is so near a command that it is probably not meant as the
    name of a cluster.
    """
    return any(command != word and sorted(command) == sorted(word) for command in commands) or bool(
        len(word) > 5
        and word.isalpha()
        and difflib.get_close_matches(word, commands, n=1, cutoff=0.9)
    )


def require_node_not_cluster(command: str, word: str, flag: str) -> None:
    """Raise if the word that a command takes for its node seems to name a cluster.

    Args:
        flag: the flag before the word, or '' if the word stands alone.
    """
    if _NODE.fullmatch(word):
        return
    todo = f"to name the cluster, write: --name {shlex.quote(word)}"
    if flag == "-n":
        raise refusal(f"in {command}, -n names the node, and '{word}' is no node", todo)
    if word in default_cluster.existing():
        raise refusal(f"{command} takes a node, but '{word}' is a cluster", todo)


def unknown_flag(flag: str, command: str, flags: Collection[str]) -> ParseError:
    """Return the error for a flag that a command lacks, with the nearest one that it has."""
    long = [flag for flag in flags if flag.startswith("--")]
    close = (
        [_FLAGS[flag]]
        if _FLAGS.get(flag) in long
        else difflib.get_close_matches(flag, long, n=1, cutoff=0.7)
    )
    meant = [f"did you mean: {guess}" for guess in close]
    if flag == "--nodes" and close == ["--workers"]:
        meant = ["count them by role: --control-planes 1 --workers 2"]
    if command == "start" and flag in _FLAGS and not close:
        meant = ["to create a cluster: invoke up"]
    if command == "exec" and flag in ("-i", "-t"):
        meant = ["it needs none for input or a terminal. For a shell: invoke shell NODE"]
    if flag == "--dry-run":
        return refusal("--dry-run takes no value", "write it alone: --dry-run")
    if close == ["--json"] and flag in _FLAGS:
        return refusal(f"{command} prints only text and JSON", "did you mean: --json")
    return refusal(
        f"{command} has no flag {flag}", *meant, f"see its flags: invoke {command} --help"
    )
