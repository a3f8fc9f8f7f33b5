"""Tell the user which of their objects were lost when a drill rolled the cluster back.

Restoring an etcd snapshot or a checkpoint discards what was changed in between. So an inventory of
the user's objects is taken when the state is saved, just before it is restored, and at the end.
"""

import contextlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple, Protocol

from kubedrill.cluster.kube import inventory
from kubedrill.cluster.kube.client import Kube
from kubedrill.cluster.kube.components import storage
from kubedrill.cluster.kube.inventory import CLAIM_KIND, Change, ClusterObjects, Identity
from kubedrill.cluster.kube.volumes import is_below
from kubedrill.cluster.nodes.base import Node
from kubedrill.cluster.operate.data import node_files
from kubedrill.drill.faults.control_plane.etcd import EtcdSnapshot, LoseQuorum
from kubedrill.drill.faults.model import ClusterUndo, Fault, NotUndone, PutBack
from kubedrill.drill.run.observer import RecordView
from kubedrill.system import live_line
from kubedrill.system.errors import KubedrillError

_SNAPSHOT = "snapshot"
_CHECKPOINT = "checkpoint"
# A note lists at most this many objects. The report lists all.
_NAMED_AT_MOST = 10
# Seconds for which an inventory waits for the API. A drill may have broken it for good.
_INVENTORY_TIMEOUT = 10
# For each kind of change after the save: what the rollback has made of these objects.
_OUTCOMES: Mapping[Change, str] = {
    "created": "gone",
    "changed": "back in their old state",
    "deleted": "back again",
}


class _RestoringLab(Protocol):
    """What `Rollbacks` needs of `Lab`."""

    api: Kube
    shared: bool

    @property
    def record(self) -> RecordView: ...

    def control_planes(self) -> list[Node]: ...

    def workers(self) -> list[Node]: ...

    def read[T](self, read: Callable[[], T], *, within: float = ...) -> T: ...

    def fact(self, name: str, value: object) -> None: ...

    def say(self, text: str) -> None: ...


class _Rollback(NamedTuple):
    """One rollback. An inventory is None if the API did not respond.

    Args:
        source: 'snapshot' or 'checkpoint'.
        saved: the inventory when the state was saved.
        before_restore: the inventory just before the restore.
    """

    source: str
    saved: ClusterObjects | None
    before_restore: ClusterObjects | None


