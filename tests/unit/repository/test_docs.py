"""The manual says what the code does: its tables of tasks, drills and keys, its commands,
links and examples.
"""

import re
import tomllib
from itertools import chain
from pathlib import Path

import documented
import pytest
from command_lines import COMMANDS
from documented import CONTRIBUTING, DOCS

from kubedrill import api
from kubedrill.apps.rehearsal.play.events import EVENTS
from kubedrill.cli import drill_themes
from kubedrill.cluster.kubeadm.bringup import BringUp
from kubedrill.drill.results.doubts import EXCUSES
from kubedrill.drill.run import discovery
from kubedrill.system import paths

ROOT = paths.repository()
README = ROOT / "README.md"
MANUAL = sorted(DOCS.rglob("*.md"))
PAGES = [README, ROOT / "ARCHITECTURE.md", CONTRIBUTING, *MANUAL]
OTHER_PAGES = [ROOT / "README.zh-CN.md", ROOT / "CHANGELOG.md"]
# Comments also name the pages of other projects, which lie deeper or follow "its".
_PAGE_PATH = r"(?<![\w/])(?<!its )docs/(?:\w+/)?[\w-]+\.md"
# What else may follow the program's name: a placeholder, flags, and commands of other tools.
NO_TASKS = (
    "COMMAND",
    "--help",
    "--list",
    "--version",
    "--print-completion-script",
    "delete",
    "ssh",
)


def test_each_drill_has_a_theme() -> None:
    themed = chain(*drill_themes.DRILL_SECONDS_BY_THEME.values())
    assert sorted(themed) == sorted(drill.name for drill in discovery.drills(ROOT / "scenarios"))


def test_faults() -> None:
    rows = documented.table(DOCS / "reference/drill-api.md", "fault")
    first_cells = [row.split(" | ")[0] for row in rows]
    faults = {
        getattr(api, name).__name__ for name in api.__all__ if hasattr(getattr(api, name), "plans")
    }
    assert set(re.findall(r"`([A-Z]\w+)`", " ".join(first_cells))) == faults - {
        "Fault",
        "NotUndone",
        "OnNode",
    }


def test_events() -> None:
    rows = documented.table(DOCS / "reference/rehearse.md", "`--event`")
    assert {row.split("`")[1] for row in rows} == set(EVENTS)


def test_configuration_keys() -> None:
    written = documented.table(DOCS / "reference/configuration.md", "key")
    assert sorted(row.split("`")[1] for row in written) == sorted(documented.configuration_keys())


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_commands_are_tasks_and_drills(page: Path) -> None:
    drills = {drill.name for drill in discovery.drills(ROOT / "scenarios")} | {
        "NAME",
        "empty-a-worker",
    }
    for command in re.findall(
        r"(?:^    |^ +\$ |`)(?:invoke|kubedrill) ((?:[^`#\n]|(?<=\\)`)+)",
        page.read_text(),
        flags=re.MULTILINE,
    ):
        task, *words = command.split()
        assert task in (*COMMANDS, *NO_TASKS), command
        if task == "scenario" and words and not words[0].startswith("-"):
            assert words[0] in drills, command


@pytest.mark.parametrize("page", [*PAGES, *OTHER_PAGES], ids=lambda page: page.name)
def test_links_lead_somewhere(page: Path) -> None:
    for link in documented.links(page.read_text()):
        file, _, part = link.partition("#")
        target = page.parent / file if file else page
        assert target.exists(), link
        headings = re.findall(r"^#+ (.*)", target.read_text(), flags=re.MULTILINE) if part else []
        assert not part or part in [
            re.sub(r"[^\w -]", "", one).lower().replace(" ", "-") for one in headings
        ], link


def test_the_readme_names_every_page() -> None:
    text = README.read_text()
    assert {str(page.relative_to(ROOT)) for page in MANUAL} <= set(documented.links(text))


