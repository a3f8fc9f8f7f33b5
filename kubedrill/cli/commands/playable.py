"""The rows of `doctor` on the events and drills that a host cannot play."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from kubedrill.config.node_kinds import CONTAINERS, KINDS
from kubedrill.faults import needs
from kubedrill.host.finding import DoctorFinding
from kubedrill.host.kernel import Feature
from kubedrill.rehearsal.play.events import EVENTS
from kubedrill.scenario import discovery

_EVENTS = "rehearse leaves them out, and refuses them in --event"
_DRILLS = "scenario --all skips them, and they are refused by name"


def findings(
    features: Sequence[Feature], no_vms: str, advice: Sequence[str]
) -> list[DoctorFinding]:
    """Return a row on the events, and one on kubedrill's own drills.

    Args:
        features: those of the kernel that containers get.
        no_vms: why this machine can have no VMs; '' if it can.
        advice: the ways to another kernel.
    """
    events = {name: event.kernel for name, event in EVENTS.items()}
    drills = {}
    without_vms = {}
    for drill in discovery.drills(discovery.own()):
        if not KINDS[drill.needs.get("provider", CONTAINERS)].virtual:
            drills[drill.name] = drill.kernel
        elif no_vms:
            without_vms[drill.name] = "no VMs"
    return [
        _row("events", events, features, {}, _EVENTS, advice),
        _row("drills", drills, features, without_vms, _DRILLS, advice),
    ]


def _row(
    title: str,
    wanted: Mapping[str, Sequence[str]],
    features: Sequence[Feature],
    impossible: Mapping[str, str],
    follows: str,
    advice: Sequence[str],
) -> DoctorFinding:
    """Judge events or drills by their needs. `impossible` has further ones, with their reasons."""
    refused = {}
    unknown = []
    for name, kernel in wanted.items():
        lacks = needs.lacks_of_kernel(features, kernel)
        if lacks:
            refused[name] = needs.describe(lacks)
        elif any(_is_unknown(need, features) for need in kernel):
            unknown.append(name)
    names_by_reason: dict[str, list[str]] = {}
    for name, reason in {**refused, **impossible}.items():
        names_by_reason.setdefault(reason, []).append(name)
    found = [f"not possible: {', '.join(names)} ({why})" for why, names in names_by_reason.items()]
    if unknown:
        found.append(f"unknown until nodes run: {', '.join(unknown)}")
    if not names_by_reason:
        return DoctorFinding(title, "; ".join(found) or "the kernel has all that they need", "ok")
    return DoctorFinding(
        title, "; ".join(found), "warn", "; ".join([follows, *advice]) if refused else ""
    )


def _is_unknown(need: str, features: Sequence[Feature]) -> bool:
    return any(feature.state == "unknown" for feature in needs.features_of(need, features))
