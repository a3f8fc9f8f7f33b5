"""Carry out the `release` and `rollback` events of a rehearsal."""

import contextlib
from collections.abc import Iterator, Sequence

from kubedrill.apps.rehearsal.install import (
    adjustments,
    fitting,
    front_door,
    guards,
    release_damage,
)
from kubedrill.apps.rehearsal.install.applier import Applier
from kubedrill.apps.rehearsal.install.deployer import Deployer, FittedVersion
from kubedrill.apps.rehearsal.install.startup import Startup
from kubedrill.apps.rehearsal.plan.manifests import Manifests, make_stub, stub
from kubedrill.apps.rehearsal.plan.new_version import OLD_VERSION_FAILED_NOTE
from kubedrill.apps.rehearsal.plan.rehearsal_plan import RehearsalPlan
from kubedrill.apps.rehearsal.play.application import Application
from kubedrill.apps.rehearsal.play.setbacks import NotRecovered
from kubedrill.apps.rehearsal.play.witness import LogErrorCollector
from kubedrill.cluster.kube.diagnosis import unreachable
from kubedrill.cluster.manifests import objects
from kubedrill.cluster.manifests.metadata import key_of
from kubedrill.cluster.manifests.objects import Located
from kubedrill.drill.judge.services.events import EventFailure, EventPart
from kubedrill.drill.judge.verdict import Inconclusive, Unmet
from kubedrill.drill.run.lab import Lab
from kubedrill.drill.run.user_services.diagnosis import PROBE_PODS
from kubedrill.system.errors import TimedOut

# Seconds in which requests must succeed once all pods are ready.
_RESPOND_SECONDS = 10
# Seconds for which measuring continues after a release has failed.
_SECONDS_AFTER_FAILURE = 4


class OldVersionCrashed(Inconclusive):
    """The old version fails by its own fault. That says nothing about the new one."""


