"""The command `checkup` on a live cluster."""

import json
import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from kubedrill.apps.checkup import blind_spots, formats, live, placement, proof, rules, scope, state
from kubedrill.apps.checkup.findings import Finding, describe_held_back
from kubedrill.apps.checkup.fixes import patch_file
from kubedrill.apps.checkup.gate import CheckupGate
from kubedrill.cli.commands import checkup_files
from kubedrill.cli.commands.remote import require_one_cluster
from kubedrill.cluster.config.value_types import did_you_mean
from kubedrill.cluster.images.nodes.store import HELLO
from kubedrill.cluster.kube.access.kubeconfig import PREFIX
from kubedrill.cluster.kube.access.login import Login
from kubedrill.cluster.manifests.workloads import Inventory, Workload
from kubedrill.drill.results.disruption import Disruption
from kubedrill.drill.results.outcomes import EXIT_STATUS
from kubedrill.drill.run import Scenario, runner
from kubedrill.drill.run.output.result_screen import cluster_flags
from kubedrill.production.shared import cluster as foreign
from kubedrill.production.shared import obstacles, rights
from kubedrill.production.shared.drills import remote_lab
from kubedrill.system import dry_run
from kubedrill.system.errors import CommandFailed, InvalidSpec, KubedrillError, NotFound
from kubedrill.system.terminal.console import Console


@dataclass(frozen=True)
class _CommandBuilder:
    """Builds command lines that the user can paste into a shell.

    Every argument is quoted, since most arguments are names read from the cluster.
    """

    # The flags that select the cluster, for kubedrill and for kubectl.
    our_flags: Sequence[str]
    kubectl_flags: Sequence[str]

    def kubedrill(self, command: str, *words: str) -> str:
        return shlex.join(["kubedrill", command, *self.our_flags, *words])

    def kubectl(self, *words: str) -> str:
        return shlex.join(["kubectl", *self.kubectl_flags, *words])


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
    """Examine the workloads of a cluster and print the findings, or run a drill on one workload.

    Args:
        name: one of kubedrill's clusters. `context` and `kubeconfig` select any other cluster.
        namespace: the only namespace to examine; '' for all.
        patch: the file to which all safe patches are written; '' for none.
        prove: NAMESPACE/NAME of the workload for the drill; '' for no drill.
        image: the image of the drill's probe pods; '' for hello.
        pull_secret: the name of the Secret with which nodes pull that image.
        delete_data: let the drill evict pods that have local data.
        form: the value of `--format`.

    Returns:
        The exit status: that of the drill's verdict, or else of the gate's.
    """
    require_one_cluster(name, context, kubeconfig)
    _require_valid_flags(prove, form, delete_data=delete_data)

    login = _log_in(name, context, kubeconfig)
    gate = gate or CheckupGate()
    target_namespace, _, _ = prove.partition("/")
    inventory = _read_inventory(login, target_namespace or namespace)
    gate_notes = gate.annotate(inventory)
    all_findings = rules.findings_of(inventory)
    findings = [finding for finding in all_findings if not finding.accepted]
    if prove:
        target = live.find_workload(inventory.serving, prove)
        findings = [finding for finding in findings if finding.subject is target.item]
        _require_possible_drill(login, target, delete_data=delete_data)
    elif not all_findings and not inventory.serving:
        raise _build_no_workloads_error(login, inventory, namespace)

    backup_notes = _write_patches(patch, findings, inventory) if patch else []
    our_flags = cluster_flags(name, context, kubeconfig)
    if prove:
        for line in (*backup_notes, *describe_held_back(findings)):
            console.line(line)
        drill = proof.proof(prove, findings, delete_data=delete_data)
        cluster = foreign.attach(login, image or HELLO, pull_secret)
        return _run_drill(console, drill, cluster, our_flags)

    commands = _CommandBuilder(our_flags, _list_kubectl_flags(login, kubeconfig))
    advice = [*backup_notes, *_list_advice(findings, commands, patch, namespace, gate), *gate_notes]
    proofs = _list_proofs(findings, inventory, commands)
    spots = blind_spots.list_blind_spots(inventory, gate.accepted)
    verdict = gate.judge(findings, spots)
    result = formats.CheckupResult(
        inventory, all_findings, advice, proofs, blind_spots=spots, verdict=verdict
    )
    checkup_files.print_result(console, result, form)
    return EXIT_STATUS[verdict]


