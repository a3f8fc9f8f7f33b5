"""Install the old version of an application, release the new one, and go back."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Sequence

from kubedrill.application import objects
from kubedrill.application.metadata import key_of
from kubedrill.application.objects import Located
from kubedrill.errors import TimedOut
from kubedrill.judge.verdict import Inconclusive, Unmet
from kubedrill.kube.diagnosis import unreachable
from kubedrill.rehearsal.evidence import EventFailure, EventPart
from kubedrill.rehearsal.install import (
    adjustments,
    fitting,
    front_door,
    guards,
    release_damage,
)
from kubedrill.rehearsal.install.applier import Applier
from kubedrill.rehearsal.install.deployer import Deployer, FittedVersion
from kubedrill.rehearsal.install.startup import Startup
from kubedrill.rehearsal.plan.manifests import Manifests, stub, stub_of
from kubedrill.rehearsal.plan.new_version import OLD_FAILED
from kubedrill.rehearsal.plan.rehearsal_plan import RehearsalPlan
from kubedrill.rehearsal.play.application import Application
from kubedrill.rehearsal.play.setbacks import Unsettled
from kubedrill.rehearsal.play.witness import Witness
from kubedrill.scenario.lab import Lab
from kubedrill.scenario.user_services.diagnosis import PROBES

# Seconds in which requests must succeed once all pods are ready.
_RESPOND_SECONDS = 10
# Seconds for which the clients go on after a release has failed.
_SECONDS_AFTER_FAILURE = 4


class OldVersionFailed(Inconclusive):
    """The old version does not run here. That says nothing about the new one."""


class Release:
    """The two versions of a plan in a cluster."""

    def __init__(self, lab: Lab, installer: Applier, plan: RehearsalPlan) -> None:
        assert plan.upgrade, "this is the plan of a release"
        self._lab = lab
        self._installer = installer
        self._plan = plan
        self._upgrade = plan.upgrade
        self._application = Application(lab, installer.timeout, installer.secrets)
        self._excuse = ""
        self._fitted = self._fit()
        self._old = self._select(plan.manifests, is_old=True)
        self._new = self._select(plan.upgrade.manifests, is_old=False)
        self._deployer: Deployer | None = None
        self._original: release_damage.StoredState | None = None

    def install_old(self) -> tuple[Application, Startup]:
        """Install the old version, and wait until it is ready. Raise Inconclusive if it is not."""
        old = self._old
        new = self._new
        start = Startup(self._lab, self._application, old.objects, OLD_FAILED, OldVersionFailed)
        old = old._replace(objects=[*old.objects, *self._copy_routes(is_old=True)])
        new = new._replace(objects=[*new.objects, *self._copy_routes(is_old=False)])
        with start.blaming():
            self._deployer = self._installer.install_first(
                start, [old, new], self._fitted, "rehearsal"
            )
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
        all_rows = tuple(row.name for row in self._application.rows.all)
        part = EventPart(situation, lab.now(), all_rows)
        witness = Witness(lab, self._application, part)
        before = release_damage.read(lab)
        self._original = self._original or before
        yield part
        target = self._old if is_back else self._new
        excuse = "" if is_back else self._excuse
        start = Startup(lab, self._application, target.objects, excuse, witness=witness.look)
        try:
            with start.blaming():
                self._change(start, is_back=is_back)
            start.await_workloads(needs_pods=False)
        except Unmet:
            lab.hold(_SECONDS_AFTER_FAILURE)
            witness.look()
            raise
        self._application.await_old_pods()
        harms = release_damage.list_harms(self._original, before, release_damage.read(lab))
        if harms:
            texts = [harm.text for harm in harms]
            lab.say("; ".join(texts))
            keys = [key for harm in harms for key in harm.keys]
            raise Unsettled("; ".join(texts[:3]), EventFailure.HARMED, harms=keys)
        self._await_responses(witness, retired)

    def _await_responses(self, witness: Witness, retired: Sequence[str]) -> None:
        """Wait until the requests of all rows but the retired ones succeed, or raise Unsettled."""
        lab = self._lab

        def list_awaited() -> list[str]:
            return [row for row in witness.look() if row not in retired]

        with contextlib.suppress(TimedOut):
            lab.expect_quietly(list_awaited, lambda rows: (not rows, ""), within=_RESPOND_SECONDS)
            return
        failing = list_awaited()
        if failing:
            problem = f"all pods are ready, but requests still fail: {', '.join(failing)}"
            lab.say(problem)
            raise Unsettled(problem, EventFailure.STILL_FAILING, failing)

    def _change(self, start: Startup, *, is_back: bool) -> None:
        """Change the objects as the user's tool would, and the copies of routes along with them."""
        assert self._deployer, "the old version is installed"
        present, wanted = (self._new, self._old) if is_back else (self._old, self._new)
        routes = self._copy_routes(is_old=is_back)
        is_pending = routes != self._copy_routes(is_old=not is_back)
        before = self._read_routes(present) if is_pending else ""

        def follow_routes(*, is_done: bool = False) -> None:
            nonlocal is_pending
            if is_pending and (is_done or self._read_routes(present) != before):
                is_pending = False
                self._installer.apply(routes)

        self._deployer.change(start, present, wanted, is_back=is_back, meanwhile=follow_routes)
        follow_routes(is_done=True)

    def _read_routes(self, version: FittedVersion) -> str:
        """Return a text that changes with the user's own routes."""
        stubs = [stub_of(route) for route in version.manifests.inventory.routes]
        flags = ("--ignore-not-found", "--no-headers", "--output=custom-columns=:spec", "-f", "-")
        result = self._lab.kubectl("get", *flags, stdin=adjustments.as_yaml(stubs), check=False)
        return result.stdout

    def _fit(self) -> fitting.Fit:
        """Adapt both versions alike. Any difference would restart pods that a release does not."""
        old = self._plan.manifests
        new = self._upgrade.manifests
        old_objects, old_left_out = self._installer.select(old.with_later_hooks())
        new_objects, new_left_out = self._installer.select(new.with_later_hooks())
        # The old version has shown that the application runs without what both lack.
        dispensable = set(map(key_of, old_left_out))
        added = [item for item in new_left_out if key_of(item) not in dispensable]
        self._excuse = guards.find_excuse(added)
        for item in old_objects:
            item.is_old = True
        offer = adjustments.read_offer(self._lab)
        return fitting.fit([*old_objects, *new_objects], old.inventory, offer)

    def _select(self, manifests: Manifests, *, is_old: bool) -> FittedVersion:
        version_objects = [item for item in self._fitted.objects if item.is_old == is_old]
        admissions = filter(None, map(_admit_probes, version_objects))
        return FittedVersion(manifests, [*version_objects, *admissions])

    def _copy_routes(self, *, is_old: bool) -> list[Located]:
        """Return the routes of kubedrill's Traefik for one version."""
        new_doors = {door.name: door for door in self._upgrade.doors.all}
        doors = [door for door in self._plan.doors.all if door.needs_traefik]
        copies = []
        for number, door in enumerate(doors, 1):
            rule = front_door.copy_rule(door if is_old else new_doors[door.name], number)
            copies.append(objects.of_kubedrill(rule))
        return copies


def _admit_probes(item: Located) -> Located | None:
    """Return a copy of a NetworkPolicy that also admits the pods that measure. Policies add up."""
    spec = item.get("spec")
    if item["kind"] != "NetworkPolicy" or not isinstance(spec, dict):
        return None
    if "Ingress" not in (spec.get("policyTypes") or ["Ingress"]):
        return None
    rules = [*(spec.get("ingress") or ()), {"from": [unreachable.peer_of(PROBES)]}]
    name = f"kubedrill-{item.name}"[:253].rstrip("-.")
    policy = stub(item["apiVersion"], item["kind"], name, item["metadata"]["namespace"])
    selector = spec.get("podSelector") or {}
    return objects.of_kubedrill({**policy, "spec": {"podSelector": selector, "ingress": rules}})
