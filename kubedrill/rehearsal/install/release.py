"""Install the old version of an application, release the new one, and go back."""

from __future__ import annotations

import contextlib
import copy
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from kubedrill.application import files, objects
from kubedrill.application.metadata import annotations_of, key_of
from kubedrill.application.objects import Located
from kubedrill.errors import TimedOut
from kubedrill.kube import unreachable
from kubedrill.rehearsal.evidence import EventPart, Setback
from kubedrill.rehearsal.install import (
    adjustments,
    fitting,
    front_door,
    guards,
    helm,
    refusals,
    stages,
)
from kubedrill.rehearsal.install.applier import Applier
from kubedrill.rehearsal.install.helm import Helm
from kubedrill.rehearsal.install.startup import Startup
from kubedrill.rehearsal.plan.manifests import Manifests, stub
from kubedrill.rehearsal.plan.new_version import OLD_FAILED
from kubedrill.rehearsal.plan.rehearsal_plan import RehearsalPlan
from kubedrill.rehearsal.play.application import Application
from kubedrill.rehearsal.play.setbacks import Unsettled
from kubedrill.rehearsal.play.witness import Witness
from kubedrill.scenario.diagnosis import PROBES
from kubedrill.scenario.lab import Lab
from kubedrill.scenario.run_verdict import Inconclusive, Unmet

# Seconds in which requests must succeed once all pods are ready.
_RESPONDS = 10
# Seconds for which the clients go on after a release has failed.
_AFTERWARDS = 4


class OldVersionFailed(Inconclusive):
    """The old version does not run here. That says nothing about the new one."""


