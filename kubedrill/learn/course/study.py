"""A learner's way through the labs: their order, the open lab, and the solved ones."""

import json
import shlex
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

from pydantic import FiniteFloat

from kubedrill.cluster.operate import fault_journals
from kubedrill.learn.course.catalogue import CourseLab
from kubedrill.system import formats, paths
from kubedrill.system.errors import KubedrillError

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


@dataclass(frozen=True)
class LabProgress:
    """The learner's progress in the lab that is open in a cluster.

    Args:
        lab: the name of the lab.
        since: the timestamp at which the lab began; 0 while it is being prepared or undone.
        hints: how many hints the learner has asked for.
        solved: the timestamp at which all checks first passed; 0 until then.
        peeked: whether the learner read the solution before solving the lab.
        worked: what worked before the lab, from `regressions.record`.
    """

    lab: str
    since: float
    hints: int = 0
    solved: float = 0.0
    peeked: bool = False
    worked: Mapping[str, str] = field(default_factory=dict)

    @classmethod
    def with_stopped_clock(cls, lab: str) -> LabProgress:
        """Return the progress in a lab that is being prepared."""
        return cls(lab, since=0.0)

    @property
    def is_clock_running(self) -> bool:
        """Whether the lab has begun, rather than being prepared or undone."""
        return bool(self.since)

    @property
    def is_solved(self) -> bool:
        """Whether all checks have passed once."""
        return bool(self.solved)


def load_progress(cluster: str) -> LabProgress | None:
    """Return the progress in the lab that is open in a cluster; None if no lab is open."""
    file = fault_journals.lab_file(cluster)
    return read_state(file, LabProgress) if file.exists() else None


def read_state[State](
    file: Path, kind: type[State], migrate: Callable[[dict[str, Any]], object] = dict
) -> State:
    """Return the content of one of the course's files."""
    try:
        content = formats.read_json(file)
        formats.pop_number(content, str(file))
        return formats.find_adapter(kind).validate_python(migrate(content))
    except formats.NewerFormat:
        raise
    except (*formats.DAMAGE, StopIteration) as error:
        raise KubedrillError(
            f"your progress in the course cannot be read: {file}",
            evidence=str(error).splitlines()[:3],
            todo=[f"set it aside: {shlex.join(['mv', str(file), f'{file}.broken'])}"],
        ) from error


def save_progress(cluster: str, progress: LabProgress) -> None:
    paths.write_atomically(fault_journals.lab_file(cluster), json.dumps(asdict(progress)))


def load_best_times() -> Mapping[str, float]:
    """Return the labs that this user has solved, each with the seconds of the fastest repair."""
    file = _solved_labs_file()
    return read_state(file, dict[str, FiniteFloat]) if file.exists() else {}


def record_solved(progress: LabProgress) -> None:
    """Remember that a lab was solved, unless its solution was read first."""
    if progress.peeked:
        return
    seconds = progress.solved - progress.since
    best_times = dict(load_best_times())
    best_times[progress.lab] = min(seconds, best_times.get(progress.lab, seconds))
    paths.write_atomically(_solved_labs_file(), json.dumps(best_times, indent=1))


def _solved_labs_file() -> Path:
    return paths.state() / "solved-labs.json"
