"""Hold the user's manifests for a rehearsal, and derive what the rehearsal needs from them."""

import copy
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import NamedTuple

from kubedrill.apps.checkup import rules, teams
from kubedrill.apps.checkup.findings import Finding
from kubedrill.apps.checkup.fixes import component, hazards
from kubedrill.apps.checkup.gate import CheckupGate
from kubedrill.cluster.images.formats import archives
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests.api_server import defaults, operators
from kubedrill.cluster.manifests.metadata import namespaced_name
from kubedrill.cluster.manifests.objects import Located, list_hooks
from kubedrill.cluster.manifests.pods import find_containers
from kubedrill.cluster.manifests.sources.rendering import HelmChart
from kubedrill.cluster.manifests.workloads import Inventory, Workload
from kubedrill.drill.judge.services.record import Advice
from kubedrill.drill.results.disruption import Disruption


@dataclass(frozen=True)
class Manifests:
    """The objects of an application.

    Args:
        namespace: the default for objects that name none.
        allowed: the values of `--allow`: the fixes that the user has confirmed as safe.
        later_hooks: the Helm hooks that only an upgrade or a rollback runs.
        previous: the old version, if the findings are for a release.
        chart: the Helm chart that some of the objects come from. Helm renders it again to install.
        fixes: the files of the kustomize component that Helm must apply to that chart.
    """

    objects: Sequence[Located]
    namespace: str = ""
    allowed: Sequence[str] = ()
    later_hooks: Sequence[Located] = ()
    previous: Inventory | None = None
    chart: HelmChart | None = None
    fixes: Mapping[str, str] = field(default_factory=dict)

    @property
    def uses_helm(self) -> bool:
        """Whether Helm installs the objects: they come from a chart, or have Helm hooks."""
        return bool(self.chart or self.later_hooks) or any(map(list_hooks, self.objects))

    @cached_property
    def namespaced_objects(self) -> list[Located]:
        """Copies of the objects, each with a name and a namespace, even if it is cluster-wide."""
        copies = copy_objects(self.objects)
        for item in copies:
            # Copy the metadata, because a YAML anchor may share it with a pod template.
            metadata = dict(item["metadata"])
            item["metadata"] = metadata
            metadata["namespace"] = metadata.get("namespace") or self.namespace or "default"
            if not metadata.get("name"):
                metadata["name"] = f"{metadata.pop('generateName')}rehearsal"
        return copies

    @cached_property
    def inventory(self) -> Inventory:
        """The objects with the API's defaults filled in, as the `checkup` rules read them."""
        hooks = replace(self, objects=self.later_hooks).namespaced_objects
        inventory = defaults.inventory(self.namespaced_objects, later_hooks=hooks)
        inventory = replace(inventory, previous=self.previous)
        # The rules read `--allow` from annotations of the workloads.
        CheckupGate(allowed=self.allowed).annotate(inventory)
        return inventory

    @cached_property
    def findings(self) -> list[Finding]:
        """The findings that the user has not accepted."""
        return [finding for finding in rules.findings_of(self.inventory) if not finding.accepted]

    @cached_property
    def advice(self) -> tuple[Advice, ...]:
        """The findings in the form in which the report cites them as causes of downtime."""
        advice = []
        for finding in self.findings:
            explains = tuple(filter(finding.explains, Disruption))
            advice.append(
                Advice(
                    finding.rule,
                    _describe_finding(finding),
                    self._list_affected_names(finding),
                    explains,
                )
            )
        return (*advice, *list_worker_advice(self.inventory))

    def _list_affected_names(self, finding: Finding) -> tuple[str, ...]:
        """Return the workload of a finding, and the Services that send requests to it."""
        for workload in self.inventory.workloads:
            if workload.item is finding.subject:
                return tuple(
                    dict.fromkeys([*map(namespaced_name, workload.services), str(workload)])
                )
        return ()

    @property
    def has_fixes(self) -> bool:
        """Whether a finding has a patch."""
        return any(finding.patch for finding in self.findings)

    @property
    def has_crds(self) -> bool:
        """Whether the files have CRDs, and so perhaps an operator."""
        return any(item["kind"] == "CustomResourceDefinition" for item in self.objects)

    @property
    def has_custom_kinds(self) -> bool:
        """Whether an operator may create pods and Services for one of the objects."""
        return any(map(operators.may_create_pods, self.objects))

    def with_later_hooks(self) -> Manifests:
        """Return all objects that Helm stores with a release."""
        return replace(self, objects=[*self.objects, *self.later_hooks], later_hooks=())

    def images(self) -> list[str]:
        """Return the images of all containers, each once."""
        images = [container["image"] for container in find_containers(self.namespaced_objects)]
        return list(dict.fromkeys(images))

    def with_fixes_applied(self) -> Manifests:
        """Return the manifests with the patches of all findings applied."""
        objects = component.apply(self.objects, self.findings, self.inventory)
        return replace(
            self, objects=objects, fixes=component.render_files(self.findings, self.inventory)
        )

    def copy_for_install(self, loaded: Collection[str]) -> list[Located]:
        """Return copies to install. `loaded` has the full names of the images on the nodes."""
        objects = copy_objects(self.namespaced_objects)
        for container in find_containers(objects):
            # Kubernetes would pull the tag `latest` even if the node has it.
            if archives.full_name(container["image"]) in loaded:
                container["imagePullPolicy"] = "IfNotPresent"
        for item in objects:
            if item["kind"] == "Job" and isinstance(item.get("spec"), dict):
                # Keep finished Jobs, or the rehearsal could miss how they ended.
                item["spec"].pop("ttlSecondsAfterFinished", None)
        return objects

    def list_claim_stubs(self) -> list[Object]:
        """Return the PersistentVolumeClaims that StatefulSets will create, as stubs."""
        claims = []
        for workload in self.inventory.workloads:
            for name in workload.claim_names():
                claims.append(stub("v1", "PersistentVolumeClaim", name, workload.namespace))
        return claims


