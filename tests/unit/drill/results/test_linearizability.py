"""Histories of single objects, judged by Porcupine itself."""

import json
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from kubedrill.drill.judge import requirements
from kubedrill.drill.judge.load import HostLoad
from kubedrill.drill.judge.record import CheckedDemand, RunRecord
from kubedrill.drill.results import linearizability, porcupine, run_files
from kubedrill.drill.results.linearizability import (
    MISSING_VALUE,
    Judgement,
    Operation,
    summarize_numbers,
)
from kubedrill.drill.results.run import Outcome, Requirement, Restored, Run
from kubedrill.drill.run import record_files
from kubedrill.drill.run.rejudge import rejudge
from kubedrill.system.errors import KubedrillError

ONE, TWO, THREE = summarize_numbers((1,)), summarize_numbers((1, 5)), summarize_numbers((1, 5, 9))


def wrote(
    before: str, after: str, start: float, revision: int | None = None, outcome: Outcome = "ok"
) -> Operation:
    return Operation(
        "list", "api-write", "cas", start, start + 0.5, outcome, before, after, revision=revision
    )


def saw(seen: str, start: float, revision: int | None = None, key: str = "list") -> Operation:
    return Operation(
        key, "api-read", "read", start, start + 0.5, "ok", seen=seen, revision=revision
    )


# Three writes and what readers saw of them; the answer to the last write never came.
GOOD = (
    saw(MISSING_VALUE, 0),
    wrote(MISSING_VALUE, ONE, 1, 11),
    saw(ONE, 2, 11),
    wrote(ONE, TWO, 3, 12),
    saw(TWO, 4, 12),
    wrote(TWO, THREE, 5, outcome="unknown"),
    saw(TWO, 6, 12),
    saw(THREE, 7, 13),
)

Check = Callable[..., Judgement]


@pytest.fixture
def check(tmp_path: Path) -> Check:
    """Asks the real checker."""
    lines: list[str] = []

    def asked(
        operations: Sequence[Operation], restored: Restored | None = None, **settings: Any
    ) -> Judgement:
        return porcupine.check(operations, restored, tmp_path, lines.append, **settings)

    return asked


class TestValues:
    def test_nothing_is_the_value_of_what_is_not_there(self) -> None:
        assert summarize_numbers(()) == MISSING_VALUE

    def test_each_list_has_another(self) -> None:
        lists = [(), (1,), (15,), (1, 5), (5, 1), (1, 5, 9), (1, 9), (2, 5, 9)]
        assert len({summarize_numbers(numbers) for numbers in lists}) == len(lists)

    def test_it_says_what_it_is(self) -> None:
        assert summarize_numbers((1, 5, 9)).startswith("3 numbers up to 9 (")


class TestChecker:
    def test_a_history_that_can_be(self, check: Check, tmp_path: Path) -> None:
        (tmp_path / porcupine.PICTURE).write_text("of an earlier judgement")
        judged = check(GOOD)
        assert judged == Judgement(
            "linearizable", "1 objects, 5 reads, 2 writes acknowledged, 1 of unknown outcome", 5, 2
        )
        assert not (tmp_path / porcupine.PICTURE).exists()

    @pytest.mark.parametrize(
        ("place", "instead", "expected"),
        [
            pytest.param(
                4,
                saw(ONE, 4),
                f"a read that saw '{ONE}' (api-read, 4.00 to 4.50 s)",
                id="a stale read",
            ),
            pytest.param(4, saw(MISSING_VALUE, 4), "a read that saw nothing", id="a lost write"),
            pytest.param(
                7,
                saw(summarize_numbers((5,)), 7),
                f"a read that saw '{summarize_numbers((5,))}'",
                id="one write of several is lost",
            ),
            pytest.param(
                4, saw(THREE, 4), f"a read that saw '{THREE}'", id="what was not written yet"
            ),
            pytest.param(
                3, wrote(ONE, TWO, 3, outcome="failed"), f"a read that saw '{TWO}'", id="undead"
            ),
            pytest.param(
                5,
                wrote(ONE, THREE, 5),
                f"a write that changed '{ONE}' to '{THREE}'",
                id="a wrong condition",
            ),
        ],
    )
    def test_a_history_that_cannot_be(
        self, check: Check, tmp_path: Path, place: int, instead: Operation, expected: str
    ) -> None:
        judged = check((*GOOD[:place], instead, *GOOD[place + 1 :]))
        assert judged.result == "not linearizable"
        assert " operations on list " in judged.measured
        assert expected in judged.measured
        assert "<html" in (tmp_path / porcupine.PICTURE).read_text()

    def test_a_write_of_unknown_outcome_may_be_done_late_or_never_but_not_undone(
        self, check: Check
    ) -> None:
        assert check(GOOD[:-1]).result == "linearizable"
        assert check((*GOOD, saw(TWO, 8))).result == "not linearizable"

    def test_objects_are_judged_one_by_one(self, check: Check) -> None:
        assert check((*GOOD, saw(MISSING_VALUE, 8, key="other"))).result == "linearizable"
        judged = check((*GOOD, saw(ONE, 8, key="other")))
        assert (
            "0 operations on other fit into one order, which ends with nothing" in judged.measured
        )

    def test_what_is_not_decided_in_time_is_reported_as_such(self, check: Check) -> None:
        at_once = [
            Operation("list", "us", "restore", 0, 9, "ok", after=str(number % 31))
            for number in range(60)
        ]
        judged = check([*at_once, saw("nowhere", 1)], timeout=0.2)
        assert judged.result == "unknown"
        assert "not decided within 0.2 s (list)" in judged.measured

    def test_what_it_does_not_understand_is_an_error(self, check: Check) -> None:
        with pytest.raises(KubedrillError, match="could not read") as caught:
            check([replace(GOOD[0], end=-1.0)])
        assert "1000000000 ns before it starts" in str(caught.value)


