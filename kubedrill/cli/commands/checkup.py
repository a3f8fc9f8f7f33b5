"""The task `checkup`: list what would hurt the users of a cluster's workloads, and prove it by a drill."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from kubedrill.checkup import hazards, patch_file, proof, rules, scope, state, workloads
from kubedrill.checkup.findings import ACCEPT, Finding
from kubedrill.checkup.workloads import Inventory, Workload
from kubedrill.cli.commands.remote import STATUS
from kubedrill.console import Console, several
from kubedrill.errors import CommandFailed, InvalidSpec, KubedrillError, NotFound
from kubedrill.images.store import HELLO
from kubedrill.kube.kubeconfig import PREFIX
from kubedrill.kube.network import to_yaml
from kubedrill.remote import cluster as foreign
from kubedrill.remote import obstacles, rights
from kubedrill.remote.login import Login
from kubedrill.scenario import remote_lab, runner


@dataclass(frozen=True)
class _Commands:
    """Builds the commands that a user may paste. Every word is quoted, since most come from the cluster."""

    where: Sequence[str]
    of_kubectl: Sequence[str]

    def ours(self, task: str, *words: str) -> str:
        return shlex.join(["invoke", task, *self.where, *words])

    def kubectl(self, *words: str) -> str:
        return shlex.join(["kubectl", *self.of_kubectl, *words])


def checkup(
    console: Console,
    *,
    name: str,
    context: str,
    kubeconfig: str,
    namespace: str,
    patch: str,
    prove: str,
    image: str,
    pull_secret: str,
    delete_data: bool = False,
) -> int:
    """Examine workloads, or run a drill on one. Return the exit status: that of the drill, or 1 if anything was found.

    Args:
        patch: a file for all safe changes; '' for none.
        prove: NAMESPACE/NAME of the workload for the drill; '' for none.
        delete_data: let the drill evict pods that have local data.

    Raises:
        InvalidSpec: the flags contradict each other.
        KubedrillError: the file cannot be written, or the drill would lose data.
    """
    if name and (context or kubeconfig):
        raise InvalidSpec("--name is a cluster of kubedrill's own, --context any other", todo=["use one of them"])
    if delete_data and not prove:
        raise InvalidSpec("--delete-emptydir-data needs --prove")
    login = _login(name, context, kubeconfig)
    there = _take(login, prove.partition("/")[0] or namespace)
    everything = rules.findings_of(there)
    findings = [one for one in everything if not one.accepted]
    if prove:
        target = workloads.find(there.serving, prove)
        findings = [one for one in findings if one.subject is target.item]
        proof.victim(target, delete_data=delete_data)
        rights.require(login.kubectl, rights.CHECKUP)
        obstacles.require_none(login.kubectl, rights.CHECKUP)
    elif not everything and not there.serving:
        raise NotFound(
            f"there are no workloads behind a Service{f' in {namespace}' if namespace else ''}",
            evidence=scope.left_out(there)[:-1],
            todo=["see all namespaces: kubectl get services --all-namespaces"],
        )
    if patch and (kept := patch_file.write(Path(patch), patch_file.text(findings, there))):
        console.line(f"{patch} had other content, which is now in {kept}")
    if prove:
        drill = proof.proof(prove, findings, delete_data=delete_data)
        run, _ = runner.run(drill, foreign.attach(login, image or HELLO, pull_secret), console, parts=remote_lab.PARTS)
        return STATUS[run.verdict]
    given = {"--context": context, "--kubeconfig": kubeconfig, "--name": name}
    where = [word for flag, value in given.items() if value for word in (flag, value)]
    commands = _Commands(where, ["--context", login.context, *(["--kubeconfig", kubeconfig] if kubeconfig else [])])
    lines = [line for number, one in enumerate(findings, 1) for line in _described(number, one, there, commands)]
    lines += _summary(findings, there, commands, patch, namespace)
    for line in (*lines, scope.examined(there), *scope.left_out(there, [one for one in everything if one.accepted])):
        # Text from the cluster must not steer the terminal.
        console.line("".join(letter if letter.isprintable() else " " for letter in line))
    return int(not all(one.note for one in findings))


def _login(name: str, context: str, kubeconfig: str) -> Login:
    own = name or "lab"
    try:
        login = Login.of(context if context or kubeconfig else f"{PREFIX}{own}", kubeconfig)
    except NotFound as error:
        if context or kubeconfig:
            raise
        todo = [f"if the cluster exists: {shlex.join(['invoke', 'kubeconfig', '--merge', '--name', own])}"]
        raise NotFound(error.what, evidence=error.evidence, todo=[*todo, *error.todo]) from error
    login.begin()
    return login


def _take(login: Login, namespace: str) -> Inventory:
    try:
        return workloads.take(login.kubectl, namespace)
    except CommandFailed as error:
        if "forbidden" not in error.output:
            raise
        rbac = shlex.join(["invoke", "doctor", "--context", login.context, "--rbac"])
        raise KubedrillError(
            f"you may not read the workloads of {namespace or 'all namespaces'}",
            evidence=error.output.splitlines()[-3:],
            todo=[
                *([] if namespace else ["examine a namespace of yours: --namespace NAME"]),
                f"print the permissions for an administrator: {rbac}",
            ],
        ) from error


def _described(number: int, found: Finding, there: Inventory, commands: _Commands) -> Iterator[str]:
    yield f"{number}. {found.workload}: {found.what} ({found.rule}{', only a note' if found.note else ''})"
    yield f"   {found.hurts}"
    if found.no_patch:
        yield f"   no patch: {found.no_patch}"
    if found.by_hand:
        yield "   the fields, for you to judge and change:"
    yield from (f"       {line}" for line in (found.yaml() or to_yaml(found.by_hand)).splitlines())
    workload = next((one for one in there.serving if one.item is found.subject), None)
    if workload and not found.note:
        steps = zip(("to see it", "and in another terminal"), _proof(found, workload, there, commands), strict=False)
        yield from (f"   {when}: {command}" for when, command in steps)


def _proof(found: Finding, workload: Workload, there: Inventory, commands: _Commands) -> list[str]:
    """Return the commands that show a finding. There are none if they would restart pods that hold data."""
    if found.rule in ("not-ready", "split-store", "shared-volume", "one-zone") or state.holds(workload):
        return []
    if found.rule == "all-at-once" or workload.kind == "DaemonSet":
        restart = ("--namespace", workload.namespace, "rollout", "restart", workload.kind.lower(), workload.name)
        return [commands.ours("measure", "--service", workload.address()), commands.kubectl(*restart)]
    try:
        proof.victim(workload)
    except KubedrillError:  # the drill would refuse
        return []
    if hazards.pinned(workload, there, hazards.HOST):  # the downtime would last until the drill gives up
        return []
    return [commands.ours("checkup", "--prove", str(workload))]


def _summary(
    findings: Sequence[Finding], there: Inventory, commands: _Commands, patch: str, namespace: str
) -> Iterator[str]:
    counted = [one for one in findings if not one.note]
    if not counted:
        yield f"nothing found in {several(len(there.serving), 'workload')} behind a Service"
        return
    patched = sum(bool(one.patch) for one in counted)
    yield f"{several(len(counted), 'finding')}, {patched} with a patch"
    if replaced := dict.fromkeys(one.workload for one in counted for p in one.patches if "template" in p["spec"]):
        yield f"the patches replace the pods of {', '.join(replaced)}: data in their memory, /tmp and emptyDir is lost"
    if doubled := [one.workload for one in counted if one.patch and one.rule == "one-replica"]:
        yield f"the patches set two pods of {', '.join(doubled)}: if you scale these yourself, write them again"
    if patched and patch:
        yield f"the patches are in {patch}: {commands.kubectl('apply', '--filename', patch)}"
    elif patched:
        narrowed = ("--namespace", namespace) if namespace else ()
        yield f"to write the patches to a file: {commands.ours('checkup', *narrowed, '--patch', 'FILE')}"
    elif patch:
        yield f"no change is safe to make for you, so {patch} is empty"
    yield f"to accept a finding, give its object an annotation with the rule's name: {ACCEPT}={counted[-1].rule}"
