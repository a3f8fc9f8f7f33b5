"""Prepare a rehearsal's cluster for the user's manifests, install them, and arrange removal."""

import contextlib
import json
from collections.abc import Sequence

from kubedrill.apps.rehearsal.install import (
    adjustments,
    admission,
    fitting,
    guards,
    kube_proxy,
    refusals,
)
from kubedrill.apps.rehearsal.install.deployer import Deployer, FittedVersion, is_foundation
from kubedrill.apps.rehearsal.install.guards import ObjectKey
from kubedrill.apps.rehearsal.install.helm import Helm
from kubedrill.apps.rehearsal.install.site import Site
from kubedrill.apps.rehearsal.install.startup import Startup
from kubedrill.apps.rehearsal.plan.manifests import Manifests, make_stub
from kubedrill.apps.rehearsal.plan.rehearsal_plan import RehearsalPlan
from kubedrill.apps.rehearsal.play.application import Application
from kubedrill.cluster.host import cache
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests.objects import Located, as_manifests
from kubedrill.cluster.operate.user_manifests import UserManifests
from kubedrill.drill.judge.verdict import Unmet
from kubedrill.drill.run.lab import Lab
from kubedrill.drill.run.measure import duration
from kubedrill.system import paths
from kubedrill.system.errors import KubedrillError
from kubedrill.system.terminal import command_log

_REFUSED = "the API refuses the manifests"
_NEEDS_FAILED = "this belongs to --needs, so your application was not installed"


