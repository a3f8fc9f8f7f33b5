"""Compare the writes of a run with what etcd holds at its end. A lost write fails at any load."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from kubedrill.results.run import Outcome, Restored


@dataclass(frozen=True)
class Write:
    """One numbered compare-and-set write.

    Args:
        number: never used twice in a run.
        start: when the write began, in seconds of the run.
        end: when the write was answered or given up.
        outcome: ok: acknowledged; failed: certainly not done; unknown: may have been done.
        revision: the store's revision that an acknowledged write made; None if unknown.
    """

    number: int
    start: float
    end: float
    outcome: Outcome
    revision: int | None = None


@dataclass(frozen=True)
class WritesCheck:
    """Result of comparing the writes of a run with the content of the store.

    Args:
        lost: numbers of acknowledged writes that are missing at the end.
        reordered: (earlier, later): pairs of numbers that the store holds, or acknowledged, in the opposite order.
        unknown: how many writes have an unknown outcome. Such a write may be in the store or not; neither is an error.
        unknown_found: how many of these are in the store.
        undead: numbers that are in the store although the write certainly failed, or although it is newer than the
            snapshot that the store was restored from. The store or the probe is wrong.
        unrecorded: numbers that are in the store, but in no ledger: the record of the run was cut off.
        rolled_back: numbers of acknowledged writes that are missing because the store was restored from an older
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
        """Whether no acknowledged write is lost or out of order, and the store has no write that cannot be there."""
        return not (self.lost or self.reordered or self.undead)


def lost_writes(
    writes: Iterable[Write], found: Mapping[str, Sequence[int]], restored: Restored | None = None
) -> WritesCheck:
    """Compare the ledger of writes with the content of the store at the end.

    Args:
        writes: the ledger: all writes of the run, whatever their outcome.
        found: {object: numbers in it, in its order}, read after the drill. Each write appended its number to one
            object, on the condition that nobody had changed the object.
        restored: the restore during the run, if there was one. Writes that are newer than the snapshot, and were
            acknowledged before the restore, cannot be in the store.
    """
    ledger = {write.number: write for write in writes}
    there = {number for numbers in found.values() for number in numbers}
    by_outcome: dict[Outcome, set[int]] = {"ok": set(), "failed": set(), "unknown": set()}
    for write in ledger.values():
        by_outcome[write.outcome].add(write.number)
    swapped = {pair for numbers in found.values() for pair in _swapped(numbers, ledger)}
    younger = {
        write.number
        for write in ledger.values()
        if restored is not None
        and write.outcome == "ok"
        and write.revision is not None
        and write.revision > restored.revision
        and write.end <= restored.at
    }
    return WritesCheck(
        acknowledged=len(by_outcome["ok"]),
        lost=tuple(sorted(by_outcome["ok"] - there - younger)),
        reordered=tuple(sorted(swapped | _back_in_time(ledger.values()))),
        unknown=len(by_outcome["unknown"]),
        unknown_found=len(by_outcome["unknown"] & there),
        undead=tuple(sorted((by_outcome["failed"] | younger) & there)),
        unrecorded=tuple(sorted(there - set(ledger))),
        rolled_back=tuple(sorted(younger - there)),
    )


def _swapped(numbers: Sequence[int], ledger: Mapping[int, Write]) -> Iterable[tuple[int, int]]:
    """Yield pairs of writes that an object holds in the wrong order, and numbers that it holds twice.

    The order is wrong if the second write of a pair had ended before the first one began. This holds for writes of
    unknown outcome, too: once a later write was done, the object has changed, and a write that was given up before can
    no longer meet its condition.
    """
    latest: Write | None = None
    for position, number in enumerate(numbers):
        if number in numbers[:position]:
            yield (number, number)
        write = ledger.get(number)
        if write is None:
            continue
        if latest is not None and write.number != latest.number and write.end <= latest.start:
            yield (write.number, latest.number)
        if latest is None or write.start > latest.start:
            latest = write


def _back_in_time(writes: Iterable[Write]) -> set[tuple[int, int]]:
    """Return pairs of acknowledged writes whose second one began after the first one's end, at no later revision."""
    known = [(write, write.revision) for write in writes if write.outcome == "ok" and write.revision is not None]
    by_end = sorted(known, key=lambda item: item[0].end)
    pairs: set[tuple[int, int]] = set()
    done = 0
    newest: tuple[int, Write] | None = None
    for write, revision in sorted(known, key=lambda item: item[0].start):
        while done < len(by_end) and by_end[done][0].end < write.start:
            ended, at = by_end[done]
            if newest is None or at > newest[0]:
                newest = (at, ended)
            done += 1
        if newest is not None and revision <= newest[0]:
            pairs.add((newest[1].number, write.number))
    return pairs