class TestRestore:
    AFTER = (
        saw(TWO, 12, 12),
        wrote(TWO, summarize_numbers((1, 5, 13)), 13, 40),
        saw(summarize_numbers((1, 5, 13)), 14, 40),
    )

    def test_what_was_younger_than_the_snapshot_may_be_lost(self, check: Check) -> None:
        assert check((*GOOD, *self.AFTER)).result == "not linearizable"
        assert check((*GOOD, *self.AFTER), Restored(12, 9.0)).result == "linearizable"

    def test_not_more_than_that(self, check: Check) -> None:
        """The snapshot is older than its owner believes."""
        assert check((*GOOD, *self.AFTER), Restored(13, 9.0)).result == "not linearizable"

    def test_not_before_it_was_restored(self, check: Check) -> None:
        assert check((*GOOD, *self.AFTER), Restored(12, 12.7)).result == "not linearizable"

    def test_each_object_becomes_what_it_was(self) -> None:
        operations = (
            *GOOD,
            saw(ONE, 3, 5, key="other"),
            saw(TWO, 4, 20, key="other"),
            saw(TWO, 4, 20, key="young"),
        )
        added = linearizability.add_restores(operations, Restored(12, 9.0))[len(operations) :]
        assert [(one.key, one.after, one.start, one.end) for one in added] == [
            ("list", TWO, 9.0, 9.0),
            ("other", ONE, 9.0, 9.0),
            ("young", MISSING_VALUE, 9.0, 9.0),
        ]
        assert {one.kind for one in added} == {"restore"}

    def test_nothing_was_restored(self) -> None:
        assert linearizability.add_restores(GOOD, None) == GOOD
        assert linearizability.add_restores((), Restored(12, 9.0)) == ()


class TestRule:
    def test_met(self) -> None:
        one = requirements.linearizable(Judgement("linearizable", "all of it", 5, 2))
        assert one == Requirement(
            "one order explains all reads and writes of each object",
            "all of it",
            True,
            {"kind": "linearizable"},
            found={"operations": 7},
        )
        assert requirements.describe_undecided([one]) == []

    @pytest.mark.parametrize(("reads", "writes"), [(0, 2), (5, 0), (0, 0)])
    def test_an_empty_history_is_no_pass(self, reads: int, writes: int) -> None:
        assert not requirements.linearizable(Judgement("linearizable", "", reads, writes)).ok

    def test_not_met(self) -> None:
        one = requirements.linearizable(Judgement("not linearizable", "stale", 5, 2))
        assert (
            one.ok,
            requirements.describe_undecided([one]),
            requirements.is_proven_failure(one),
        ) == (False, [], True)

    def test_undecided(self) -> None:
        one = requirements.linearizable(Judgement("unknown", "too long", 5, 2))
        assert not one.ok
        assert not requirements.is_proven_failure(one)
        assert requirements.describe_undecided([one]) == [
            "one order explains all reads and writes of each object: too long"
        ]

    def test_after_a_restore(self) -> None:
        restored = Restored(12, 9.0)
        one = requirements.linearizable(Judgement("linearizable", "", 5, 2), restored)
        assert one.rule["restored"] == {"revision": 12, "at": 9.0}


class TestASavedRun:
    @pytest.fixture
    def folder(self, tmp_path: Path) -> Path:
        """A run that passed."""
        (tmp_path / "samples").mkdir()
        linearizability.save(GOOD, tmp_path)
        requirement = requirements.linearizable(
            porcupine.check(GOOD, None, tmp_path, lambda _: None)
        )
        assert requirement.ok
        run = Run(
            "partition",
            "A drill",
            "passed",
            "all met",
            "2026-11-26T12:00:00+00:00",
            9.0,
            {},
            "v1.37.2",
            "here",
            requirements=(requirement,),
        )
        run_files.save(run, tmp_path)
        record_files.save(RunRecord((CheckedDemand(requirement),)), HostLoad(), tmp_path)
        return tmp_path

    def test_it_is_judged_the_same_again(self, folder: Path) -> None:
        saved, again = rejudge(folder)
        assert (saved.verdict, again.verdict) == ("passed", "passed")
        assert again.requirements == saved.requirements

    def test_what_was_saved_is_what_was_kept(self, folder: Path) -> None:
        assert linearizability.load(folder) == GOOD

    def test_a_read_that_was_made_stale_is_noticed(self, folder: Path) -> None:
        file = folder / linearizability.FILE
        lines = [json.loads(line) for line in file.read_text().splitlines()]
        lines[4]["seen"] = ONE
        file.write_text("".join(json.dumps(line) + "\n" for line in lines))
        _, again = rejudge(folder)
        assert again.verdict == "failed"
        assert f"a read that saw '{ONE}' (api-read, 4.00 to 4.50 s)" in again.reason

    def test_fewer_operations_than_it_had_are_refused(self, folder: Path) -> None:
        linearizability.save([one for one in GOOD if one.after != ONE], folder)
        with pytest.raises(KubedrillError, match=r"operations\.jsonl is cut off"):
            rejudge(folder)

    def test_what_cannot_be_decided_is_inconclusive(
        self, folder: Path, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setattr(
            porcupine, "check", lambda *_: Judgement("unknown", "not decided", 5, 2)
        )
        _, again = rejudge(folder)
        assert again.verdict == "inconclusive"
        assert "not decided" in again.reason
