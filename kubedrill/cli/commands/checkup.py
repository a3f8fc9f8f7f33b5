"""The task `checkup`: list what would hurt the users of a cluster's workloads,
and prove it by a drill.
"""

from __future__ import annotations

import contextlib
import json
import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from kubedrill.application.workloads import Inventory, Workload
from kubedrill.checkup import formats, live, placement, proof, rules, scope, state
from kubedrill.checkup.findings import Disruption, Finding, describe_held_back
from kubedrill.checkup.fixes import patch_file
from kubedrill.checkup.gate import CheckupGate
from kubedrill.cli.commands import checkup_files
from kubedrill.cli.commands.remote import STATUS
from kubedrill.config.spec import nearest
from kubedrill.errors import CommandFailed, InvalidSpec, KubedrillError, NotFound
from kubedrill.images.nodes.store import HELLO
from kubedrill.kube.access.kubeconfig import PREFIX
from kubedrill.remote import cluster as foreign
from kubedrill.remote import obstacles, rights
from kubedrill.remote.login import Login
from kubedrill.scenario import runner
from kubedrill.scenario.other_clusters import remote_lab
from kubedrill.scenario.output.result_screen import cluster_flags
from kubedrill.system import dry_run
from kubedrill.terminal.console import Console


@dataclass(frozen=True)
class _Commands:
    """Builds the commands that a user may paste.

    Every word is quoted, since most come from the cluster.
    """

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
    form: str = "text",
    gate: CheckupGate | None = None,
) -> int:
    """Examine workloads, or run a drill on one.

    Return the exit status: that of the drill, or 1 if anything was found.

    Args:
        patch: a file for all safe changes; '' for none.
        prove: NAMESPACE/NAME of the workload for the drill; '' for none.
        delete_data: let the drill evict pods that have local data.
    """
    if name and (context or kubeconfig):
        raise InvalidSpec(
            "--name is a cluster of kubedrill's own, --context any other", todo=["use one of them"]
        )
    if delete_data and not prove:
        raise InvalidSpec("--delete-emptydir-data needs --prove")
    if prove and form != "text":
        raise InvalidSpec(
            "--prove is a drill, which has a report of its own", todo=["leave out --format"]
        )
    formats.writer(form)
    login, gate = _login(name, context, kubeconfig), gate or CheckupGate()
    there = _take(login, prove.partition("/")[0] or namespace)
    unknown = gate.annotate(there)
    everything = rules.findings_of(there)
    findings = [finding for finding in everything if not finding.accepted]
    if prove:
        target = live.find_workload(there.serving, prove)
        findings = [finding for finding in findings if finding.subject is target.item]
        proof.victim(target, delete_data=delete_data)
        rights.require(login.kubectl, rights.CHECKUP)
        obstacles.require_none(login.kubectl, rights.CHECKUP)
    elif not everything and not there.serving:
        raise _no_workloads(login, there, namespace)
    kept = patch_file.write(Path(patch), patch_file.text(findings, there)) if patch else None
    moved = [f"{patch} had other content, which is now in {kept}"] if kept else []
    where = cluster_flags(name, context, kubeconfig)
    if prove:
        for line in (*moved, *describe_held_back(findings)):
            console.line(line)
        drill = proof.proof(prove, findings, delete_data=delete_data)
        cluster = foreign.attach(login, image or HELLO, pull_secret)
        dry_run.stop_before_change()
        run, _ = runner.run(drill, cluster, console, parts=remote_lab.PARTS, cluster_flags=where)
        return STATUS[run.verdict]
    commands = _Commands(
        where, ["--context", login.context, *(["--kubeconfig", kubeconfig] if kubeconfig else [])]
    )
    advice = [*moved, *_advice(findings, commands, patch, namespace, gate), *unknown]
    checkup_files.show(
        console,
        formats.Checked(there, everything, advice, _proofs(findings, there, commands)),
        form,
    )
    return gate.status(findings)