def _require_possible_drill(login: Login, workload: Workload, *, delete_data: bool) -> None:
    """Raise if no pod may be evicted, a permission is missing, or the cluster would refuse."""
    proof.choose_node_to_drain(workload, delete_data=delete_data)
    rights.require(login.kubectl, rights.CHECKUP)
    obstacles.require_none(login.kubectl, rights.CHECKUP)


def _run_drill(
    console: Console, drill: Scenario, cluster: foreign.ForeignCluster, our_flags: Sequence[str]
) -> int:
    """Run the drill of `--prove`, and return its exit status."""
    dry_run.stop_before_change()
    run, _ = runner.run(drill, cluster, console, parts=remote_lab.PARTS, cluster_flags=our_flags)
    return EXIT_STATUS[run.verdict]


def _list_kubectl_flags(login: Login, kubeconfig: str) -> list[str]:
    flags = ["--context", login.context]
    if kubeconfig:
        flags += ["--kubeconfig", kubeconfig]
    return flags


def _require_valid_flags(prove: str, form: str, *, delete_data: bool) -> None:
    if delete_data and not prove:
        raise InvalidSpec("--delete-emptydir-data needs --prove")
    if prove and form != "text":
        todo = ["leave out --format and --json; afterwards, run: kubedrill report --json"]
        raise InvalidSpec("--prove is a drill, which has a report of its own", todo=todo)
    formats.choose_formatter(form)  # raises for an unknown format


def _write_patches(file: str, findings: Sequence[Finding], inventory: Inventory) -> list[str]:
    """Write the patches to a file. If its old content was backed up, return a note about that."""
    backup = patch_file.write(Path(file), patch_file.render(findings, inventory))
    return [f"{file} had other content, which is now in {backup}"] if backup else []


def _log_in(name: str, context: str, kubeconfig: str) -> Login:
    """Log in to the given kubeconfig context, or else to the context of a kubedrill cluster."""
    if context or kubeconfig:
        login = Login.of(context, kubeconfig)
    else:
        cluster_name = name or "lab"
        try:
            login = Login.of(f"{PREFIX}{cluster_name}", kubeconfig)
        except NotFound as error:
            merge = shlex.join(["kubedrill", "kubeconfig", "--merge", "--name", cluster_name])
            todo = [f"if the cluster exists: {merge}", *error.todo]
            raise NotFound(error.what, evidence=error.evidence, todo=todo) from error
    login.begin()
    return login


def _read_inventory(login: Login, namespace: str) -> Inventory:
    try:
        return live.read_inventory(login.kubectl, namespace)
    except CommandFailed as error:
        if "forbidden" not in error.output:
            raise
        rbac = shlex.join(["kubedrill", "doctor", "--context", login.context, "--rbac"])
        todo = [] if namespace else ["examine a namespace of yours: --namespace NAME"]
        todo.append(f"print the permissions for an administrator: {rbac}")
        raise KubedrillError(
            f"you may not read the workloads of {namespace or 'all namespaces'}",
            evidence=error.output.splitlines()[-3:],
            todo=todo,
        ) from error


