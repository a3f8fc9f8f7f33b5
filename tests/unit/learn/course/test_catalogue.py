"""The files of the labs, and how a mistake in one is told."""

import re

import pytest
from documented import CONTRIBUTING

from kubedrill.learn.course import catalogue, curriculum, exam, overview, pages
from kubedrill.learn.course.catalogue import CourseLab
from kubedrill.learn.course.syllabus import LANGUAGES, format_lesson, load_lessons
from kubedrill.system import paths
from kubedrill.system.errors import InvalidSpec

REPAIRS = catalogue.load_labs()
LAB = (catalogue.LABS_DIRECTORY / "pods-wait.toml").read_text("utf-8")


@pytest.mark.parametrize("repair", REPAIRS, ids=lambda one: one.name)
def test_a_lab(repair: CourseLab) -> None:
    assert [str(fault) for fault in repair.faults("lab")] or repair.then or repair.task
    assert repair.title
    assert repair.docs, "its solution links to the documentation"
    assert repair.find, "its solution must show how the cause is found"
    assert repair.checkpoint or "packages" not in repair.tools
    assert (
        not repair.drill
        or (paths.repository() / "scenarios" / f"{repair.drill.replace('-', '_')}.py").exists()
    )
    texts = [
        repair.title,
        repair.report,
        repair.teaches,
        *repair.hints,
        *(question.says for question in repair.ask),
    ]
    assert all(text.keys() == set(LANGUAGES) for text in texts)
    assert all(re.search(r"[\u4e00-\u9fff]", text["zh"]) for text in texts)
    assert repair.wrong, "its test needs a tempting wrong repair"
    for question in repair.ask:
        assert question.run or question.pods
    shown = "\n".join(
        [*pages.format_report(repair, "lab", "en"), *pages.format_solution(repair, "lab", "zh")]
    )
    assert not re.search(r"{(worker|control)", shown)


@pytest.mark.parametrize("repair", REPAIRS, ids=lambda one: one.name)
def test_the_test_of_a_lab_runs_each_command_that_a_hint_names(repair: CourseLab) -> None:
    """A hint names a command in backticks, or after a colon."""
    checked = [command for command, _ in (*repair.find, *repair.promised, *repair.promised_later)]
    programs = "(?:kubectl|kubeadm|crictl|etcdctl|helm|systemctl|sysctl)"
    for hint in repair.hints:
        for quoted, plain in re.findall(
            rf"`({programs} [^`]+)`|: ({programs} .+?)(?:\. |\.?$)", hint["en"]
        ):
            words = [re.escape(word) for word in (quoted or plain).split() if word != "NAME"]
            in_order = r"(?<!\S)" + r"(?: \S+)*? ".join(words) + r"(?![\w.-])"
            assert any(re.search(in_order, line) for line in (*checked, *repair.solution)), (
                quoted or plain
            )


def test_names_are_those_of_no_lesson() -> None:
    names = [
        *(one.name for one in (*REPAIRS, *load_lessons())),
        *curriculum.domains(),
        overview.LESSONS_ARGUMENT,
        exam.OPEN_LAB_NAME,
    ]
    assert len(names) == len(set(names))


@pytest.mark.parametrize(
    ("old", "new", "says"),
    [
        ('zh = "任何', 'xx = "任何', "missing in zh"),
        ('covers = ["components"]', 'covers = ["component"]', "did you mean 'components'"),
        ("level = 1", "level = 9", "level"),
        (
            "kubernetes.io/docs/concepts",
            "blog.example/concepts",
            "the exam allows only pages below",
        ),
        ("minutes = 5", "minuts = 5", "minuts"),
    ],
)
def test_a_mistake_in_a_lab(old: str, new: str, says: str) -> None:
    assert old in LAB
    with pytest.raises(ValueError, match=says):
        catalogue.parse_lab("mine", LAB.replace(old, new))


@pytest.mark.parametrize(
    ("old", "new", "says"),
    [
        ('kind = "ChangeFile"', 'kind = "Chang"', "no fault 'Chang'"),
        ("gone = true", "gone = 7", "gone"),
    ],
)
def test_a_mistake_in_a_fault(old: str, new: str, says: str) -> None:
    with pytest.raises(ValueError, match=says):
        catalogue.parse_lab("mine", LAB.replace(old, new)).faults("lab")


def test_the_lab_of_the_manual() -> None:
    (text,) = re.findall(r"```toml\n(.*?)```", CONTRIBUTING.read_text("utf-8"), flags=re.DOTALL)
    assert [str(fault) for fault in catalogue.parse_lab("idle-node", text).faults("lab")] == [
        "cordon worker-1"
    ]


def test_an_unknown_lab() -> None:
    with pytest.raises(InvalidSpec, match="did you mean 'pods-wait'"):
        catalogue.find_lab("pods-wit")


def test_what_the_exam_makes_you_type_begins_with_a_task() -> None:
    typed = {one.name: one for one in load_lessons() if one.labs}
    assert typed.keys() == {"drain", "upgrade", "static-pods", "dns", "etcd"}
    for lesson in typed.values():
        page = "\n".join(format_lesson(lesson, "lab", "en"))
        for lab in map(catalogue.find_lab, lesson.labs):
            assert lab.task
            assert page.index(f"--break {lab.name}") < page.index(f"scenario {lab.drill}")


def test_a_manifest_in_a_solution_can_be_pasted() -> None:
    assert "END" in list(pages.format_solution(catalogue.find_lab("new-kind"), "lab", "en"))
