"""Step 2, second half: apply the user's objects for the time of one run."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from kubedrill.application.objects import Located, as_manifests
from kubedrill.clusters.user_manifests import UserManifests
from kubedrill.errors import KubedrillError
from kubedrill.faults import user_data
from kubedrill.faults.changes import Objects
from kubedrill.faults.model import Map
from kubedrill.faults.model import Plan as FaultPlan
from kubedrill.kube.network import to_yaml
from kubedrill.kube.objects import Object
from kubedrill.rehearsal import adjustments, guards
from kubedrill.rehearsal.guards import Key
from kubedrill.rehearsal.reading import Plan
from kubedrill.rehearsal.running import Application
from kubedrill.rehearsal.site import Site
from kubedrill.scenario.lab import Lab
from kubedrill.scenario.measure import duration
from kubedrill.scenario.run_verdict import Unmet

_REFUSED = "the API refuses the manifests"


@dataclass(frozen=True)
class _Removal(Objects):
    """Deletes objects when it is undone. The journal has only their names: they may be Secrets."""

    sentence = "apply the application of a rehearsal"

    def plans(self, cluster: Map, mark: str) -> tuple[FaultPlan, ...]:
        return tuple(replace(plan, inject=()) for plan in super().plans(cluster, mark))


@contextlib.contextmanager
def install(lab: Lab, plan: Plan, site: Site, *, stays: bool) -> Iterator[Application]:
    """Yield the application once it is ready, and remove it afterwards unless it `stays`.

    Raises:
        Inconclusive: the user's cluster has one of the objects, or data that a drain would delete.
        Unmet: the API refuses an object, or a workload does not start.
    """
    application = Application(lab, plan.probes, duration(plan.settings.timeout))
    for note in plan.notes:
        lab.note(note)
    objects, new_objects = _examine_cluster(lab, plan, site)
    with contextlib.ExitStack() as undo:
        if new_objects and not stays:
            undo.enter_context(adjustments.journalled(lab, _Removal(_yaml(new_objects))))
        undo.enter_context(adjustments.spare_dns(lab, move_back=site.borrowed))
        undo.enter_context(adjustments.shorten_conntrack(lab))
        _apply(lab, objects, site)
        application.await_start()
        for probe in plan.probes.values():
            lab.add_service(probe)
        lab.say(f"probes: {', '.join(probe.name for probe in plan.probes.values())}")
        undo.enter_context(adjustments.admit_probes(lab, plan.probes.values()))
        yield application


def _examine_cluster(lab: Lab, plan: Plan, site: Site) -> tuple[list[Located], list[Object]]:
    """Return the objects to apply, and the names of those that the cluster does not have yet."""
    versions = lab.kubectl_retrying("api-versions").stdout.split()
    served_groups = {version.rpartition("/")[0] for version in versions}
    objects = plan.manifests.to_apply(site.images)
    left_out = guards.lacking_crds(objects, served_groups)
    if left_out:
        kinds = sorted({item["kind"] for item in left_out})
        lab.note(f"left out, since the cluster lacks their CRDs: {', '.join(kinds)}")
    objects = guards.with_namespaces([item for item in objects if item not in left_out])

    stubs = [*guards.stubs_of(objects, served_groups), *plan.manifests.claims()]
    existing = _find_existing(lab, stubs)
    if site.borrowed:
        guards.require_no_conflict(existing)
        guards.require_no_data_loss(_lost_in_a_drain(lab))
        objects = [item for item in objects if not guards.exists(item, existing)]
    return objects, [item for item in stubs if not guards.exists(item, existing)]


def _find_existing(lab: Lab, stubs: Sequence[Object]) -> set[Key]:
    arguments = ("get", "--ignore-not-found", "--output=json", "--filename=-")
    result = lab.kubectl(*arguments, stdin=_yaml(stubs), check=False)
    if result.status:
        first_lines = result.stderr.strip().splitlines()[:5]
        raise Unmet(f"{_REFUSED}: {'; '.join(first_lines)}")
    if not result.stdout:
        return set()
    response = json.loads(result.stdout)
    # A single object comes without a list around it.
    return {Key.of(item) for item in response.get("items", [response])}


def _lost_in_a_drain(lab: Lab) -> list[str]:
    lost: list[str] = []
    for node in lab.workers():
        lost += user_data.evicted(lab.cluster, node.name)
    return lost


def _apply(lab: Lab, objects: Sequence[Located], site: Site) -> None:
    try:
        # The log of a run's commands must not get the Secrets.
        with site.console.keeping_no_commands():
            UserManifests(as_manifests(objects), site.console).finish(lab.cluster)
    except KubedrillError as error:
        raise Unmet(f"{_REFUSED}: {'; '.join(error.evidence) or error.what}") from error


def _yaml(objects: Sequence[Object]) -> str:
    return to_yaml([dict(item) for item in objects])
