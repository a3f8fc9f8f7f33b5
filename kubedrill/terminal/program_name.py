"""Write the commands in hints as the user must type them.

Texts in the code say `invoke`, and often name no cluster. Everything that shows them to a person
(console, pytest, pages, reports) passes them through `hinted`, which puts in the right program and
the cluster's name.
"""

from __future__ import annotations

import os
import re

from kubedrill.system import paths

NAME = "kubedrill"
# This variable tells child processes, such as pytest, that the user called `kubedrill`.
VARIABLE = "KUBEDRILL_CALLED"
# The cluster of a command without --name, and the variable that names another one.
DEFAULT_CLUSTER = "lab"
CLUSTER_VARIABLE = "KUBEDRILL_NAME"
# These two lists repeat the commands of `cli`, which this package may not import. Importing `cli`
# fails if they differ from its declarations.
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
# Only the names of tasks match. A cluster's own messages, such as "failed to invoke webhook", stay
# unchanged.
_TASK = re.compile(rf"\binvoke (?=(?:{'|'.join(TASKS)})(?![-\w]))")
# A command that works on one cluster, and names none yet. In backticks it is only mentioned.
_FOR_A_CLUSTER = re.compile(
    rf"(?<!`)\binvoke (?=(?:{'|'.join(ON_ONE_CLUSTER)})(?![-\w]))[-\w]+"
    r"(?![-\w])(?!(?:(?!invoke ).)*--(?:name|all|help)\b)"
)
# Commands that take the default cluster. Those that delete data keep their --name, since a user may
# paste them into a terminal that lacks the variable.
_DELETING = {"checkpoint", "down", "remove-node", "restore"}
_TAKING_A_NAME = {form.split()[0] for form in ON_ONE_CLUSTER} | {"checkup", "measure", "up"}
_WITH_DEFAULT = "|".join(sorted(_TAKING_A_NAME - _DELETING))

# The cluster that hints name; '' if they need no --name.
_cluster = ""


def called() -> None:
    """Make hints name the program `kubedrill`, in this process and in those that it starts."""
    os.environ[VARIABLE] = "yes"


def program() -> str:
    """Return the program that the user calls."""
    return NAME if os.environ.get(VARIABLE) or paths.is_installed() else "invoke"


def about(cluster: str) -> None:
    """Make hints name this cluster from now on, unless it is the default. '' for no cluster."""
    global _cluster
    cluster_of_variable = os.environ.get(CLUSTER_VARIABLE, "")
    is_default = cluster == DEFAULT_CLUSTER and cluster_of_variable in ("", cluster)
    is_valid_name = re.fullmatch(r"[a-z0-9][a-z0-9-]*", cluster)
    _cluster = cluster if is_valid_name and not is_default else ""


def hinted(text: str, *, keep_names: bool = False) -> str:
    """Return the text with its commands as the user must type them.

    A command names its cluster unless that is the default, and says `kubedrill` if the user calls
    that program.

    Args:
        keep_names: leave --name in commands for the default cluster, as output for programs does.
    """
    if _cluster:
        text = _FOR_A_CLUSTER.sub(rf"\g<0> --name {_cluster}", text)
    if not keep_names and "--name" in text:
        text = _without_default_name(text)
    return _TASK.sub(f"{NAME} ", text) if program() == NAME else text


def _without_default_name(text: str) -> str:
    default = re.escape(os.environ.get(CLUSTER_VARIABLE) or DEFAULT_CLUSTER)
    # A configuration file may name another cluster.
    arguments = r"(?:(?!invoke |--config|[;:] ).)*?"
    command = (
        rf"(\binvoke (?:{_WITH_DEFAULT})(?![-\w]){arguments}) --name "
        rf"{default}(?![-\w])(?!.*--config)"
    )
    return re.sub(command, r"\1", text)