def test_each_venv_is_made_with_the_python_that_kubedrill_needs() -> None:
    """An older `python3` would leave a .venv that keeps its Python at the next try."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    files = [*PAGES, *OTHER_PAGES, ROOT / ".ci" / "run", *ROOT.glob(".github/**/*.yml")]
    text = "".join(file.read_text() for file in files)
    programs = set(re.findall(r"(python[\d.]*) -m venv", text))
    assert programs == {f"python{project['requires-python'].removeprefix('>=')}"}


def test_pages_that_messages_and_examples_name_are_there() -> None:
    files = [*ROOT.glob("kubedrill/**/*.py"), *ROOT.glob("examples/**/*.*ml"), ROOT / "action.yml"]
    named = {page for file in files for page in re.findall(_PAGE_PATH, file.read_text())}
    assert len(named) > 5
    assert [page for page in named if not (ROOT / page).exists()] == []


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_no_cell_of_a_table_is_a_paragraph(page: Path) -> None:
    cells = [
        cell
        for line in page.read_text().splitlines()
        if line.startswith("|")
        for cell in line.split(" | ")
    ]
    assert [cell for cell in cells if len(cell.split()) > 30] == []


def test_the_drills_of_the_manual_are_drills(tmp_path: Path) -> None:
    blocks = re.findall(
        r"```python\n(.*?)```", (DOCS / "guides/write-a-drill.md").read_text(), flags=re.DOTALL
    )
    for number, code in enumerate(blocks):
        (tmp_path / f"mine_{number}.py").write_text(code)
    found = {drill.name: drill.needs["workers"] for drill in discovery.drills(tmp_path)}
    assert found == {"empty-a-worker": 2, "drain-the-shop": 2, "frozen-proxy": 1}


def test_files_that_modules_name_are_there() -> None:
    """A comment that names a file of old sends its reader to nowhere."""
    here = {str(file.relative_to(ROOT)) for file in ROOT.glob("*/**/*.py")} | {
        "setup.py",
        "tasks.py",
    }
    for module in (ROOT / "kubedrill").rglob("*.py"):
        for named in re.findall(r"\w[\w/]*\.py\b", module.read_text()):
            assert any(f"/{file}".endswith(f"/{named}") for file in here), f"{module}: {named}"


@pytest.mark.parametrize("page", ["ARCHITECTURE.md", "CONTRIBUTING.md"])
def test_paths_that_contributors_read_are_there(page: str) -> None:
    wings = "|".join(init.parent.name for init in ROOT.glob("kubedrill/*/__init__.py"))
    named = re.findall(rf"`((?:{wings})/[\w/.]+)`", (ROOT / page).read_text())
    assert named
    assert [path for path in named if not (ROOT / "kubedrill" / path).exists()] == []


def test_the_steps_of_up_have_the_names_of_the_code() -> None:
    steps = object.__new__(BringUp).steps()
    waits = [step.after.__name__.partition("_await_")[2].replace("_", " ") for step in steps]
    rows = documented.table(CONTRIBUTING, "step")
    written = [tuple(cell.strip() for cell in row.lstrip("|").split("|")[:2]) for row in rows]
    assert written == [(step.name, wait) for step, wait in zip(steps, waits, strict=True)]


def test_the_manual_is_short_and_wrapped() -> None:
    text = "".join(page.read_text() for page in (README, *MANUAL))
    assert len(text.split()) <= 30_000
    assert len(MANUAL) <= 25
    lines = re.sub(r"(?s)```.*?```", "", text).splitlines()
    assert [
        line for line in lines if len(line) > 120 and not line.startswith(("|", "    ", "!["))
    ] == []


def test_the_manual_shows_each_excuse() -> None:
    rows = [f"| {result} | {condition} |" for result, condition in EXCUSES.values()]
    table = "\n".join(["| result | is undecided if |", "|---|---|", *rows])
    assert f"\n{table}\n\n" in (paths.repository() / "docs/start/verdicts.md").read_text()
