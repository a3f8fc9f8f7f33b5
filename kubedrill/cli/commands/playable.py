"""The rows of `doctor` on the events and drills that a host cannot play."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from kubedrill.config.node_kinds import CONTAINERS, KINDS
from kubedrill.faults import needs
from kubedrill.host.finding import DoctorFinding
from kubedrill.host.kernel import Feature
from kubedrill.rehearsal.play.events import EVENTS
from kubedrill.scenario import discovery

# The column "what follows", if the kernel lacks something that events or drills need.
_EVENTS_CONSEQUENCE = "rehearse leaves them out, and refuses them in --event"
_DRILLS_CONSEQUENCE = "scenario --all skips them, and they are refused by name"


def findings(
    features: Sequence[Feature], no_vms: str, advice: Sequence[str]
) -> list[DoctorFinding]:
    """Return a row on the events, and one on kubedrill's own drills.

    Args:
        features: those of the kernel that containers get.
        no_vms: why this machine can have no VMs; '' if it can.
        advice: the ways to another kernel.
    """
    needs_by_event = {name: event.kernel for name, event in EVENTS.items()}
    needs_by_drill = {}
    without_vms = {}
    for drill in discovery.drills(discovery.own()):
        if not KINDS[drill.needs.get("provider", CONTAINERS)].virtual:
            needs_by_drill[drill.name] = drill.kernel
        elif no_vms:
            without_vms[drill.name] = "no VMs"
    return [
        _build_row("events", needs_by_event, features, {}, _EVENTS_CONSEQUENCE, advice),
        _build_row("drills", needs_by_drill, features, without_vms, _DRILLS_CONSEQUENCE, advice),
    ]


def _build_row(
    title: str,
    needs_by_name: Mapping[str, Sequence[str]],
    features: Sequence[Feature],
    impossible: Mapping[str, str],
    consequence: str,
    advice: Sequence[str],
) -> DoctorFinding:
    """Return the row that says which events or drills this kernel does not support.

    Args:
        impossible: further ones that cannot run here, each with its reason.
    """
    refused = {}
    undecided = []
    for name, kernel_needs in needs_by_name.items():
        missing_features = needs.lacks_of_kernel(features, kernel_needs)
        if missing_features:
            refused[name] = needs.describe(missing_features)
        elif any(_is_unknown(need, features) for need in kernel_needs):
            undecided.append(name)

    names_by_reason: dict[str, list[str]] = {}
    for name, reason in {**refused, **impossible}.items():
        names_by_reason.setdefault(reason, []).append(name)
    remarks = []
    for reason, names in names_by_reason.items():
        remarks.append(f"not possible: {', '.join(names)} ({reason})")
    if undecided:
        remarks.append(f"unknown until nodes run: {', '.join(undecided)}")
    summary = "; ".join(remarks)
    if not names_by_reason:
        return DoctorFinding(title, summary or "the kernel has all that they need", "ok")
    next_steps = "; ".join([consequence, *advice]) if refused else ""
    return DoctorFinding(title, summary, "warn", next_steps)


def _is_unknown(need: str, features: Sequence[Feature]) -> bool:
    return any(feature.state == "unknown" for feature in needs.features_of(need, features))