class Release:
    """The two versions of a plan in a cluster.

    Args:
        directory: a private one, for Helm.
    """

    def __init__(self, lab: Lab, installer: Applier, plan: RehearsalPlan, directory: Path) -> None:
        assert plan.upgrade, "this is the plan of a release"
        self._lab = lab
        self._installer = installer
        self._plan = plan
        self._upgrade = plan.upgrade
        self._application = Application(lab, installer.timeout, installer.secrets)
        self._offer = adjustments.read_offer(lab)
        self._helm = None
        if plan.upgrade.uses_helm(plan.manifests):
            name = plan.upgrade.chart.release if plan.upgrade.chart else "rehearsal"
            namespace = plan.manifests.namespace or "default"
            # The rehearsal's own limit comes first, since it can say what it was waiting for.
            timeout = lab.cluster.limit(2 * installer.timeout)
            self._helm = Helm(name, namespace, lab.cluster.admin_conf(), directory, timeout)
        self._old: list[Located] = []
        self._new: list[Located] = []
        self._factors: dict[str, float] = {}
        self._excuse = ""
        self._is_whole = True

    def install_old(self) -> tuple[Application, Startup]:
        """Install the old version, and wait until it is ready. Raise Inconclusive if it is not."""
        fitted = self._fit(self._upgrade.manifests)
        self._factors = fitted.factors
        self._old, self._new = self._split(fitted.objects)
        start = Startup(self._lab, self._application, self._old, OLD_FAILED, OldVersionFailed)
        claims = [*self._plan.manifests.claims(), *self._upgrade.manifests.claims()]
        records = self._helm.list_records() if self._helm else []
        everything = self._installer.reserve([*self._old, *self._new], [*claims, *records])
        with start.blaming():
            self._installer.prepare_cluster(fitted)
            self._installer.apply([item for item in everything if _is_ground(item)])
            self._installer.apply([item for item in self._old if self._is_beside_helm(item)])
            if self._helm:
                self._run_helm(start, self._helm.install(self._for_tool(self._old)))
            else:
                for stage in stages.arrange(self._for_tool(self._old)):
                    self._installer.apply(stage.objects)
        start.await_workloads(needs_pods=True)
        return self._application, start

    def forward(self) -> Iterator[EventPart]:
        """Release the new version."""
        retired = self._upgrade.list_retired(self._application.rows, self._plan.manifests.inventory)
        yield from self._switch("the new version is released", is_back=False, retired=retired)

    def back(self) -> Iterator[EventPart]:
        """Go back to the old version."""
        yield from self._switch("the old version comes back", is_back=True, retired=())

    def _switch(
        self, situation: str, *, is_back: bool, retired: Sequence[str]
    ) -> Iterator[EventPart]:
        lab = self._lab
        part = EventPart(
            situation, lab.now(), tuple(row.name for row in self._application.rows.all)
        )
        witness = Witness(lab, self._application, part)
        yield part
        wanted = self._old if is_back else self._new
        start = Startup(
            lab, self._application, wanted, "" if is_back else self._excuse, witness=witness.look
        )
        try:
            with start.blaming():
                self._change(start, is_back=is_back)
            start.await_workloads(needs_pods=False)
        except Unmet:
            lab.hold(_AFTERWARDS)
            witness.look()
            raise
        self._application.await_old_pods()

        def list_awaited() -> list[str]:
            return [row for row in witness.look() if row not in retired]

        with contextlib.suppress(TimedOut):
            lab.expect_quietly(list_awaited, lambda rows: (not rows, ""), within=_RESPONDS)
            return
        failing = list_awaited()
        if failing:
            problem = f"all pods are ready, but requests still fail: {', '.join(failing)}"
            lab.say(problem)
            raise Unsettled(problem, Setback.STILL_FAILING, failing)

    def _change(self, start: Startup, *, is_back: bool) -> None:
        """Change the objects as the user's tool would."""
        if not is_back:
            self._render_again(start)
        present, wanted = (self._new, self._old) if is_back else (self._old, self._new)
        self._delete([item for item in present if _is_short_lived(item)], wait=True)
        if self._helm and is_back:
            self._run_helm(start, self._helm.rollback())
        elif self._helm:
            beside = [item for item in wanted if self._is_beside_helm(item)]
            self._installer.apply([item for item in beside if not item.is_never_upgraded])
            self._run_helm(start, self._helm.upgrade(self._for_tool(wanted)))
        else:
            self._lab.change("applying the objects of this version, and deleting the others")
            for stage in stages.arrange(self._for_tool(wanted)):
                self._installer.apply(stage.objects)
            staying = set(map(key_of, wanted))
            removed = [item for item in self._for_tool(present) if key_of(item) not in staying]
            self._delete(removed, wait=False)

    def _render_again(self, start: Startup) -> None:
        """Let the chart see the cluster. Otherwise it might make up new passwords."""
        chart = self._upgrade.chart
        # Helm would refuse the objects that were left out.
        if chart is None or self._helm is None or not self._is_whole:
            return
        output = self._run_helm(start, self._helm.render_upgrade(chart), "helm upgrade --dry-run")
        new = self._upgrade.manifests
        rendered = objects.install([helm.read_rendered(output, chart)], new.namespace)
        again = replace(new, objects=rendered.objects, later_hooks=rendered.later_hooks)
        others = [item for item in new.placed if _is_not_rendered_again(item)]
        by_key = {key_of(item): item for item in (*again.placed, *others)}
        hooks = [*rendered.later_hooks, *filter(_is_not_rendered_again, new.later_hooks)]
        again = replace(new, objects=list(by_key.values()), later_hooks=hooks)
        fitted = self._fit(again.fixed() if self._upgrade.is_fixed else again)
        known = set(map(key_of, [*self._old, *self._new]))
        _, self._new = self._split(fitted.objects)
        added = [item for item in self._new if key_of(item) not in known]
        if added:
            self._installer.reserve(added, [])

    def _fit(self, new: Manifests) -> fitting.Fit:
        """Adapt both versions alike. Any difference would restart pods that a release does not."""
        old_objects, old_lacks = self._installer.select(self._plan.manifests.with_later_hooks())
        new_objects, new_lacks = self._installer.select(new.with_later_hooks())
        self._is_whole = not new_lacks
        # The old version has shown that the application runs without what both lack.
        dispensable = set(map(key_of, old_lacks))
        added = [item for item in new_lacks if key_of(item) not in dispensable]
        self._excuse = guards.find_excuse(added)
        for item in old_objects:
            item.is_old = True
        both = [*old_objects, *new_objects]
        return fitting.fit(both, self._plan.manifests.inventory, self._offer, self._factors)

    def _split(self, both: Sequence[Located]) -> tuple[list[Located], list[Located]]:
        """Return each version with what the probes need of it, so that both change together."""
        new_doors = {door.name: door for door in self._upgrade.doors.all}
        old_doors = [door for door in self._plan.doors.all if door.needs_traefik]
        versions = []
        for is_old, doors in (True, old_doors), (False, [new_doors[d.name] for d in old_doors]):
            version = [_admit_probes(item) for item in both if item.is_old == is_old]
            for number, door in enumerate(doors, 1):
                route = version[0].like(front_door.copy_rule(door, number))
                route.written = route
                version.append(route)
            versions.append(version)
        return versions[0], versions[1]

    def _is_beside_helm(self, item: Located) -> bool:
        """Helm takes only the CRDs of templates for a part of a release."""
        is_crd = item["kind"] == "CustomResourceDefinition"
        return bool(self._helm) and is_crd and "/templates/" not in item.template

    def _for_tool(self, version: Sequence[Located]) -> list[Located]:
        return [item for item in version if not _is_ground(item) and not self._is_beside_helm(item)]

    def _run_helm(self, start: Startup, arguments: Sequence[str], command: str = "") -> str:
        """Run Helm, and return its output. Meanwhile give up on what cannot start."""
        assert self._helm, "this release has Helm"
        command = command or f"helm {arguments[0]}"
        self._lab.change(f"$ {command}")
        with self._helm.running(arguments) as running:
            start.await_task(command, running.done)
        result = running.result()
        if result.status:
            raise Unmet(f"{command} failed: {refusals.describe(result.stderr.splitlines())}")
        return result.stdout

    def _delete(self, items: Sequence[Located], *, wait: bool) -> None:
        if items:
            stubs = [stub(item["apiVersion"], *guards.ObjectKey.of(item)) for item in items]
            flags = ("--ignore-not-found", f"--wait={str(wait).lower()}", "--filename=-")
            self._lab.kubectl_retrying("delete", *flags, stdin=adjustments.as_yaml(stubs))


def _is_ground(item: Located) -> bool:
    """Return whether both versions stand on an object: a namespace, or a class of an adaptation."""
    return item["kind"] == "Namespace" or item.is_derived


def _is_not_rendered_again(item: Located) -> bool:
    return not item.file.startswith(files.OF_CHART) or item.is_never_upgraded


def _is_short_lived(item: Located) -> bool:
    """Return whether production no longer has a Job at the next release."""
    if item["kind"] != "Job" or objects.list_hooks(item):
        return False
    has_ttl = "ttlSecondsAfterFinished" in (item.written.get("spec") or {})
    is_of_argo = "argocd.argoproj.io/hook" in annotations_of(item)
    return has_ttl or is_of_argo or item.has_generated_name


def _admit_probes(item: Located) -> Located:
    """Return an object as it is, but a NetworkPolicy with a rule for the pods that measure."""
    if item["kind"] != "NetworkPolicy" or not isinstance(item.get("spec"), dict):
        return item
    policy = item.like(copy.deepcopy(dict(item)))
    spec = policy["spec"]
    if "Ingress" in (spec.get("policyTypes") or ["Ingress"]):
        spec["ingress"] = [*(spec.get("ingress") or ()), {"from": [unreachable.peer_of(PROBES)]}]
    return policy
