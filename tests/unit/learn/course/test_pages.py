"""What a learner reads: the first page, the lists of labs, checks and solutions."""

import re

import pytest

from kubedrill.cli import habits
from kubedrill.cli.main import program
from kubedrill.learn.course import catalogue, curriculum, exam_pages, overview, pages, study
from kubedrill.learn.course.catalogue import LabCheck
from kubedrill.learn.course.syllabus import LANGUAGES, load_lessons
from kubedrill.system.terminal import terminal_text

LABS = catalogue.load_labs()
ORDER = [lab.name for lab in study.sort_for_study(LABS)]


def listed(page: str) -> list[str]:
    return [name for name in re.findall(r"^  (\S+)  ", page, flags=re.MULTILINE) if name in ORDER]


@pytest.mark.parametrize("language", LANGUAGES)
def test_the_first_page_has_the_next_three_labs_and_fits_a_screen(language: str) -> None:
    solved = {ORDER[0]: 9.0, "old-data": 9.0, "of-another-version": 1.0}
    page = "\n".join(overview.format_start_page(LABS, solved, "lab", language, open_lab=ORDER[2]))
    assert len(terminal_text.wrapped(page, 80).splitlines()) <= 24
    assert listed(page) == [ORDER[1], *ORDER[3:5]]
    assert pages.find_title(catalogue.find_lab(ORDER[1]), language) in page
    assert f"--break {ORDER[1]} " in page
    assert re.search(r"\[###\.{7}\] .*1( of |/) 3", page)


def test_the_first_page_when_all_is_solved() -> None:
    page = "\n".join(overview.format_start_page(LABS, dict.fromkeys(ORDER, 1.0), "lab", "en"))
    assert "--break" not in page
    assert f"You have solved {len(LABS)}." in page


@pytest.mark.parametrize(
    ("lab", "needs"),
    [
        ("no-room", "with 1 control-plane node and 2 workers. "),
        ("upgrade-cluster", "2 workers, on the previous version of Kubernetes. "),
    ],
)
def test_a_lab_names_its_cluster_in_words(lab: str, needs: str) -> None:
    assert needs in "\n".join(
        pages.format_report(catalogue.find_lab(lab), "lab", "en", has_begun=False)
    )


def test_the_order_of_study_goes_by_level_and_names_only_labs() -> None:
    assert [name for name in ORDER if name in study._ORDER.split()] == study._ORDER.split()
    new = LABS[0].model_copy(update={"name": "mine"})
    ordered = study.sort_for_study([new, *LABS])
    assert ordered[ordered.index(new) + 1].level == 2


def test_the_list_has_each_lab_once_and_what_is_solved() -> None:
    page = "\n".join(overview.format_labs_page(LABS, {"pods-wait": 95.0}, "lab", "en"))
    assert sorted(listed(page)) == sorted(ORDER)
    assert "  No new pod starts (level 1, 5 min; solved in 1 min 35 s)\n" in page
    storage = "\n".join(overview.format_labs_page(LABS, {}, "lab", "en", "storage"))
    assert set(listed(storage)) == {lab.name for lab in LABS if lab.domain.name == "storage"}


@pytest.mark.parametrize(
    ("language", "lines"),
    [
        (
            "en",
            [
                "PASS  lab-worker-1 runs",
                "FAIL  expected: lab-worker-1 runs",
                "      saw:      Pending",
            ],
        ),
        (
            "zh",
            [
                "PASS  lab-worker-1 在运行",
                "FAIL  期望： lab-worker-1 在运行",
                "      实际： Pending",
            ],
        ),
    ],
)
def test_a_failed_check_labels_both_halves(language: str, lines: list[str]) -> None:
    question = LabCheck(says={"en": "{worker-1} runs", "zh": "{worker-1} 在运行"})
    found = [(question, (True, "0.1 s")), (question, (False, "Pending"))]
    assert list(pages.format_checks(found, "lab", language)) == lines


def test_a_solution_ends_with_its_documentation() -> None:
    lab = catalogue.find_lab("no-room")
    assert list(pages.format_solution(lab, "lab", "en"))[-1].strip() == lab.docs[-1]


@pytest.mark.parametrize(("variable", "is_named"), [("cka", False), ("", True)])
@pytest.mark.parametrize("page", ["no-room", "drain"])
def test_commands_name_the_cluster_unless_the_variable_does(
    page: str,
    variable: str,
    is_named: bool,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    monkeypatch.setenv("KUBEDRILL_NAME", variable)
    program().run(["kubedrill", "course", page, "--name", "cka"])
    assert ("--name cka" in capsys.readouterr().out) == is_named


@pytest.mark.parametrize("words", [pages._TEXTS, overview._TEXTS, exam_pages._TEXTS])
def test_each_text_is_in_both_languages(words: dict[str, dict[str, str]]) -> None:
    assert words["en"].keys() == words["zh"].keys()
    for key, text in words["en"].items():
        assert text.count("{") == words["zh"][key].count("{"), key


def test_no_lab_or_lesson_is_named_like_a_flag() -> None:
    assert (
        not {*ORDER, *(lesson.name for lesson in load_lessons())}
        & habits.ADVICE_BY_COURSE_WORD.keys()
    )


def test_each_of_the_27_topics_has_a_lab() -> None:
    topics = curriculum.map_topics_to_domains().keys()
    assert topics == {topic for lab in LABS for topic in lab.covers}
    assert len(topics) == 27
    assert sum(domain.weight for domain in curriculum.domains().values()) == 100
