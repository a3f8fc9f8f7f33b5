"""The task `checkup --filename`: examine manifests without a cluster.

It imports only what that needs.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from kubedrill.application import objects
from kubedrill.application.api_server import defaults
from kubedrill.application.objects import Installation, Located
from kubedrill.application.releases import versions
from kubedrill.application.releases.versions import Sources, Versions
from kubedrill.application.sources import rendering
from kubedrill.application.workloads import Inventory
from kubedrill.checkup import chart_values, formats, rules, scope
from kubedrill.checkup.chart_values import ValueFixes
from kubedrill.checkup.findings import ACCEPT, Finding
from kubedrill.checkup.fixes import component
from kubedrill.checkup.formats import Checked
from kubedrill.checkup.gate import NEVER, CheckupGate
from kubedrill.errors import InvalidSpec
from kubedrill.terminal.console import Console, raw

# The first Kubernetes in which a preStop hook can sleep without a program.
_SLEEPS = 30


def checkup(console: Console, sources: Sources, *, patch: str, form: str, gate: CheckupGate) -> int:
    """Examine the objects in files, and return the exit status.

    Args:
        patch: a directory for the kustomize component; '' for none.
    """
    formats.writer(form)
    if Path(patch).suffix in (".yaml", ".yml", ".json"):
        raise InvalidSpec(
            "with --filename, --patch names a new directory for a kustomize component; "
            "nothing was changed",
            todo=["for example: --patch fixes"],
        )
    read = versions.read(sources)
    namespace = read.namespace
    inventory = _list_inventory(read.upgraded or read.new, namespace)
    if read.old:
        inventory = replace(inventory, previous=_list_inventory(read.old, namespace))
    unknown = gate.annotate(inventory)
    everything = rules.findings_of(inventory)
    findings = [finding for finding in everything if not finding.accepted]
    if patch and (texts := component.files(findings, inventory)):
        component.write(Path(patch), texts)
    shown = [finding for finding in findings if not (finding.known and gate.only_new)]
    fixes = _find_values(read, gate, findings)
    advice = [
        *scope.describe_comparison(
            inventory, sources.old, read.chart.release if read.chart else ""
        ),
        *fixes.describe(),
        *_advice(findings if patch else shown, patch),
        *unknown,
        *read.notes,
    ]
    if not gate.only_new and any(finding.known for finding in findings):
        advice.append("to fail only on findings that the old version does not have: --only-new")
    status = gate.status(findings)
    if status == 0 and read.old and not scope.count_common(inventory):
        raise InvalidSpec(
            "nothing could be compared: the two versions have no object in common",
            todo=[
                "check --from, --namespace and --release-name",
                "for a first release, leave out --from",
            ],
        )
    show(
        console,
        Checked(inventory, everything, advice, only_new=gate.only_new, values=fixes.settings),
        form,
    )
    has_examined = inventory.serving or (inventory.previous and inventory.workloads)
    if status == 0 and not has_examined and gate.fail_on != NEVER:
        where = f" in the namespace {namespace}" if namespace else ""
        raise InvalidSpec(
            f"nothing could be examined: these files have no workload behind a Service{where}",
            todo=[
                "see what was left out",
                "name all files of the application, and its chart with --chart",
            ],
        )
    return status


def _list_inventory(version: Installation, namespace: str) -> Inventory:
    return defaults.inventory(version.objects, namespace, version.omissions, version.later_hooks)


def _find_values(read: Versions, gate: CheckupGate, findings: Sequence[Finding]) -> ValueFixes:
    """Each try takes a run of Helm, so a release gets values only for what is new."""
    chart = read.chart
    wanted = [
        finding for finding in findings if chart_values.can_fix(finding) and not finding.known
    ]
    if chart and chart.kubernetes and int(chart.kubernetes.split(".")[1]) < _SLEEPS:
        wanted = [finding for finding in wanted if finding.rule != "abrupt-end"]
    if chart is None or not wanted:
        return ValueFixes()
    beside = [item for item in read.new.objects if not item.is_of_chart]

    def render(settings: Sequence[str]) -> Inventory:
        found = objects.read(
            [], read.namespace, [replace(chart, settings=[*chart.settings, *settings])]
        )
        # No such finding depends on a CRD, and they are most of the text.
        items = [item for item in found.objects if item["kind"] != "CustomResourceDefinition"]
        inventory = defaults.inventory([*items, *beside], read.namespace, (), found.later_hooks)
        gate.annotate(inventory)
        return inventory

    return chart_values.find(wanted, findings, rendering.read_defaults(chart), render)


def show(console: Console, result: Checked, form: str) -> None:
    """Print a result. Only text is wrapped and colored."""
    text = formats.writer(form)(result)
    if form != "text":
        raw(text)
        return
    for line in text.splitlines():
        console.line(line)


def warnings(findings: Sequence[Finding]) -> Iterator[str]:
    """Say what the patches do to running pods, and how to accept a finding."""
    if replaced := dict.fromkeys(
        finding.workload for finding in findings for p in finding.patches if "template" in p["spec"]
    ):
        lost = "data in their memory, /tmp and emptyDir will be lost"
        yield f"applying the patches will replace the pods of {', '.join(replaced)}: {lost}"
    if counted := [finding for finding in findings if not finding.note]:
        new = [finding for finding in counted if not finding.known]
        example = (new or counted)[-1]
        rule, workload = example.rule, example.workload
        yield (
            f"to ignore a finding: --accept {rule}:{workload}, or annotate its object: "
            f"{ACCEPT}={rule}"
        )


def _advice(findings: Sequence[Finding], patch: str) -> Iterator[str]:
    patched = [finding for finding in findings if finding.patch]
    subjects = [finding.subject for finding in patched]
    is_helm = any(isinstance(item, Located) and item.template for item in subjects)
    if patched and patch:
        use = "" if is_helm else ": list it under `components` in your kustomization"
        yield f"the patches are in the directory {patch}{use}"
    elif patched:
        yield "to write the patches as a kustomize component, add: --patch DIRECTORY"
    elif patch and not findings:
        yield f"there is nothing to fix, so {patch} was not written"
    elif patch:
        yield f"no change is safe to make for you, so {patch} was not written"
    if is_helm and patch:
        yield (
            "copy the changes into your chart or its values: "
            "Helm may undo changes that kubectl makes"
        )
    yield from warnings(findings)