def stub(api_version: str, kind: str, name: str, namespace: str = "") -> Object:
    """Return a stub: an object with only the fields that kubectl needs to find it."""
    metadata = {"name": name, "namespace": namespace} if namespace else {"name": name}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata}


def make_stub(item: Object) -> Object:
    metadata = item["metadata"]
    return stub(item["apiVersion"], item["kind"], metadata["name"], metadata.get("namespace", ""))


def copy_objects(objects: Sequence[Located]) -> list[Located]:
    """Return deep copies that keep their places in the files."""
    return [item.copy_with(copy.deepcopy(dict(item))) for item in objects]


def _describe_finding(finding: Finding) -> str:
    """Return a finding as one sentence: the problem, its place in the files, and the fix."""
    problem = f"{finding.workload}: {finding.what} ({finding.rule}, {finding.place})"
    if finding.explains(Disruption.RELEASE):
        return f"{problem}: {finding.hurts}; fix: {finding.no_patch}"
    if finding.patch:
        return f"{problem}; fix: {finding.remedy}"
    return f"{problem}; {finding.remedy}"


class _Weakness(NamedTuple):
    """A possible cause of downtime. `rule` names the `checkup` rule that describes it."""

    rule: str
    problem: str
    fix: str


def list_worker_advice(inventory: Inventory) -> Iterator[Advice]:
    """Yield the weaknesses of the workloads that have no Service for clients.

    A worker here is a workload without a Service for clients, such as a queue consumer. A checkup
    does not report its single replica or missing readiness probe, because the manifests do not show
    whether anybody waits for it. A rehearsal can measure that.
    """
    for workload in inventory.workloads:
        item = workload.item
        if teams.has_clients(workload) or not isinstance(item, Located):
            continue
        for rule, problem, fix in _list_weaknesses(workload):
            text = f"{workload}: {problem} ({rule}, {item.place()}); fix: {fix}"
            # Reuse the kinds of disruption that the `checkup` rule of the same name explains.
            explains = tuple(sorted(rules.RULES[rule].explains))
            yield Advice(rule, text, (str(workload),), explains, is_for_outages=True)


def _list_weaknesses(workload: Workload) -> Iterator[_Weakness]:
    condition = "but only if two pods may work at the same time"
    if workload.kind == "Deployment" and hazards.may_end_all_pods(workload):
        strategy = workload.item["spec"].get("strategy", {}).get("type", "RollingUpdate")
        problem = f"its strategy {strategy} ends all pods before new ones work"
        yield _Weakness(
            "all-at-once", problem, f"a rolling update with maxUnavailable: 0, {condition}"
        )
    elif workload.min_replicas == 1:
        yield _Weakness("one-replica", "it has only one pod", f"a second pod, {condition}")
    containers = workload.template["containers"]
    if all({"readinessProbe", "startupProbe"}.isdisjoint(container) for container in containers):
        problem = "it has no readiness probe, so old pods leave before new ones work"
        yield _Weakness(
            "no-readiness", problem, "a readiness probe that fails until the program takes work"
        )
