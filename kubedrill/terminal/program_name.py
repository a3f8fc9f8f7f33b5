"""Adapt the commands that kubedrill suggests ("hints"), so that the user can paste them.

Write `invoke COMMAND` in every message, and pass the text through `adapt_hints` where it is shown.
"""

from __future__ import annotations

import os
import re

from kubedrill.system import paths

NAME = "kubedrill"
# This variable tells child processes, such as pytest, that the user called `kubedrill`.
VARIABLE = "KUBEDRILL_CALLED"
# Name of the cluster if a command has no --name, and the environment variable that overrides it.
DEFAULT_CLUSTER = "lab"
CLUSTER_VARIABLE = "KUBEDRILL_NAME"
# The commands that act on one cluster, and all other commands. These lists duplicate the
# declarations in `cli`, which this package may not import. Importing `cli` fails if they differ.
ON_ONE_CLUSTER = (
    "add-node",
    "addons",
    "checkpoint",
    "components",
    "course --break",
    "course --check",
    "course --exam",
    "course --hint",
    "course --solution",
    "course --undo",
    "dashboard",
    "down",
    "exec",
    "kubeconfig",
    "load",
    "logs",
    "pause",
    "registry",
    "remove-node",
    "restore",
    "resume",
    "shell",
    "start",
    "stop",
    "upgrade",
)
OTHER_TASKS = (
    "bench",
    "build",
    "checkup",
    "doctor",
    "heal",
    "matrix",
    "measure",
    "prune",
    "rehearse",
    "report",
    "scenario",
    "setup",
    "status",
    "test",
    "up",
)
TASKS = tuple(sorted({form.split()[0] for form in ON_ONE_CLUSTER + OTHER_TASKS}))
# Pattern for the end of a word that may contain hyphens.
_END_OF_WORD = r"(?![-\w])"
# Matches 'invoke ' only before the name of a command, so that a message from Kubernetes such as
# "failed to invoke webhook" stays unchanged.
_INVOKE_BEFORE_TASK = re.compile(rf"\binvoke (?=(?:{'|'.join(TASKS)}){_END_OF_WORD})")
# Matches 'invoke TASK' if the command acts on one cluster, but does not say on which.
_COMMAND_WITHOUT_NAME = re.compile(
    r"(?<!`)"  # a command in backticks is only being mentioned
    rf"\bkubedrill (?=(?:{'|'.join(ON_ONE_CLUSTER)}){_END_OF_WORD})"
    rf"[-\w]+{_END_OF_WORD}"  # the command's first word
    r"(?!(?:(?!kubedrill ).)*--(?:name|all|help)\b)"  # none of these flags before the next command
)
# A redundant --name is removed from hints, except from commands that delete data: the user may
# paste those into a terminal with a different default cluster.
_DELETING_TASKS = {"checkpoint", "down", "remove-node", "restore"}
_TASKS_WITH_NAME_FLAG = {form.split()[0] for form in ON_ONE_CLUSTER} | {"checkup", "measure", "up"}
_MAY_OMIT_NAME_PATTERN = "|".join(sorted(_TASKS_WITH_NAME_FLAG - _DELETING_TASKS))

# The cluster that hints name; '' if they need no --name.
_cluster = ""


def record_program_call() -> None:
    """Record that the user ran `kubedrill`, so hints say so here and in child processes."""
    os.environ[VARIABLE] = "yes"


def program() -> str:
    """Return the program name for hints: 'kubedrill' or 'invoke'."""
    return NAME if os.environ.get(VARIABLE) or paths.is_installed() else "invoke"


def set_hinted_cluster(cluster: str) -> None:
    """Set the cluster that later hints name with --name. '' or the default cluster adds no flag."""
    global _cluster
    cluster_of_variable = os.environ.get(CLUSTER_VARIABLE, "")
    # If the variable names another cluster, a command without --name would act on that one.
    is_default = cluster == DEFAULT_CLUSTER and cluster_of_variable in ("", cluster)
    is_valid_name = re.fullmatch(r"[a-z0-9][a-z0-9-]*", cluster)
    _cluster = cluster if is_valid_name and not is_default else ""


def adapt_hints(text: str, *, keep_names: bool = False) -> str:
    """Return the text with its commands as the user must type them.

    A command names its cluster unless that is the default, and says `kubedrill` if the user calls
    that program.

    Args:
        keep_names: leave --name in commands for the default cluster, as output for programs does.
    """
    if _cluster:
        text = _COMMAND_WITHOUT_NAME.sub(rf"\g<0> --name {_cluster}", text)
    if not keep_names and "--name" in text:
        text = _without_default_name(text)
    if program() == NAME:
        text = _INVOKE_BEFORE_TASK.sub(f"{NAME} ", text)
    return text


def _without_default_name(text: str) -> str:
    """Remove `--name DEFAULT` from commands that would use the default cluster anyway."""
    default = re.escape(os.environ.get(CLUSTER_VARIABLE) or DEFAULT_CLUSTER)
    # Keep --name in a command with --config, since that file may name another cluster. The
    # arguments of a command end at the next 'invoke ', '; ' or ': '.
    arguments = r"(?:(?!kubedrill |--config|[;:] ).)*?"
    before_flag = rf"\bkubedrill (?:{_MAY_OMIT_NAME_PATTERN}){_END_OF_WORD}{arguments}"
    command = rf"({before_flag}) --name {default}{_END_OF_WORD}(?!.*--config)"
    return re.sub(command, r"\1", text)
