"""Which labs an exam has, how it is scored, and what is refused while it runs."""

from __future__ import annotations

import json
from collections import Counter
from typing import Any

import pytest

from kubedrill.cli.main import program
from kubedrill.course import catalogue, exam, exam_pages, practice
from kubedrill.course.catalogue import Repair
from kubedrill.course.exam import Exam
from kubedrill.course.practice import Practice
from kubedrill.results.run import Gap

POOL = [one for one in catalogue.repairs() if one.exam is not None]
LABS = exam.choose("class-a")


def test_each_seed_gives_a_weighted_set_without_conflicts(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(catalogue, "repairs", lambda: POOL)
    sets = [exam.choose(str(seed)) for seed in range(300)]
    for labs in sets:
        assert list(Counter(one.domain.name for one in labs).values()) == [4, 3, 2, 2, 1]
        taken = [thing for one in labs for thing in one.exam or ()]
        assert len(taken) == len(set(taken))
    assert {one.name for labs in sets for one in labs} == {one.name for one in POOL}
    assert len({frozenset(one.name for one in labs) for labs in sets}) > 290
    assert exam.choose("class-a") == LABS


@pytest.mark.parametrize("lab", POOL, ids=lambda one: one.name)
def test_a_lab_of_exams_takes_what_it_needs(lab: Repair) -> None:
    text = (catalogue.FOLDER / f"{lab.name}.toml").read_text("utf-8")
    taken = set(lab.exam or ())
    assert "worker-2" not in text or taken >= {"worker-2", "web"}
    assert "coredns" not in text or "dns" in taken
    assert not lab.unnoticed or "web" in taken
    assert not lab.hurts
    assert not lab.checkpoint
    assert (lab.needs, lab.customer) == (LABS[0].needs, LABS[0].customer)


def test_labs_of_exams_name_different_deployments() -> None:
    words = [step.split(";")[0].split() for one in POOL for step in one.then]
    names = [name for step in words if step[0] == "deploy" for name in step[1:]]
    assert len(names) == len(set(names)) > 10


def result(solved: range, seconds: float = 600, gaps: list[Gap] | None = None) -> dict[str, Any]:
    """The first check of every lab passes, as guards do."""
    found = [
        (lab, [(lab.ask[0], (True, "")), (lab.ask[-1], (number in solved, "replicas: 1"))])
        for number, lab in enumerate(LABS)
    ]
    return exam.result("lab", "class-a", Practice("exam", 1000, solved=1000 + seconds), found, gaps)


@pytest.mark.parametrize(
    ("solved", "seconds", "score", "passed"),
    [
        (range(0), 600, 0, False),
        (range(4), 600, 30, False),
        (range(8), 600, 65, False),
        (range(9), 5400, 75, True),
        (range(12), 5401, 100, False),
    ],
)
def test_the_score(solved: range, seconds: float, score: float, passed: bool) -> None:
    found = result(solved, seconds)
    assert (found["score"], found["passed"]) == (score, passed)


def test_the_end_has_the_domains_and_the_downtime() -> None:
    found = json.loads(json.dumps(result(range(5), 5500, [Gap(1.0, 1.2, 1.4, 5.4, 4.0, bad=20)])))
    assert list(exam_pages.domains(found, "en"))[:2] == [
        ("Troubleshooting", "4 of 4 tasks", "30 of 30 points"),
        ("Architecture", "1 of 3 tasks", "8.3 of 25 points"),
    ]
    assert list(exam_pages.end(Exam("class-a", [], found), "en"))[:3] == [
        "FAILED: 38.3 of 100 points after 91 min 40 s; 66 pass, within 90 minutes",
        "It was handed in 1 min 40 s late.",
        "Your work cost the shop 4.2 s of downtime.",
    ]
    assert "unknown" in list(exam_pages.end(Exam("class-a", [], result(range(5))), "en"))[1]


def refused(line: str, capsys: pytest.CaptureFixture[str]) -> str:
    with pytest.raises(SystemExit) as ended:
        program().run(["kubedrill", "course", *line.split(), "--name", "lab"])
    assert ended.value.code
    return capsys.readouterr().err


@pytest.mark.parametrize(
    ("line", "says"),
    [
        ("--seed 1", "--seed chooses"),
        ("--exam --seed ../a", "is no seed"),
        ("--exam --json", "--json is for"),
        ("--exam --hint", "only one of"),
        ("--exam no-room", "chooses its labs itself"),
    ],
)
def test_a_wrong_command_line(line: str, says: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert says in refused(line, capsys)


@pytest.mark.parametrize("line", ["--hint", "--solution", f"--solution {LABS[0].name}"])
def test_a_running_exam_gives_no_help(line: str, capsys: pytest.CaptureFixture[str]) -> None:
    practice.note("lab", Practice("exam", 1000))
    practice.exam_file("lab").write_text(json.dumps({"seed": "1", "labs": [], "result": {}}))
    assert "an exam is running" in refused(line, capsys)


def test_reading_the_solution_counts_only_for_the_open_lab() -> None:
    practice.note("lab", Practice("no-room", 1000))
    for lab, peeked in (("pods-wait", False), ("no-room", True)):
        program().run(["kubedrill", "course", "--solution", lab, "--name", "lab"])
        assert practice.current("lab") == Practice("no-room", 1000, peeked=peeked)