class Rollbacks:
    """The restores of one run. `Lab` reports each fault here, so no drill has to."""

    def __init__(self, lab: _RestoringLab) -> None:
        self._lab = lab
        # A hook that raises if the user has not allowed a change. consent.py replaces this default.
        self.require_consent: Callable[[Fault | ClusterUndo], None] = lambda _: None
        self._at_snapshot: ClusterObjects | None = None
        self._rollbacks: list[_Rollback] = []

    def prepare(self, fault: Fault) -> None:
        """Check consent for the next fault, and take an inventory if it saves or destroys etcd."""
        if isinstance(fault, NotUndone):
            fault = fault.fault
        self.require_consent(fault)
        # A shared cluster refuses these faults anyway.
        if self._lab.shared:
            return
        if isinstance(fault, EtcdSnapshot):
            self._at_snapshot = self._take_inventory()
        elif isinstance(fault, LoseQuorum):
            # Losing the quorum destroys etcd's data, so a restore of the snapshot follows.
            self._rollbacks.append(_Rollback(_SNAPSHOT, self._at_snapshot, self._take_inventory()))

    @contextlib.contextmanager
    def recording_losses(self, undo: ClusterUndo) -> Iterator[None]:
        """Record the user's objects around a block, if its undo restores a checkpoint."""
        if not isinstance(undo, PutBack):
            yield
            return
        saved = self._take_inventory()
        try:
            yield
        finally:
            self._rollbacks.append(_Rollback(_CHECKPOINT, saved, self._take_inventory()))

    def describe_losses(self) -> list[str]:
        """Return a note for each kind of loss. Call this once all faults are undone."""
        notes = []
        current = self._take_inventory() if self._rollbacks else None
        for source, saved, before_restore in self._rollbacks:
            if saved is None or before_restore is None:
                notes.append(f"changes after the {source} are lost; the API did not tell which")
                continue
            lost = inventory.list_lost_changes(saved, before_restore, current)
            notes += self._describe_objects(source, lost)
            # After an etcd restore, volumes may not match their claims. A checkpoint restores the
            # disks, too.
            if source == _SNAPSHOT:
                notes += self._describe_claims(lost, saved, before_restore)
            unread = ", ".join(sorted(saved.unread | before_restore.unread))
            if unread:
                notes.append(f"changes after the {source} are lost, and not listed for: {unread}")
            summary = "no loss of yours was found" if not lost else "losses of yours were found"
            self._lab.say(f"{summary}; writes while the {source} was restored are lost unlisted")
        return notes

    def _take_inventory(self) -> ClusterObjects | None:
        lab = self._lab
        with contextlib.suppress(KubedrillError), live_line.waiting_for("a list of your objects"):
            return lab.read(lambda: inventory.take_inventory(lab.api), within=_INVENTORY_TIMEOUT)
        return None

    def _describe_objects(self, source: str, lost: Mapping[Identity, Change]) -> Iterator[str]:
        """Yield a short note for each kind of lost change, and add the full list to the report."""
        for change, outcome in _OUTCOMES.items():
            names = [str(identity) for identity, kind in lost.items() if kind == change]
            if not names:
                continue
            title = f"{change} after the {source}, and now {outcome}"
            earlier = self._lab.record.facts.get(title)
            self._lab.fact(title, ", ".join([earlier, *names] if earlier else names))
            if len(names) > _NAMED_AT_MOST:
                names[_NAMED_AT_MOST:] = [f"and {len(names) - _NAMED_AT_MOST} more in the report"]
            yield f"{title}: {', '.join(names)}"

    def _describe_claims(
        self, lost: Mapping[Identity, Change], saved: ClusterObjects, before_restore: ClusterObjects
    ) -> list[str]:
        """Return notes on the PersistentVolumeClaims among the lost changes."""
        claims = [identity for identity in lost if identity.kind == CLAIM_KIND]
        if not claims:
            return []
        try:
            directories = self._list_directories()
        except KubedrillError as error:
            return [f"volumes may no longer match their claims, and were not read: {error.what}"]
        notes: list[str] = []
        for claim in claims:
            notes += _describe_claim(claim, saved, before_restore, directories)
        return notes

    def _list_directories(self) -> list[str]:
        """Return NODE:PATH of each volume that has files."""
        directories = []
        for node in (*self._lab.control_planes(), *self._lab.workers()):
            for path in node_files.list_filled(node, storage.FOLDER):
                directories.append(f"{node.name}:{path}")
        return directories


def _describe_claim(
    claim: Identity,
    saved: ClusterObjects,
    before_restore: ClusterObjects,
    directories: Sequence[str],
) -> Iterator[str]:
    """Yield notes on a PersistentVolumeClaim that no longer matches its data.

    A directory's name has the uid of its claim.
    """
    restored_claim = saved.objects.get(claim)
    lost_claim = before_restore.objects.get(claim)
    # It is the same claim before and after the restore, so its data is still in place.
    if restored_claim and lost_claim and restored_claim.uid == lost_claim.uid:
        return
    for directory in directories:
        if lost_claim and lost_claim.uid in directory:
            yield f"the files of the lost {claim} stay in {directory}"
    # The restore has brought back a deleted claim. With the reclaim policy Delete, its data may be
    # gone.
    volume = saved.volumes.get(restored_claim.uid) if restored_claim else None
    if restored_claim is None or volume is None or volume.policy != "Delete":
        return
    has_files = any(restored_claim.uid in directory for directory in directories)
    is_emptied = is_below(volume.path, storage.FOLDER) and not has_files
    if is_emptied or restored_claim.uid not in before_restore.volumes:
        yield f"the {claim} is Bound again, but its data was deleted"
    else:
        yield f"the {claim} is Bound again, but its data may have been deleted"
