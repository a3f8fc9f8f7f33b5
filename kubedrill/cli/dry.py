"""What each command would change, for `--dry`. Imports nothing slow."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from typing import Any

from kubedrill.program_name import CLUSTER_VARIABLE, DEFAULT_CLUSTER

_Flags = Mapping[str, Any]


def effect(command: str, flags: _Flags) -> str:
    """Return what a command would do with these flags, as the end of 'this would ...'; '' if it only reads.

    A command without an entry counts as one that changes something.
    """
    told = EFFECTS.get(command, f"run {command}")
    return (told if isinstance(told, str) else told(flags)).format_map({**flags, "cluster": _cluster(flags)})


def _cluster(flags: _Flags) -> str:
    if flags.get("filename") and "patch" in flags:
        return ", ".join(flags["filename"])
    if flags.get("context") and not flags.get("provider"):
        return f"the cluster of the context '{flags['context']}'"
    if flags.get("kubeconfig"):
        return f"the current cluster of {flags['kubeconfig']}"
    if flags.get("config") and not flags.get("name"):
        return f"the cluster of {flags['config']}"
    name = flags.get("name")
    return f"cluster '{os.environ.get(CLUSTER_VARIABLE) or DEFAULT_CLUSTER if name is None else name}'"


def _first(otherwise: str, **effects: str) -> Callable[[_Flags], str]:
    """Choose the effect of the first of these flags that is given."""
    return lambda flags: next((effects[flag] for flag in effects if flags[flag]), otherwise)


_REMOVED = "nodes, disks with all volumes, checkpoints, network and kubeconfig entry"
_DRILLED = "run drills that break {cluster}"
EFFECTS: Mapping[str, str | Callable[[_Flags], str]] = {
    "add-node": "add a node to {cluster}",
    "addons": _first("install the add-on manager in {cluster}", remove="remove the add-on manager of {cluster}"),
    "bench": "create, measure and remove clusters, or compare earlier measurements",
    "build": _first(
        "download and build images",
        load="check the saved build {load}, and add its node image and image store to Docker",
        save="download and build images, and save them to {save}",
        list="",
    ),
    "checkpoint": _first(
        "stop {cluster}, save it as a checkpoint, and start it again",
        remove="remove the checkpoint '{remove}' of {cluster}",
        list="",
    ),
    "checkup": _first(
        "",
        prove="cordon a node of {cluster}, and evict the pods of {prove} there",
        patch="examine {cluster}, and write {patch}",
    ),
    "components": "",
    "course": _first(
        "",
        break_="undo the last lab of {cluster} and break it for another, and create it first if it is missing",
        hint="spend a hint of the lab in {cluster}",
        check="check {cluster} with test pods, and record the result",
        exam="break {cluster} for an exam unless one is running, and create it first if it is missing",
        solution="show the solution of a lab, which then does not count as solved",
        undo="undo the lab in {cluster}",
    ),
    "dashboard": "serve a page about {cluster} on 127.0.0.1",
    "doctor": _first("check this machine, which may start a container", context="", kubeconfig="", rbac=""),
    "down": _first(f"remove {{cluster}} with its {_REMOVED}", all=f"remove all clusters with their {_REMOVED}"),
    "exec": "run in node {node} of {cluster}: {command}",
    "heal": _first("undo the faults that are left in any cluster", name="undo the faults that are left in {cluster}"),
    "kubeconfig": _first("", merge="add {cluster} to your kubeconfig, as the current context"),
    "load": "load the image {image} into {cluster}",
    "logs": "write the logs of {cluster} to a directory",
    "matrix": _first("", run="create clusters, run drills on them, and remove them"),
    "measure": "start probe pods in {cluster}, measure, and write a report",
    "pause": "pause {cluster}",
    # `--dry` sets this command's own flag --dry-run.
    "prune": _first("remove unused builds", dry_run=""),
    "registry": "run a registry in {cluster}",
    "rehearse": _first(
        "create a cluster, break the application in it, and remove the cluster",
        name="apply the application to {cluster}, drain and kill its workers, and remove the application",
    ),
    "remove-node": "drain node {node} of {cluster}, and remove it with its disk",
    "report": "write or open the pages of earlier runs",
    "restore": "restore {cluster} to the checkpoint '{checkpoint}', and lose all later changes",
    "resume": "resume {cluster}",
    "scenario": _first(
        "run drills that break a running cluster that fits, or a new one",
        list="",
        from_checkpoint="restore {cluster} to the checkpoint '{from_checkpoint}', and run drills that break it",
        name=_DRILLED,
        context=_DRILLED,
        kubeconfig=_DRILLED,
    ),
    "setup": "install missing packages, raise kernel limits, and start Docker",
    "shell": "open a shell in node {node} of {cluster}",
    "start": "start {cluster}",
    "status": "",
    "stop": "stop {cluster}",
    "test": "run the tests, and install and build what they need",
    "up": "create or repair {cluster}, and make it the current context of your kubeconfig",
    "upgrade": "upgrade {cluster} to Kubernetes {to}, draining each node",
}
