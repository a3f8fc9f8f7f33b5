"""Which labs an exam has, how it is scored, and what is refused while it runs."""

import json
from collections import Counter
from collections.abc import Mapping
from typing import Any

import pytest

from kubedrill.cli.main import program
from kubedrill.drill.results.run import Gap
from kubedrill.learn.course import catalogue, exam, exam_pages, practice, study
from kubedrill.learn.course.catalogue import CourseLab, LabCheck
from kubedrill.learn.course.exam import Exam
from kubedrill.learn.course.study import LabProgress

POOL = [one for one in catalogue.load_labs() if one.exam is not None]
LABS = exam.choose_labs("class-a")
REPAIRS = ["logs-fail", "pods-wait", "runtime-lost", "api-refuses"]
GUARD = LabCheck(says={"en": "nothing is harmed", "zh": "没有损害"})
PART = LabCheck(says={"en": "a part is done", "zh": "完成了一部分"}, part=True)


def test_each_seed_gives_a_weighted_set_without_conflicts(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(catalogue, "load_labs", lambda: POOL)
    sets = [exam.choose_labs(str(seed)) for seed in range(300)]
    for labs in sets:
        assert list(Counter(one.domain.name for one in labs).values()) == [4, 3, 2, 2, 1]
        taken = [thing for one in labs for thing in one.exam or ()]
        assert len(taken) == len(set(taken))
    assert {one.name for labs in sets for one in labs} == {one.name for one in POOL}
    assert len({frozenset(one.name for one in labs) for labs in sets}) > 290
    assert exam.choose_labs("class-a") == LABS


@pytest.mark.parametrize("lab", POOL, ids=lambda one: one.name)
def test_a_lab_of_exams_takes_what_it_needs(lab: CourseLab) -> None:
    text = lab.model_dump_json(exclude={"cheat"})  # only a lab's own test runs its cheats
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


def result(solved: range, seconds: float = 600, gaps: list[Gap] | None = None) -> Mapping[str, Any]:
    """The first check of every lab passes, as guards do."""
    found = [
        [(GUARD, (True, "")), (GUARD, (number in solved, "replicas: 1"))]
        for number in range(len(LABS))
    ]
    given = Exam("class-a", [lab.name for lab in LABS], {})
    return exam.add_grades(
        "lab", given, LabProgress("exam", 1000, solved=1000 + seconds), found, gaps
    ).result


def answers(checks: str) -> exam.TaskResults:
    """P is a part and G any other check; in lower case, it failed."""
    return [(PART if check in "Pp" else GUARD, (check.isupper(), "none")) for check in checks]


@pytest.mark.parametrize(
    ("checks", "share"),
    [
        ("GG", 1),
        ("Gg", 0),
        ("PPG", 1),
        ("PpG", 0.5),
        ("Ppp", 1 / 3),
        pytest.param("ppG", 0, id="nothing done"),
        pytest.param("PPg", 0, id="a harmful shortcut"),
    ],
)
def test_the_share_of_a_task(checks: str, share: float) -> None:
    assert exam.compute_earned_share(answers(checks)) == share


def test_repairs_are_two_nodes_and_two_control_planes_in_turn() -> None:
    sets = [[lab.name for lab in exam.choose_labs(str(seed), "repairs")] for seed in range(30)]
    assert {name for names in sets for name in names[::2]} == set(exam.NODE_LABS)
    assert {name for names in sets for name in names[1::2]} == set(exam.CONTROL_PLANE_LABS)
    assert {len(set(names)) for names in sets} == {4}
    for lab in map(catalogue.find_lab, (*exam.NODE_LABS, *exam.CONTROL_PLANE_LABS)):
        assert (lab.needs, lab.checkpoint) == (LABS[0].needs, False)


def test_repairs_add_up_their_points_and_only_the_time_of_their_tasks() -> None:
    given = Exam("a", REPAIRS, {}, "repairs")
    for number, checks in enumerate(["PP", "G", "Pp", "g"], 1):
        assert (list(given.open_numbers), given.result) == ([number], {})
        shown = "\n".join(exam_pages.format_open_tasks(given, "lab", 0, "en"))
        assert f"{70 - 10 * number} min left." in shown
        assert not any(name in shown for name in REPAIRS)
        ended = LabProgress("exam", 1000 * number, solved=1000 * number + 600)
        given = exam.add_grades("lab", given, ended, [answers(checks)], [])
    assert [task["score"] for task in given.result["tasks"]] == [25, 25, 12.5, 0]
    assert (given.result["score"], given.result["seconds"], given.result["passed"]) == (
        62.5,
        2400,
        False,
    )
    assert given.result["began"] == "1970-01-01T00:16:40Z"
    assert list(exam_pages.format_verdicts(given.result, "lab", "en"))[2:5] == [
        "PART   3. runtime-lost  12.5 of 25 points",
        "          expected: a part is done",
        "          saw:      none",
    ]


def store(since: float, **fields: object) -> None:
    study.save_progress("lab", LabProgress("exam", since))
    practice.locate_exam_file("lab").write_text(
        json.dumps({"seed": "1", "labs": REPAIRS, "result": {}, **fields})
    )


@pytest.mark.parametrize(("done", "is_open"), [([], False), ([{"name": REPAIRS[0]}], True)])
def test_an_interrupted_preparation_keeps_an_exam_with_graded_tasks(
    done: list[object], is_open: bool
) -> None:
    store(0, form="repairs", done=done)
    assert (exam.load_open_exam("lab") is not None) == is_open


def test_the_result_of_an_older_version_opens() -> None:
    checks = [{"says": "a check that is gone", "passed": False, "seen": "replicas: 1"}]
    old = {
        **{
            "format": 1,
            "seed": "1",
            "began": "2026-01-01T00:00:00Z",
            "seconds": 60,
            "limit_seconds": 5400,
        },
        **{"score": 15.0, "pass_mark": 66, "passed": False, "downtime_seconds": 0},
        "domains": [
            {"name": "troubleshooting", "weight": 30, "tasks": 2, "solved": 1, "score": 15.0}
        ],
        "tasks": [
            {"name": "log-lines", "domain": "troubleshooting", "solved": True, "checks": []},
            {"name": "logs-fail", "domain": "troubleshooting", "solved": False, "checks": checks},
        ],
    }
    store(1000, labs=["log-lines", "logs-fail"], result=old)
    given = exam.load_open_exam("lab")
    assert given is not None
    assert list(exam_pages.format_verdicts(given.result, "lab", "en")) == [
        "PASS   1. log-lines  15 of 15 points",
        "FAIL   2. logs-fail  0 of 15 points",
        "          expected: a check that is gone",
        "          saw:      replicas: 1",
    ]
    assert next(exam_pages.format_result(given, "lab", "en")).startswith("FAILED: 15 of 100 points")


def test_a_number_names_a_task(capsys: pytest.CaptureFixture[str]) -> None:
    store(1000)
    program().run(["kubedrill", "course", "--exam", "2", "--name", "lab"])
    shown = capsys.readouterr().out
    assert [name for name in REPAIRS if catalogue.find_lab(name).report["en"][:20] in shown] == [
        REPAIRS[1]
    ]
    assert "from 1 to 4" in refused("--exam 5", capsys)
    assert "an exam is running" in refused("--solution 2", capsys)
    store(1000, form="repairs")
    assert "task 2 is not open" in refused("--exam 2", capsys)
    store(1000, result={"score": 0})
    program().run(["kubedrill", "course", "--solution", "2", "--name", "lab"])
    assert catalogue.find_lab(REPAIRS[1]).teaches["en"] in capsys.readouterr().out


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
    assert list(exam_pages.list_domain_rows(found, "en"))[:2] == [
        ("Troubleshooting", "4 of 4 tasks solved", "30 of 30 points"),
        ("Architecture", "1 of 3 tasks solved", "8.3 of 25 points"),
    ]
    assert list(exam_pages.format_result(Exam("class-a", [], found), "lab", "en"))[:3] == [
        "FAILED: 38.3 of 100 points (needed: 66), in 91 min 40 s (allowed: 90 min)",
        "You handed in 1 min 40 s late.",
        "The shop was down for 4.2 s while you worked.",
    ]
    assert (
        "unknown"
        in list(exam_pages.format_result(Exam("class-a", [], result(range(5))), "lab", "en"))[1]
    )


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
        ("--exam --json", "--json needs"),
        ("--exam --hint", "only one of"),
        ("--exam no-room", "chooses its labs itself"),
        ("--exam repairs", "--form repairs"),
        ("--exam --form hard", "no form 'hard'"),
        ("--form repairs", "--form chooses"),
        ("--exam --check 4", "nothing was handed in"),
        ("--exam --check --wait", "--wait is for"),
        ("--exam 4", "no exam is open"),
        ("--solution 4", "no exam is open"),
        ("--language en start", "--break"),
    ],
)
def test_a_wrong_command_line(line: str, says: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert says in refused(line, capsys)


@pytest.mark.parametrize("line", ["--hint", "--solution", f"--solution {LABS[0].name}"])
def test_a_running_exam_gives_no_help(line: str, capsys: pytest.CaptureFixture[str]) -> None:
    study.save_progress("lab", LabProgress("exam", 1000))
    practice.locate_exam_file("lab").write_text(json.dumps({"seed": "1", "labs": [], "result": {}}))
    assert "an exam is running" in refused(line, capsys)


def test_reading_the_solution_counts_only_for_the_open_lab() -> None:
    study.save_progress("lab", LabProgress("no-room", 1000))
    for lab, peeked in (("pods-wait", False), ("no-room", True)):
        program().run(["kubedrill", "course", "--solution", lab, "--name", "lab"])
        assert study.load_progress("lab") == LabProgress("no-room", 1000, peeked=peeked)
