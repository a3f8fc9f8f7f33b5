"""The tasks with their flags and help. The modules in `commands/` do the work."""

from kubedrill.cli.tasks.clusters import down, exec_, kubeconfig, logs, shell, status, up
from kubedrill.cli.tasks.drills import heal, matrix, measure, rehearse, report, scenario
from kubedrill.cli.tasks.host import bench, build, doctor, prune, setup, test
from kubedrill.cli.tasks.inspect import checkup, components, course, dashboard
from kubedrill.cli.tasks.operations import (
    add_node,
    addons,
    checkpoint,
    load,
    pause,
    registry,
    remove_node,
    restore,
    resume,
    start,
    stop,
    upgrade,
)

__all__ = [
    "add_node",
    "addons",
    "bench",
    "build",
    "checkpoint",
    "checkup",
    "components",
    "course",
    "dashboard",
    "doctor",
    "down",
    "exec_",
    "heal",
    "kubeconfig",
    "load",
    "logs",
    "matrix",
    "measure",
    "pause",
    "prune",
    "registry",
    "rehearse",
    "remove_node",
    "report",
    "restore",
    "resume",
    "scenario",
    "setup",
    "shell",
    "start",
    "status",
    "stop",
    "test",
    "up",
    "upgrade",
]
