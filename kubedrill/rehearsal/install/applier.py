"""Apply a set of manifests to a rehearsal's cluster, and leave its removal on a stack."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Sequence

from kubedrill.application.objects import Located, as_manifests
from kubedrill.clusters.user_manifests import UserManifests
from kubedrill.errors import KubedrillError
from kubedrill.kube.objects import Object
from kubedrill.rehearsal.install import adjustments, fitting, guards, kube_proxy, refusals, stages
from kubedrill.rehearsal.install.guards import ObjectKey
from kubedrill.rehearsal.install.site import Site
from kubedrill.rehearsal.install.startup import Startup
from kubedrill.rehearsal.plan.manifests import Manifests
from kubedrill.rehearsal.plan.rehearsal_plan import RehearsalPlan
from kubedrill.rehearsal.plan.service_probes import list_secrets
from kubedrill.rehearsal.play.application import Application
from kubedrill.scenario.lab import Lab
from kubedrill.scenario.measure import duration
from kubedrill.scenario.run_verdict import Unmet

_REFUSED = "the API refuses the manifests"
_NEEDS_FAILED = "this belongs to --needs, so your application was not installed"


class Applier:
    """Applies sets of manifests one after another, and leaves their removal on a stack."""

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

    def install(self, manifests: Manifests, *, is_judged: bool) -> tuple[Application, Startup]:
        """Apply manifests in Helm's order, and wait until their workloads are ready."""
        application = Application(self._lab, self.timeout, self.secrets)
        objects, left_out = self.select(manifests)
        excuse = guards.find_excuse(left_out)
        if not is_judged:
            excuse = _NEEDS_FAILED
        if not is_judged and not self._lab.controllers.is_audited:
            objects = fitting.spare_from_events(objects)
        fitted = fitting.fit(objects, manifests.inventory, adjustments.read_offer(self._lab))
        start = Startup(self._lab, application, fitted.objects, excuse)
        with start.blaming():
            objects = self.reserve(fitted.objects, manifests.claims())
            self.prepare_cluster(fitted)
            for stage in stages.arrange(objects):
                self.apply(stage.objects)
                if stage.hook:
                    start.await_hook(stage.hook)
        start.await_workloads(needs_pods=is_judged)
        return application, start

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

    def reserve(self, objects: Sequence[Located], created: Sequence[Object]) -> list[Located]:
        """Return the objects to apply, and journal the removal of those that are new.

        Args:
            created: stubs of what controllers and tools will create for them.
        """
        objects = guards.with_namespaces(objects)
        everything = [*guards.stubs_of(objects, self._list_groups()), *created]
        stubs = list({ObjectKey.of(item): item for item in everything}.values())
        existing = _find_existing(self._lab, stubs)
        if self._site.borrowed:
            guards.require_no_conflict(existing)
            objects = [item for item in objects if not guards.exists(item, existing)]
        new = [item for item in stubs if not guards.exists(item, existing)]
        if new and not self._stays:
            self._undo.enter_context(adjustments.remove_afterwards(self._lab, new))
        return objects

    def prepare_cluster(self, fitted: fitting.Fit) -> None:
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