def _list_proofs(
    findings: Sequence[Finding], inventory: Inventory, commands: _CommandBuilder
) -> dict[str, list[str]]:
    """Return, for each workload, lines with the commands that demonstrate its findings."""
    workload_by_object = {id(workload.item): workload for workload in inventory.serving}
    lines_by_workload: dict[str, list[str]] = {}
    for finding in findings:
        workload = workload_by_object.get(id(finding.subject))
        if not workload or finding.is_note:
            continue
        lines = lines_by_workload.setdefault(finding.workload, [])
        proof_commands = _build_proof_commands(finding, workload, inventory, commands)
        labels = ("to see it", "and in another terminal")
        for label, command in zip(labels, proof_commands, strict=False):
            line = f"{label}: {command}"
            if line not in lines:
                lines.append(line)
    return lines_by_workload


def _build_proof_commands(
    finding: Finding, workload: Workload, inventory: Inventory, commands: _CommandBuilder
) -> list[str]:
    """Return the commands that demonstrate a finding: one, or two that run side by side.

    Return none if the finding cannot be demonstrated, or if that would restart pods with data.
    """
    disruption = finding.provable
    if disruption is None or state.find_data_sign(workload):
        return []
    if disruption is Disruption.ROLLOUT or workload.kind == "DaemonSet":
        restart = ("rollout", "restart", workload.kind.lower(), workload.name)
        return [
            commands.kubedrill("measure", "--service", workload.address()),
            commands.kubectl("--namespace", workload.namespace, *restart),
        ]
    # If there is no node to drain, the drill would refuse to run.
    try:
        proof.choose_node_to_drain(workload)
    except KubedrillError:
        return []
    # Pods that are pinned to one node cannot move, so the downtime would last until the drill gives
    # up.
    if placement.explain_pinning(workload, inventory, placement.HOST_LABEL):
        return []
    return [commands.kubedrill("checkup", "--prove", str(workload))]


def _list_advice(
    findings: Sequence[Finding],
    commands: _CommandBuilder,
    patch: str,
    namespace: str,
    gate: CheckupGate,
) -> Iterator[str]:
    """Yield advice on how to write or apply the patches, and on their side effects."""
    problems = [finding for finding in findings if not finding.is_note]
    has_patches = any(finding.patch for finding in problems)
    if has_patches and patch:
        yield f"the patches are in {patch}: {commands.kubectl('apply', '--filename', patch)}"
    elif has_patches:
        flags = ["--namespace", namespace] if namespace else []
        flags += [f"--allow={text}" for text in gate.allowed]
        flags += [f"--accept={text}" for text in gate.accepted]
        command = commands.kubedrill("checkup", *flags, "--patch", "FILE")
        yield f"to write the patches to a file: {command}"
    elif patch and problems:
        yield f"no change is safe to make for you, so {patch} is empty"
    scaled_workloads = [finding.workload for finding in problems if finding.adds_pods]
    if scaled_workloads:
        yield (
            f"the patches set replicas to 2 for {', '.join(scaled_workloads)}: "
            "if you scale first, run checkup again"
        )
    yield from checkup_files.list_warnings(findings)


def _build_no_workloads_error(login: Login, inventory: Inventory, namespace: str) -> NotFound:
    """Return the error for a cluster or a namespace in which there is nothing to examine."""
    problem = "there are no workloads behind a Service"
    if namespace:
        problem += f" in {namespace}"
        namespaces = _list_namespaces(login)
        if namespaces and namespace not in namespaces:
            problem = f"there is no namespace '{namespace}'{did_you_mean(namespace, namespaces)}"
    todo = ["see all namespaces: kubectl get services --all-namespaces"]
    left_out_lines = [f"you may not read {kind}" for kind in inventory.unread]
    left_out_lines += scope.describe_left_out(inventory)
    # The last line lists what checkup can never examine, which is no evidence here.
    return NotFound(problem, evidence=left_out_lines[:-1], todo=todo)


def _list_namespaces(login: Login) -> list[str]:
    """Return the names of all namespaces; none if the user may not list them."""
    try:
        output = login.kubectl("get", "namespaces", "--output=json").stdout
    except CommandFailed:
        return []
    return [item["metadata"]["name"] for item in json.loads(output)["items"]]
