"""Prepare a rehearsal's cluster for manifests, install them, and register their removal."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Sequence

from kubedrill.application.objects import Located, as_manifests
from kubedrill.clusters.user_manifests import UserManifests
from kubedrill.errors import KubedrillError
from kubedrill.host import cache
from kubedrill.judge.verdict import Unmet
from kubedrill.kube.objects import Object
from kubedrill.rehearsal.install import (
    adjustments,
    admission,
    fitting,
    guards,
    kube_proxy,
    refusals,
)
from kubedrill.rehearsal.install.deployer import Deployer, FittedVersion, is_foundation
from kubedrill.rehearsal.install.guards import ObjectKey
from kubedrill.rehearsal.install.helm import Helm
from kubedrill.rehearsal.install.site import Site
from kubedrill.rehearsal.install.startup import Startup
from kubedrill.rehearsal.plan.manifests import Manifests, stub_of
from kubedrill.rehearsal.plan.rehearsal_plan import RehearsalPlan
from kubedrill.rehearsal.plan.service_probes import list_secrets
from kubedrill.rehearsal.play.application import Application
from kubedrill.scenario.lab import Lab
from kubedrill.scenario.measure import duration
from kubedrill.system import paths

_REFUSED = "the API refuses the manifests"
_NEEDS_FAILED = "this belongs to --needs, so your application was not installed"


class Applier:
    """Installs sets of manifests one after another. The ExitStack `undo` gets their removal."""

    def __init__(
        self, lab: Lab, site: Site, undo: contextlib.ExitStack, plan: RehearsalPlan, *, stays: bool
    ) -> None:
        self._lab = lab
        self._site = site
        self._undo = undo
        self.timeout = duration(plan.settings.timeout)
        self.secrets = list_secrets(plan.settings)
        self._frees_dns = site.borrowed or plan.tests_controllers
        self._stays = stays
        self._is_first = True
        self._unhook = ""

    def delete_webhooks(self) -> None:
        """Delete the webhooks of an application that is to be removed. They may block any undo."""
        if self._unhook:
            with contextlib.suppress(KubedrillError):  # the removal tries again
                self._lab.control_planes()[0].run(["sh", "-c", self._unhook], timeout=30)

    def install(self, manifests: Manifests, *, is_judged: bool) -> tuple[Application, Startup]:
        """Install manifests, and wait until their workloads are ready."""
        application = Application(self._lab, self.timeout, self.secrets)
        objects, left_out = self.select(manifests)
        excuse = guards.find_excuse(left_out) if is_judged else _NEEDS_FAILED
        if not is_judged and not self._lab.controllers.is_audited:
            objects = fitting.spare_from_events(objects)
        fitted = fitting.fit(objects, manifests.inventory, adjustments.read_offer(self._lab))
        start = Startup(self._lab, application, fitted.objects, excuse)
        with start.blaming():
            name = "rehearsal" if is_judged else "needs"
            self.install_first(start, [FittedVersion(manifests, fitted.objects)], fitted, name)
        start.await_workloads(needs_pods=is_judged)
        return application, start

    def install_first(
        self, start: Startup, versions: Sequence[FittedVersion], fitted: fitting.Fit, name: str
    ) -> Deployer:
        """Prepare the cluster for all versions of an application, and install the first."""
        with_chart = [version.manifests for version in versions if version.manifests.chart]
        chart_objects: list[Located] = []
        for manifests in with_chart:
            chart_objects += [
                item for item in manifests.with_later_hooks().placed if item.is_of_chart
            ]
        without_crd = guards.lacking_crds(chart_objects, self._list_groups())
        fake_crds = guards.list_fake_crds(without_crd)
        helm = self._prepare_helm(versions, name)
        created_later = [claim for version in versions for claim in version.manifests.claims()]
        created_later += helm.list_records() if helm else []
        # A chart's own StorageClass is not among the fitted objects if a cloud has its driver.
        created_later += [stub_of(item) for item in chart_objects if item["kind"] == "StorageClass"]
        objects = [item for version in versions for item in version.objects]
        everything = self._reserve([*fake_crds, *objects], created_later, chart_objects, helm)
        self._prepare_cluster(fitted)
        mutations = admission.list_mutations(chart_objects, fitted, self._site.images)
        if chart_objects and mutations:
            # In a user's cluster, `everything` lacks the namespaces that were there before.
            own_namespaces = {item.name for item in everything if item["kind"] == "Namespace"}
            scope = admission.Scope(chart_objects, own_namespaces)
            self._undo.enter_context(
                admission.adapting(self._lab, self._site, mutations, scope, stays=self._stays)
            )
        if helm and with_chart and not self._stays:
            self._undo.callback(helm.uninstall)
        foundations = guards.list_foundations(
            filter(is_foundation, everything), chart_objects, versions[0].objects
        )
        deployer = Deployer(self._lab, self.apply, helm, versions)
        deployer.install(start, versions[0], foundations)
        return deployer

    def _prepare_helm(self, versions: Sequence[FittedVersion], name: str) -> Helm | None:
        if not any(version.manifests.uses_helm for version in versions):
            return None
        for manifests, _ in versions:
            name = manifests.chart.release if manifests.chart else name
        lab = self._lab
        directory = self._undo.enter_context(cache.workplace(paths.cache()))
        namespace = versions[0].manifests.namespace or "default"
        # The rehearsal's own limit comes first, since it can say what it was waiting for.
        timeout = lab.cluster.limit(2 * self.timeout)
        return Helm(name, namespace, lab.cluster.admin_conf(), directory, timeout)

    def select(self, manifests: Manifests) -> tuple[list[Located], list[Located]]:
        """Return the objects that have a CRD if they need one, and the others."""
        objects = manifests.to_apply(self._site.images)
        left_out = guards.lacking_crds(objects, self._list_groups())
        if left_out:
            self._lab.note(guards.describe_left_out(left_out))
            guards.require_no_pods(left_out)
        return [item for item in objects if item not in left_out], left_out

    def _list_groups(self) -> set[str]:
        versions = self._lab.kubectl_retrying("api-versions").stdout.split()
        return {version.rpartition("/")[0] for version in versions}

    def _reserve(
        self,
        objects: Sequence[Located],
        created: Sequence[Object],
        of_charts: Sequence[Located],
        helm: Helm | None,
    ) -> list[Located]:
        """Return the objects with their namespaces, and journal the removal of those that are new.

        Args:
            created: stubs of what controllers and tools will create for them.
        """
        objects = guards.with_namespaces(objects, *([helm.namespace] if helm else []))
        everything = [*guards.stubs_of(objects, self._list_groups()), *created]
        stubs = list({ObjectKey.of(item): item for item in everything}.values())
        existing = _find_existing(self._lab, stubs)
        if self._site.borrowed:
            records = self._list_releases(helm) if helm else set()
            guards.require_no_conflict(existing | records, of_charts)
            objects = [item for item in objects if not guards.exists(item, existing)]
        new = [item for item in stubs if not guards.exists(item, existing)]
        if new and not self._stays:
            self._unhook = adjustments.build_unhook(self._lab, new)
            self._undo.enter_context(adjustments.remove_afterwards(self._lab, new, self._unhook))
        return objects

    def _list_releases(self, helm: Helm) -> set[ObjectKey]:
        """Return the key of a Helm release of the same name, if the cluster has one.

        Such a release may have lost its first records, and have other objects than ours.
        """
        path = f"/api/v1/namespaces/{helm.namespace}/secrets"
        selector = f"owner=helm,name={helm.name}"
        records = self._lab.read(lambda: self._lab.api.items(path, labelSelector=selector))
        return {ObjectKey("Helm release", helm.name, helm.namespace)} if records else set()

    def _prepare_cluster(self, fitted: fitting.Fit) -> None:
        """Give the cluster what the probes and some adapted objects need."""
        lab = self._lab
        if self._is_first:
            self._is_first = False
            self._undo.enter_context(kube_proxy.request_cpu(lab, stays=not self._site.borrowed))
            if not lab.controllers.is_audited:
                self._undo.enter_context(adjustments.spare_dns(lab, move_back=self._frees_dns))
            self._undo.enter_context(adjustments.shorten_conntrack(lab))
        for line in fitted.lines:
            note = f"adapted: {line}"
            self._site.adaptations.add(note)
            lab.note(note)
        if fitted.labels:
            self._undo.enter_context(
                adjustments.label_workers(lab, fitted.labels, stays=self._stays)
            )

    def apply(self, objects: Sequence[Located]) -> None:
        """Apply objects with kubectl. Raise Unmet if the API refuses one."""
        if not objects:
            return
        console = self._site.console
        try:
            # The log of a run's commands must not get the Secrets.
            with console.keeping_no_commands():
                UserManifests(as_manifests(objects), console).finish(self._lab.cluster)
        except KubedrillError as error:
            reasons = refusals.describe(error.evidence or [error.what])
            raise Unmet(f"{_REFUSED}: {reasons}") from error


def _find_existing(lab: Lab, stubs: Sequence[Object]) -> set[ObjectKey]:
    arguments = ("get", "--ignore-not-found", "--output=json", "--filename=-")
    result = lab.kubectl(*arguments, stdin=adjustments.as_yaml(stubs), check=False)
    if result.status:
        first_lines = result.stderr.strip().splitlines()[:5]
        raise Unmet(f"{_REFUSED}: {'; '.join(first_lines)}")
    if not result.stdout:
        return set()
    response = json.loads(result.stdout)
    # A single object comes without a list around it.
    return {ObjectKey.of(item) for item in response.get("items", [response])}
