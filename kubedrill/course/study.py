"""The order in which a learner should take the labs of the course."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from kubedrill.course.catalogue import CourseLab

# The names of the labs, with a paragraph for each level. Each level begins with labs that kubectl
# alone solves, followed by labs about nodes, and then about the control plane.
_ORDER = """
no-room nobody-behind cart-crashes log-lines settings node-port rollout-stuck drain-node
who-is-hungry static-pod pod-returns logs-fail pods-wait etcd-backup

robot-forbidden fast-nodes autoscale drain-waits disk-wanted new-class old-data
only-one-caller shop-closed ingress-route gateway-route dns-name names-unknown
helm-release overlay new-kind first-operator nobody-deploys
too-many runtime-lost never-created host-unfit half-answers join-refused never-more api-refuses

goes-back new-services after-upgrade upgrade-cluster
waits-for-itself since-midnight etcd-restore only-reads

one-in-three one-more-loss nothing-changes
"""


def sort_for_study(labs: Iterable[CourseLab]) -> list[CourseLab]:
    """Return labs in the order of study. A lab that is not listed comes last in its level."""
    positions = {name: position for position, name in enumerate(_ORDER.split())}
    return sorted(labs, key=lambda lab: (lab.level, positions.get(lab.name, len(positions))))


def list_upcoming(
    labs: Iterable[CourseLab], solved: Collection[str], open_lab: str = ""
) -> list[CourseLab]:
    """Return the unsolved labs in the order of study, except `open_lab`, which is in progress."""
    return [lab for lab in sort_for_study(labs) if lab.name not in solved and lab.name != open_lab]