class Release:
    """Installs the old version of an application, and switches between the old and the new one."""

    def __init__(self, lab: Lab, applier: Applier, plan: RehearsalPlan) -> None:
        assert plan.upgrade, "this is the plan of a release"
        self._lab = lab
        self._applier = applier
        self._plan = plan
        self._upgrade = plan.upgrade
        self._application = Application(lab, applier.timeout, plan.accepted_omissions)
        # Why the new version is not to blame if it does not start; '' if it is.
        # `_adapt_both_versions` sets this.
        self._excuse = ""
        self._may_old_lack_objects = False
        self._fitted = self._adapt_both_versions()
        self._old = self._select_version(plan.manifests, is_old=True)
        self._new = self._select_version(plan.upgrade.manifests, is_old=False)
        self._deployer: Deployer | None = None
        # The cluster's state before the first switch.
        self._original: release_damage.StoredState | None = None

    def install_old(self) -> tuple[Application, Startup]:
        """Install the old version, and wait until it is ready. Raise Inconclusive if it is not."""
        old = self._old
        new = self._new
        crash_error = Inconclusive if self._may_old_lack_objects else OldVersionCrashed
        startup = Startup(
            self._lab, self._application, old.objects, OLD_VERSION_FAILED_NOTE, crash_error
        )
        old = old._replace(objects=[*old.objects, *self._copy_routes(is_old=True)])
        new = new._replace(objects=[*new.objects, *self._copy_routes(is_old=False)])
        with startup.assigning_blame():
            self._deployer = self._applier.install_first(
                startup, [old, new], self._fitted, "rehearsal"
            )
        startup.await_workloads(needs_pods=True)
        return self._application, startup

    def upgrade(self) -> Iterator[EventPart]:
        """Release the new version. Yield the record of this event just before the change."""
        retired = self._upgrade.list_retired(self._application.rows, self._plan.manifests.inventory)
        yield from self._switch("the new version is released", is_rollback=False, retired=retired)

    def roll_back(self) -> Iterator[EventPart]:
        """Roll back to the old version. Yield the record of this event just before the change."""
        yield from self._switch("the old version comes back", is_rollback=True, retired=())

    def _switch(
        self, situation: str, *, is_rollback: bool, retired: Sequence[str]
    ) -> Iterator[EventPart]:
        """Change the version, and wait until the application serves again.

        Args:
            situation: describes the change in the report.
            is_rollback: whether this is the rollback.
            retired: the rows whose Service or port the target version lacks. They may keep failing.

        Raises:
            NotRecovered: the version did not start, has destroyed data, or does not serve.
        """
        lab = self._lab
        all_rows = tuple(row.name for row in self._application.rows.all)
        part = EventPart(situation, lab.now(), hit=all_rows)
        error_collector = LogErrorCollector(lab, self._application, part)
        before = release_damage.read(lab)
        self._original = self._original or before
        yield part
        target = self._old if is_rollback else self._new
        excuse = "" if is_rollback else self._excuse
        startup = Startup(
            lab, self._application, target.objects, excuse, on_poll=error_collector.collect_errors
        )
        try:
            with startup.assigning_blame():
                self._deploy_other_version(startup, is_rollback=is_rollback)
            startup.await_workloads(needs_pods=False)
        except Unmet:
            lab.hold(_SECONDS_AFTER_FAILURE)
            error_collector.collect_errors()
            raise
        self._application.await_old_pods()
        self._require_no_damage(self._original, before)
        self._await_responses(error_collector, retired)

    def _require_no_damage(
        self, original: release_damage.StoredState, before: release_damage.StoredState
    ) -> None:
        """Raise NotRecovered if the switch deleted data, or changed a Secret that is in use."""
        lab = self._lab
        harms = release_damage.list_harms(original, before, release_damage.read(lab))
        if harms:
            texts = [harm.text for harm in harms]
            lab.say("; ".join(texts))
            keys = [key for harm in harms for key in harm.keys]
            raise NotRecovered("; ".join(texts[:3]), EventFailure.HARMED, harms=keys)

    def _await_responses(self, error_collector: LogErrorCollector, retired: Sequence[str]) -> None:
        """Wait until all rows but the retired ones respond, or raise NotRecovered."""
        lab = self._lab

        def list_awaited() -> list[str]:
            failing_rows = error_collector.collect_errors()
            return [row for row in failing_rows if row not in retired]

        with contextlib.suppress(TimedOut):
            lab.poll(list_awaited, lambda rows: (not rows, ""), within=_RESPOND_SECONDS)
            return
        failing = list_awaited()
        if failing:
            problem = f"all pods are ready, but requests still fail: {', '.join(failing)}"
            lab.say(problem)
            raise NotRecovered(problem, EventFailure.STILL_FAILING, failing)

    def _deploy_other_version(self, startup: Startup, *, is_rollback: bool) -> None:
        """Deploy the other version, and update Traefik's copies of the routes to match.

        The copies change as soon as the user's own routes have, even while Helm is still running.
        """
        assert self._deployer, "the old version is installed"
        present, wanted = (self._new, self._old) if is_rollback else (self._old, self._new)
        routes = self._copy_routes(is_old=is_rollback)
        copies_are_outdated = routes != self._copy_routes(is_old=not is_rollback)
        routes_before = self._read_routes(present) if copies_are_outdated else ""

        def update_route_copies(*, is_done: bool = False) -> None:
            nonlocal copies_are_outdated
            if copies_are_outdated and (is_done or self._read_routes(present) != routes_before):
                copies_are_outdated = False
                self._applier.apply(routes)

        self._deployer.change(
            startup, present, wanted, is_rollback=is_rollback, on_poll=update_route_copies
        )
        update_route_copies(is_done=True)

    def _read_routes(self, version: FittedVersion) -> str:
        """Return the specs of the user's routes in the cluster as text, to detect a change."""
        stubs = [make_stub(route) for route in version.manifests.inventory.routes]
        flags = ("--ignore-not-found", "--no-headers", "--output=custom-columns=:spec", "-f", "-")
        result = self._lab.kubectl("get", *flags, stdin=adjustments.as_yaml(stubs), check=False)
        return result.stdout

    def _adapt_both_versions(self) -> fitting.Fit:
        """Adapt both versions to the test cluster together, so that they get the same changes.

        A difference in the adaptations would restart pods that the real release does not restart.
        """
        old = self._plan.manifests
        new = self._upgrade.manifests
        old_objects, old_left_out = self._applier.select(old.with_later_hooks())
        new_objects, new_left_out = self._applier.select(new.with_later_hooks())
        # Custom resources without a CRD are left out. If the old version runs without one, then its
        # absence does not excuse a failure of the new version.
        dispensable = set(map(key_of, old_left_out))
        added = [item for item in new_left_out if key_of(item) not in dispensable]
        self._excuse = guards.find_excuse(added)
        self._may_old_lack_objects = bool(guards.find_excuse(old_left_out))
        for item in old_objects:
            item.is_old = True
        cluster_resources = adjustments.read_cluster_resources(self._lab)
        return fitting.fit([*old_objects, *new_objects], old.inventory, cluster_resources)

    def _select_version(self, manifests: Manifests, *, is_old: bool) -> FittedVersion:
        """Return one version's adapted objects, plus NetworkPolicies that admit the probe pod."""
        version_objects = [item for item in self._fitted.objects if item.is_old == is_old]
        admissions = filter(None, map(_copy_policy_for_probes, version_objects))
        return FittedVersion(manifests, [*version_objects, *admissions])

    def _copy_routes(self, *, is_old: bool) -> list[Located]:
        """Return the routes of kubedrill's Traefik for one version."""
        new_routes = {route.name: route for route in self._upgrade.routes.all}
        routes = [route for route in self._plan.routes.all if route.needs_traefik]
        copies = []
        for number, route in enumerate(routes, 1):
            rule = front_door.copy_rule(route if is_old else new_routes[route.name], number)
            copies.append(objects.wrap_added_object(rule))
        return copies


def _copy_policy_for_probes(item: Located) -> Located | None:
    """Return a copy of a NetworkPolicy that also admits kubedrill's measuring pods.

    NetworkPolicies are additive, so the original can stay. Return None for any other object, and
    for a policy that does not restrict ingress.
    """
    spec = item.get("spec")
    if item["kind"] != "NetworkPolicy" or not isinstance(spec, dict):
        return None
    if "Ingress" not in (spec.get("policyTypes") or ["Ingress"]):
        return None
    rules = [*(spec.get("ingress") or ()), {"from": [unreachable.build_policy_peer(PROBE_PODS)]}]
    # An object's name has at most 253 characters, and must end with a letter or a digit.
    name = f"kubedrill-{item.name}"[:253].rstrip("-.")
    policy = stub(item["apiVersion"], item["kind"], name, item["metadata"]["namespace"])
    selector = spec.get("podSelector") or {}
    return objects.wrap_added_object(
        {**policy, "spec": {"podSelector": selector, "ingress": rules}}
    )
