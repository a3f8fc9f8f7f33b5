"""Compare the writes of a run with what etcd holds at its end. A lost write fails at any load."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from kubedrill.results.run import Outcome, Restored


@dataclass(frozen=True)
class Write:
    """A compare-and-set write that appends its unique number to one object.

    The outcome 'failed' means that it certainly was not done.
    """

    number: int
    start: float
    end: float
    outcome: Outcome
    revision: int | None = None


@dataclass(frozen=True)
class WritesCheck:
    """The writes of a run against the content of the store. The tuples hold their numbers.

    Args:
        reordered: (earlier, later): pairs that the store holds, or acknowledged, in the opposite
            order.
        unknown_found: how many writes of unknown outcome are in the store. They may be there or
            not.
        undead: in the store, although they failed, or are newer than the restored snapshot.
        unrecorded: in the store, but not in the ledger: the record of the run was cut off.
        rolled_back: acknowledged, but missing because the store was restored from an older
            snapshot.
    """

    acknowledged: int
    lost: tuple[int, ...]
    reordered: tuple[tuple[int, int], ...]
    unknown: int
    unknown_found: int
    undead: tuple[int, ...] = ()
    unrecorded: tuple[int, ...] = ()
    rolled_back: tuple[int, ...] = ()

    @property
    def intact(self) -> bool:
        """Whether no acknowledged write is lost or out of order, and no other write is undead."""
        return not (self.lost or self.reordered or self.undead)


def lost_writes(
    writes: Iterable[Write], found: Mapping[str, Sequence[int]], restored: Restored | None = None
) -> WritesCheck:
    """Compare the ledger of all writes with the numbers that each object holds at the end."""
    ledger = {write.number: write for write in writes}
    stored = {number for numbers in found.values() for number in numbers}
    by_outcome: dict[Outcome, set[int]] = {"ok": set(), "failed": set(), "unknown": set()}
    for write in ledger.values():
        by_outcome[write.outcome].add(write.number)
    revisions = {
        write: write.revision
        for write in ledger.values()
        if write.outcome == "ok" and write.revision
    }
    undone = set()
    for write, revision in revisions.items():
        if restored and revision > restored.revision and write.end <= restored.at:
            undone.add(write.number)
    swapped = {pair for numbers in found.values() for pair in _list_swapped(numbers, ledger)}
    return WritesCheck(
        acknowledged=len(by_outcome["ok"]),
        lost=tuple(sorted(by_outcome["ok"] - stored - undone)),
        reordered=tuple(sorted({*swapped, *_list_stale_revisions(revisions)})),
        unknown=len(by_outcome["unknown"]),
        unknown_found=len(by_outcome["unknown"] & stored),
        undead=tuple(sorted((by_outcome["failed"] | undone) & stored)),
        unrecorded=tuple(sorted(stored - set(ledger))),
        rolled_back=tuple(sorted(undone - stored)),
    )


def _list_swapped(numbers: Sequence[int], ledger: Mapping[int, Write]) -> Iterator[tuple[int, int]]:
    """Yield the numbers that an object holds twice, or behind a write that began after their end.

    That goes for unknown outcomes, too: after a later write, an earlier one cannot meet its
    condition.
    """
    for position, number in enumerate(numbers):
        if number in numbers[:position]:
            yield number, number
    latest: Write | None = None
    for write in filter(None, map(ledger.get, numbers)):
        if latest and write is not latest and write.end <= latest.start:
            yield write.number, latest.number
        if latest is None or write.start > latest.start:
            latest = write


def _list_stale_revisions(revisions: Mapping[Write, int]) -> Iterator[tuple[int, int]]:
    """Yield pairs of writes whose second began after the first ended, but got no later revision."""
    unfinished = sorted(revisions, key=lambda write: -write.end)
    newest: Write | None = None
    for write in sorted(revisions, key=lambda write: write.start):
        while unfinished and unfinished[-1].end < write.start:
            finished = unfinished.pop()
            if newest is None or revisions[finished] > revisions[newest]:
                newest = finished
        if newest and revisions[write] <= revisions[newest]:
            yield newest.number, write.number
