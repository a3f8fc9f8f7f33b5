"""What the tables and sentences say about controllers."""

from dataclasses import replace

import pytest
from rehearsed import measured

from kubedrill.drill.judge.findings import controllers
from kubedrill.drill.judge.findings.controllers import (
    ControllerRow,
    DeafPod,
    NoEvidence,
    Observation,
    ReactionTime,
    RestartCount,
    Unmeasured,
    as_requirement,
)
from kubedrill.drill.results.run import TableRecord

SOUND = ControllerRow("a/b", ("Pods",), 9, 9)


def deaf(kinds: str, pods: int = 1) -> ControllerRow:
    return replace(SOUND, after=None, deaf=(DeafPod("a/b-1", tuple(kinds), ""),) * pods)


@pytest.mark.parametrize(
    ("observation", "state", "text"),
    [
        (SOUND, "ok", "a/b watched again after 9 s (allowed: 9 s)"),
        (
            replace(SOUND, limit=5, known=12),
            "known",
            "a/b watched again after 9 s (allowed: 5 s, or 12 s by the baseline)",
        ),
        (
            deaf("ABC", 2),
            "failed",
            "a/b-1 no longer watches A, B and C, like 1 more of a/b (waited: 9 s)",
        ),
        (deaf("ABCD"), "failed", "a/b-1 no longer watches A, B, C and 1 more (waited: 9 s)"),
        (RestartCount("a/b", 1, 1), "ok", "a/b restarted once (allowed: 1)"),
        (RestartCount("a/b", 2, 1), "failed", "a/b restarted 2 times (allowed: 1)"),
        (ReactionTime("r", 1, 9, 9), "ok", '"r" took 9 s (allowed: 9 s)'),
        (ReactionTime("r", 1, None, 9), "failed", '"r" did not happen within 9 s'),
        (
            Unmeasured("a/b", NoEvidence.RARE),
            "not measured",
            "a/b was not measured: it reads too rarely",
        ),
    ],
)
def test_an_observation(observation: Observation, state: str, text: str) -> None:
    assert controllers.list_verdicts([as_requirement(observation)]) == [(observation, state)]
    assert observation.describe().partition(";")[0] == text


def test_the_tables_mark_what_failed() -> None:
    observations = [
        RestartCount("a/b", 2, 1),
        replace(SOUND, restarts=2, polls=True),
        replace(deaf("A"), name="a/c"),
        Unmeasured("a/d", NoEvidence.RARE),
        ReactionTime("r", 1, 10, 9),
        ReactionTime("s", None, None, 9, is_measured=False),
    ]
    requirements = tuple(map(as_requirement, observations))
    assert dict(controllers.list_tables(measured({}, requirements=requirements))) == {
        controllers.CONTROLLER_COLUMNS: [
            ["a/b", "Pods (polls)", "9 s", "2: FAIL"],
            ["a/c", "A and 1 more", "never: FAIL", ""],
            ["a/d", "(it reads too rarely)", "not measured", ""],
        ],
        controllers.REACTION_COLUMNS: [
            ["r", "1 s", "10 s: FAIL"],
            ["s", "", "not measured: UNDECIDED"],
        ],
    }
    rehearsal = TableRecord(later_controllers={"outage": requirements})
    later = controllers.list_tables(measured({}, table=rehearsal))
    assert [columns[0] for columns, _ in later] == ["controller in outage", "reaction in outage"]


@pytest.mark.parametrize(
    ("observations", "line"),
    [
        ([SOUND], f"PASS: {SOUND.describe()}"),
        ([ReactionTime("r", 1, 1, 9)], "PASS: each reaction came in time"),
        ([SOUND, deaf("A")], f"FAIL: {deaf('A').describe()}"),
        ([deaf("A"), ReactionTime("r", 1, None, 9)], f"FAIL: {deaf('A').describe()}; also: r"),
    ],
)
def test_the_early_verdict(observations: list[Observation], line: str) -> None:
    assert controllers.sum_up(list(map(as_requirement, observations))) == f"controllers: {line}"
