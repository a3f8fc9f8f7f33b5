"""Decide which omissions of a run bear on its verdict: all, unless `_EXEMPTIONS` says why not."""

from collections.abc import Collection, Iterable
from dataclasses import replace
from enum import Enum
from typing import NamedTuple

from kubedrill.cluster.config.value_types import did_you_mean
from kubedrill.drill.judge.requirements import mark_undecided
from kubedrill.drill.results.doubts import Doubt, DoubtKind, Effect, OmissionKind
from kubedrill.drill.results.run import OF_APPLICATION, Requirement

# The `kind` of the requirement that an omission becomes.
OMISSION_KIND = "omission"


class DrillClaim(Enum):
    """What a pass would tell the user about production. It follows from what a run does."""

    CONTROL_PLANE = "the API outlasts a fault of the control plane"
    POD_NETWORK = "the network plugin does its work"
    UPGRADE = "the upgrade works, and keeps every setting"


class _Exemption(NamedTuple):
    """Why a kind of omission does not matter, and the one claim for which it does."""

    reason: str
    but_for: DrillClaim | None = None


_EXEMPTIONS: dict[OmissionKind | DoubtKind, _Exemption] = {
    # What a twin, or a cluster from a file of kubeadm, lacks.
    "setting": _Exemption(
        "it concerns production's servers, secrets, hardware or size, and no fault goes through it"
    ),
    "edit": _Exemption("the same holds for a hand edit that the twin lacks", DrillClaim.UPGRADE),
    "unread-kubelets": _Exemption("their ConfigMap has the timers", DrillClaim.UPGRADE),
    "version": _Exemption("versions fail over alike, and the verdict says so", DrillClaim.UPGRADE),
    "plugin": _Exemption("Kubernetes moves pods alike with any plugin", DrillClaim.POD_NETWORK),
    "load-balancer": _Exemption("it acts only if an API server fails", DrillClaim.CONTROL_PLANE),
    # What the firewall has blocked.
    "pod-traffic": _Exemption("an application that meets its limits has not needed it"),
    "node-traffic": _Exemption("no step of the runbook has sent it"),
    # What a runbook does not get.
    "file": _Exemption("a step that needs it fails, or is an omission of its own"),
    "packages": _Exemption("downtime comes from the drains, restarts and reboots, which are real"),
    "binaries": _Exemption("the components are restarted all the same"),
    "roles": _Exemption("the runbook leaves these nodes out in production, too"),
    # What a rehearsal does not install, send or play.
    "object": _Exemption("the application has started without it"),
    "adapted": _Exemption("the same pods run, and the same faults hit them"),
    "request": _Exemption("the verdict speaks only of the requests that its table names"),
    "old-version": _Exemption("a release can harm only what works before it, and changes"),
    "zones": _Exemption("your cluster has none to lose, and the verdict says so"),
    # What a drill does differently.
    "timers": _Exemption("the drill's limits follow its timers, and yours follow production's"),
    "procedure": _Exemption("the verdict is on the drill's own procedure"),
    "shape": _Exemption("the cluster has no node for that, and the verdict says so"),
    "chosen": _Exemption("the verdict names only what was asked for"),
}


def explain_exemption(omission: Doubt, claims: Collection[DrillClaim]) -> str:
    """Return why an omission does not bear on a run with these claims; '' if it does."""
    exemption = _EXEMPTIONS.get(omission.kind)
    return exemption.reason if exemption and exemption.but_for not in claims else ""


def rate(omissions: Iterable[Doubt], claims: Collection[DrillClaim]) -> tuple[Doubt, ...]:
    """Return each omission once, with its exemption in a run with these claims."""
    rated = [replace(item, exemption=explain_exemption(item, claims)) for item in omissions]
    return tuple(dict.fromkeys(rated))


def list_requirements(rated: Iterable[Doubt], accepted_names: Collection[str]) -> list[Requirement]:
    """Return a requirement for each omission that bears on the verdict; met only if accepted."""
    bearing = [omission for omission in rated if omission.effect is not Effect.NONE]
    return [_as_requirement(omission, accepted_names) for omission in bearing]


def _as_requirement(omission: Doubt, accepted_names: Collection[str]) -> Requirement:
    is_harm = omission.effect is Effect.FAILS
    text = f"{'harm' if is_harm else 'not tested'}: {omission.name}"
    rule: dict[str, object] = {
        "kind": OMISSION_KIND,
        "omission": omission.kind,
        "name": omission.name,
    }
    if omission.name in accepted_names:
        return Requirement(text, f"accepted: {omission.text}", True, rule)
    if omission.kind == "failed-job":  # it may have needed a server behind the firewall
        return Requirement(text, omission.text, False, rule | OF_APPLICATION)
    requirement = Requirement(text, omission.text, False, rule, proven=is_harm)
    return requirement if is_harm else mark_undecided(requirement, "")


def describe_unused(names: Iterable[str], requirements: Collection[Requirement]) -> list[str]:
    """Return a note for each name of `--accept` that has accepted nothing."""
    accepted_names, open_names = list_accepted(requirements), list_open(requirements)
    return [
        f"--accept {name} had no effect: the verdict rests on nothing of that name"
        + (did_you_mean(name, open_names) if open_names else "")
        for name in names
        if name not in accepted_names
    ]


def list_accepted(requirements: Iterable[Requirement]) -> list[str]:
    return _list_names(item for item in requirements if item.ok)


def list_open(requirements: Iterable[Requirement]) -> list[str]:
    """Return the names of the omissions that keep a run from passing."""
    return _list_names(item for item in requirements if not item.ok)


def _list_names(requirements: Iterable[Requirement]) -> list[str]:
    names = [item.rule["name"] for item in requirements if item.kind == OMISSION_KIND]
    return list(dict.fromkeys(names))