def _login(name: str, context: str, kubeconfig: str) -> Login:
    own = name or "lab"
    try:
        login = Login.of(context if context or kubeconfig else f"{PREFIX}{own}", kubeconfig)
    except NotFound as error:
        if context or kubeconfig:
            raise
        todo = [
            f"if the cluster exists: {shlex.join(['invoke', 'kubeconfig', '--merge', '--name', own])}"  # noqa: E501
        ]
        raise NotFound(error.what, evidence=error.evidence, todo=[*todo, *error.todo]) from error
    login.begin()
    return login


def _take(login: Login, namespace: str) -> Inventory:
    try:
        return live.read_inventory(login.kubectl, namespace)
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


def _proofs(
    findings: Sequence[Finding], there: Inventory, commands: _Commands
) -> dict[str, list[str]]:
    """Return for each workload the lines with commands that show its findings."""
    serving = {id(workload.item): workload for workload in there.serving}
    found: dict[str, dict[str, None]] = {}
    for finding in findings:
        if (workload := serving.get(id(finding.subject))) and not finding.note:
            steps = zip(
                ("to see it", "and in another terminal"),
                _proof(finding, workload, there, commands),
                strict=False,
            )
            found.setdefault(finding.workload, {}).update(
                {f"{when}: {command}": None for when, command in steps}
            )
    return {name: list(lines) for name, lines in found.items()}


def _proof(found: Finding, workload: Workload, there: Inventory, commands: _Commands) -> list[str]:
    """Return the commands that show a finding.

    There are none if they would restart pods that hold data.
    """
    if found.provable is None or state.holds(workload):
        return []
    if found.provable is Disruption.ROLLOUT or workload.kind == "DaemonSet":
        restart = (
            "--namespace",
            workload.namespace,
            "rollout",
            "restart",
            workload.kind.lower(),
            workload.name,
        )
        return [
            commands.ours("measure", "--service", workload.address()),
            commands.kubectl(*restart),
        ]
    try:
        proof.victim(workload)
    except KubedrillError:  # the drill would refuse
        return []
    # The downtime would last until the drill gives up.
    if placement.why_pinned(workload, there, placement.HOST):
        return []
    return [commands.ours("checkup", "--prove", str(workload))]


def _advice(
    findings: Sequence[Finding], commands: _Commands, patch: str, namespace: str, gate: CheckupGate
) -> Iterator[str]:
    counted = [finding for finding in findings if not finding.note]
    patched = any(finding.patch for finding in counted)
    if patched and patch:
        yield f"the patches are in {patch}: {commands.kubectl('apply', '--filename', patch)}"
    elif patched:
        narrowed = ["--namespace", namespace] if namespace else []
        narrowed += [f"--allow={text}" for text in gate.allowed]
        narrowed += [f"--accept={text}" for text in gate.accepted]
        yield (
            "to write the patches to a file: "
            f"{commands.ours('checkup', *narrowed, '--patch', 'FILE')}"
        )
    elif patch and counted:
        yield f"no change is safe to make for you, so {patch} is empty"
    if doubled := [finding.workload for finding in counted if finding.adds_pods]:
        yield (
            f"the patches set replicas to 2 for {', '.join(doubled)}: "
            "if you scale first, run checkup again"
        )
    yield from checkup_files.warnings(findings)


def _no_workloads(login: Login, there: Inventory, namespace: str) -> NotFound:
    what = f"there are no workloads behind a Service{f' in {namespace}' if namespace else ''}"
    with contextlib.suppress(CommandFailed):  # the user may not list namespaces
        listed = (
            json.loads(login.kubectl("get", "namespaces", "--output=json").stdout)["items"]
            if namespace
            else []
        )
        if (known := [item["metadata"]["name"] for item in listed]) and namespace not in known:
            what = f"there is no namespace '{namespace}'{nearest(namespace, known)}"
    see = "see all namespaces: kubectl get services --all-namespaces"
    return NotFound(what, evidence=scope.left_out(there)[:-1], todo=[see])