class Applier:
    """Installs sets of manifests one after another.

    Args:
        undo: gets the removal of everything that is installed or changed.
        leave_in_place: whether to leave the application installed.

    Attributes:
        timeout: seconds in which the pods must get ready.
        has_admission_policies: whether the API server adapts the pods of a chart.
    """

    def __init__(
        self,
        lab: Lab,
        site: Site,
        undo: contextlib.ExitStack,
        plan: RehearsalPlan,
        *,
        leave_in_place: bool,
        moves_dns: bool,
    ) -> None:
        self._lab = lab
        self._site = site
        self._undo = undo
        self.timeout = duration(plan.settings.timeout)
        self.has_admission_policies = False
        self._accepted_omissions = plan.accepted_omissions
        self._moves_dns = moves_dns
        self._moves_dns_back = site.is_borrowed or bool(plan.drills)
        self._leave_in_place = leave_in_place
        self._is_first_installation = True
        self._webhook_removal_script = ""

    def delete_webhooks(self) -> None:
        """Delete the application's admission webhooks, which could otherwise block the clean-up."""
        if self._webhook_removal_script:
            with contextlib.suppress(KubedrillError):  # the removal tries again
                self._lab.control_planes()[0].run(
                    ["sh", "-c", self._webhook_removal_script], timeout=30
                )

    def install(self, manifests: Manifests, *, is_judged: bool) -> tuple[Application, Startup]:
        """Install manifests, and wait until their workloads are ready.

        Args:
            is_judged: True for the application under test, False for the prerequisites of
                `--needs`.
        """
        application = Application(self._lab, self.timeout, self._accepted_omissions)
        objects, left_out = self.select(manifests)
        # With an excuse, a failure to start is inconclusive instead of the application's fault.
        excuse = guards.find_excuse(left_out) if is_judged else _NEEDS_FAILED
        # Run prerequisites on the control plane, where no event disrupts them. A drill of
        # controllers disrupts the control plane itself, so there they stay on the workers.
        has_spared_node = not (self._site.is_for_drills or self._lab.controllers.is_audited)
        if not is_judged and has_spared_node:
            may_be_hit = adjustments.has_pods_on_control_planes(self._lab)
            node = adjustments.find_undisturbed_node(self._lab).name if may_be_hit else ""
            objects = fitting.pin_to_control_plane(objects, node)
        fitted = fitting.fit(
            objects, manifests.inventory, adjustments.read_cluster_resources(self._lab)
        )
        startup = Startup(self._lab, application, fitted.objects, excuse)
        with startup.assigning_blame():
            name = "rehearsal" if is_judged else "needs"
            self.install_first(startup, [FittedVersion(manifests, fitted.objects)], fitted, name)
        startup.await_workloads(needs_pods=is_judged)
        if not is_judged:
            for job in application.running_jobs.values():
                self._lab.omit(f"the Job {job} of --needs goes on running", kind="object")
        return application, startup

    def install_first(
        self, startup: Startup, versions: Sequence[FittedVersion], fitted: fitting.Fit, name: str
    ) -> Deployer:
        """Prepare the cluster for all versions of an application, and install the first version.

        Args:
            startup: watches the pods while Helm runs.
            versions: one version, or the old and the new one if a release is rehearsed.
            fitted: the adaptations of all these versions to the cluster.
            name: the name of the Helm release, unless a chart has its own.
        """
        with_chart = [version.manifests for version in versions if version.manifests.chart]
        chart_objects = _list_chart_objects(with_chart)
        # Helm cannot skip single objects, so a chart gets placeholder CRDs for unknown kinds.
        without_crd = guards.list_objects_without_crd(chart_objects, self._list_api_groups())
        fake_crds = guards.list_fake_crds(without_crd)
        helm = self._prepare_helm(versions, name)
        created_later = _list_created_later(versions, chart_objects, helm)
        objects = [item for version in versions for item in version.objects]
        everything = self._register_removal(
            [*fake_crds, *objects], created_later, chart_objects, helm
        )
        self._prepare_cluster(fitted)
        self._adapt_chart_pods(chart_objects, everything, fitted)
        if helm and with_chart and not self._leave_in_place:
            self._undo.callback(helm.uninstall)
        foundations = guards.list_foundations(
            filter(is_foundation, everything), chart_objects, versions[0].objects
        )
        deployer = Deployer(self._lab, self.apply, helm, versions)
        deployer.install(startup, versions[0], foundations)
        return deployer

    def _adapt_chart_pods(
        self, chart_objects: Sequence[Located], everything: Sequence[Located], fitted: fitting.Fit
    ) -> None:
        """Install the admission policies that adapt a chart's pods, if they need any changes."""
        mutations = admission.list_mutations(chart_objects, fitted, self._site.images)
        if chart_objects and mutations:
            self.has_admission_policies = True
            # In a user's cluster, `everything` lacks the namespaces that were there before.
            own_namespaces = {item.name for item in everything if item["kind"] == "Namespace"}
            scope = admission.Scope(chart_objects, own_namespaces)
            self._undo.enter_context(
                admission.install_policies(
                    self._lab, self._site, mutations, scope, leave_in_place=self._leave_in_place
                )
            )

    def _prepare_helm(self, versions: Sequence[FittedVersion], name: str) -> Helm | None:
        """Return the Helm runner for these versions; None if kubectl alone installs them."""
        if not any(version.manifests.uses_helm for version in versions):
            return None
        for manifests, _ in versions:
            name = manifests.chart.release if manifests.chart else name
        lab = self._lab
        directory = self._undo.enter_context(cache.locked_temporary_directory(paths.cache()))
        namespace = versions[0].manifests.namespace or "default"
        # Give Helm twice the time, so that the rehearsal's own timeout expires first: its message
        # says what was not ready.
        timeout = lab.cluster.limit(2 * self.timeout)
        return Helm(name, namespace, lab.cluster.admin_conf(), directory, timeout)

    def select(self, manifests: Manifests) -> tuple[list[Located], list[Located]]:
        """Return the objects to apply, and the custom resources skipped for lack of a CRD."""
        objects = manifests.copy_for_install(self._site.images)
        left_out = guards.list_objects_without_crd(objects, self._list_api_groups())
        if left_out:
            self._lab.omit(f"left out, {guards.explain_left_out(left_out)}", kind="object")
            guards.require_no_pods(left_out)
        return [item for item in objects if item not in left_out], left_out

    def _list_api_groups(self) -> set[str]:
        versions = self._lab.kubectl_retrying("api-versions").stdout.split()
        return {version.rpartition("/")[0] for version in versions}

    def _register_removal(
        self,
        objects: Sequence[Located],
        created: Sequence[Object],
        chart_objects: Sequence[Located],
        helm: Helm | None,
    ) -> list[Located]:
        """Arrange that the new objects are deleted afterwards. Return the objects to apply.

        The result includes missing Namespaces. In a user's cluster, it omits existing objects.

        Args:
            created: stubs of the objects that controllers and Helm will create later.
            chart_objects: the objects that come from Helm charts.

        Raises:
            Inconclusive: the user's cluster already has one of the objects.
        """
        helm_namespaces = [helm.namespace] if helm else []
        objects = guards.with_namespaces(objects, *helm_namespaces)
        everything = [*guards.list_stubs(objects, self._list_api_groups()), *created]
        stubs = list({ObjectKey.of(item): item for item in everything}.values())
        existing = _find_existing(self._lab, stubs)
        if self._site.is_borrowed:
            records = self._list_releases(helm) if helm else set()
            guards.require_no_conflict(existing | records, chart_objects)
            objects = [item for item in objects if not guards.exists(item, existing)]
        new = [item for item in stubs if not guards.exists(item, existing)]
        if new and not self._leave_in_place:
            self._webhook_removal_script = adjustments.build_webhook_removal(self._lab, new)
            self._undo.enter_context(
                adjustments.remove_afterwards(self._lab, new, self._webhook_removal_script)
            )
        return objects

    def _list_releases(self, helm: Helm) -> set[ObjectKey]:
        """Return the key of a Helm release of the same name, if the cluster has one.

        Comparing object names would miss such a release: Helm may have pruned the Secrets of its
        first revisions, and its objects may differ from ours.
        """
        path = f"/api/v1/namespaces/{helm.namespace}/secrets"
        selector = f"owner=helm,name={helm.name}"
        records = self._lab.read(lambda: self._lab.api.items(path, labelSelector=selector))
        return {ObjectKey("Helm release", helm.name, helm.namespace)} if records else set()

    def _prepare_cluster(self, fitted: fitting.Fit) -> None:
        """Give the cluster what the probes and some adapted objects need."""
        lab = self._lab
        if self._is_first_installation and not self._site.is_for_drills:
            self._is_first_installation = False
            self._undo.enter_context(
                kube_proxy.request_cpu(lab, leave_in_place=not self._site.is_borrowed)
            )
            if self._moves_dns:
                self._undo.enter_context(
                    adjustments.move_dns_to_control_plane(lab, move_back=self._moves_dns_back)
                )
            self._undo.enter_context(adjustments.shorten_conntrack(lab))
        for line in fitted.lines:
            note = f"adapted: {line}"
            self._site.adaptations.add(note)
            lab.omit(note, kind="adapted")
        if fitted.labels:
            self._undo.enter_context(
                adjustments.label_workers(lab, fitted.labels, leave_in_place=self._leave_in_place)
            )

    def apply(self, objects: Sequence[Located]) -> None:
        """Apply objects with kubectl. Raise Unmet if the API refuses one."""
        if not objects:
            return
        console = self._site.console
        try:
            # The log of a run's commands must not get the Secrets.
            with command_log.keeping_nothing():
                UserManifests(as_manifests(objects), console).finish(self._lab.cluster)
        except KubedrillError as error:
            reasons = refusals.describe(error.evidence or [error.what])
            raise Unmet(f"{_REFUSED}: {reasons}") from error


def _list_chart_objects(with_chart: Sequence[Manifests]) -> list[Located]:
    """Return the objects that the charts of these versions render, including all hooks."""
    chart_objects: list[Located] = []
    for manifests in with_chart:
        chart_objects += [
            item for item in manifests.with_later_hooks().namespaced_objects if item.is_from_chart
        ]
    return chart_objects


def _list_created_later(
    versions: Sequence[FittedVersion], chart_objects: Sequence[Located], helm: Helm | None
) -> list[Object]:
    """Return stubs of the objects that are not applied, but will appear and must be removed."""
    created_later = [
        claim for version in versions for claim in version.manifests.list_claim_stubs()
    ]
    created_later += helm.list_records() if helm else []
    # Fitting drops a chart's StorageClass that has a cloud's driver, but Helm still creates it.
    created_later += [make_stub(item) for item in chart_objects if item["kind"] == "StorageClass"]
    return created_later


def _find_existing(lab: Lab, stubs: Sequence[Object]) -> set[ObjectKey]:
    """Return the keys of those objects in `stubs` that the cluster already has."""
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
