"""Which files of a user's project `kubedrill scenario` and pytest run, as real processes."""

import sys
from pathlib import Path

import pytest

from kubedrill.system import shell

pytestmark = pytest.mark.thorough

SCRIPT = "open('script-ran', 'w').close()\nraise SystemExit('usage: rotate')\n"
DRILL = '\n@scenario()\ndef mine(lab):\n    """Break mine."""\n'
IMPORT = "from kubedrill.api import scenario\n"
# Ends the drills' process before it looks for a cluster.
STOP = """
import pytest

def pytest_collection_finish(session):
    import secrets
    print("collected:", *[item.name for item in session.items])
    pytest.exit("enough")
"""


def write(project: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (project / name).parent.mkdir(parents=True, exist_ok=True)
        (project / name).write_text(text)


def run(project: Path, program: str, *words: str) -> shell.Result:
    """Run a module as its installed program does: without the working directory on sys.path."""
    command = [sys.executable, "-P", "-m", program, *words]
    variables = {"XDG_STATE_HOME": str(project / "state")}
    return shell.run(command, cwd=project, env=variables, check=False, timeout=120)


def test_drills_import_from_their_project_but_it_hides_no_library(tmp_path: Path) -> None:
    files = {
        "secrets.py": SCRIPT,
        "kubedrill.py": SCRIPT,
        "shop/__init__.py": "",
        "conftest.py": "import shop\n" + STOP,
        "scenarios/my_faults.py": "",
        "scenarios/mine.py": "import my_faults\n" + IMPORT + DRILL,
    }
    write(tmp_path, files)
    assert "collected: mine" in run(tmp_path, "kubedrill", "scenario", "mine", "--dry").output
    assert not (tmp_path / "script-ran").exists()


def test_pythonpath_of_the_projects_tests_hides_no_library(tmp_path: Path) -> None:
    """pytest reads the project's settings if kubedrill is installed in the project's .venv."""
    start = """
from pathlib import Path
from kubedrill.cli.drill_runs import child
from kubedrill.cli.drill_runs.request import DrillRequest

child.run(DrillRequest(("mine",), directories=(Path.cwd() / "scenarios",), is_dry=True), print)
"""
    files = {
        "pytest.ini": "[pytest]\npythonpath = .\n",
        "tabnanny.py": SCRIPT,
        "conftest.py": "import tabnanny\n" + STOP,
        "scenarios/mine.py": IMPORT + DRILL,
    }
    write(tmp_path, files)
    result = shell.run([sys.executable, "-P", "-c", start], cwd=tmp_path, check=False)
    assert "collected: mine" in result.output


def test_the_command_leaves_unrelated_scenarios_alone(tmp_path: Path) -> None:
    write(tmp_path, {"scenarios/load.py": SCRIPT})
    assert "ha-failover" in run(tmp_path, "kubedrill", "scenario", "--list").stdout
    assert not (tmp_path / "script-ran").exists()


@pytest.mark.parametrize("arguments", [[], ["scenarios"]])
def test_pytest_leaves_unrelated_scenarios_alone(tmp_path: Path, arguments: list[str]) -> None:
    test = (
        f"import sys\ndef test_path():\n    assert {str(tmp_path / 'scenarios')!r} not in sys.path"
    )
    write(tmp_path, {"scenarios/load.py": SCRIPT, "scenarios/test_load.py": test})
    assert "1 passed" in run(tmp_path, "pytest", "--import-mode=importlib", *arguments).stdout
    assert not (tmp_path / "script-ran").exists()


@pytest.mark.parametrize(
    ("neighbour", "arguments"), [("common.py", []), ("common/__init__.py", ["scenarios"])]
)
def test_pytest_finds_a_drill_that_gets_the_api_from_a_neighbour(
    tmp_path: Path, neighbour: str, arguments: list[str]
) -> None:
    drill = "from common import scenario\n" + DRILL
    write(tmp_path, {f"scenarios/{neighbour}": IMPORT, "scenarios/a.py": drill})
    result = run(tmp_path, "pytest", "--collect-only", "-q", *arguments)
    assert "scenarios/a.py::mine" in result.stdout


def test_a_dry_run_needs_no_child_and_ignores_the_settings_of_pytest(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PYTEST_ADDOPTS", "--no-such-option")
    conftest = f"import sys\ndef pytest_configure(): print('started as', sys.argv[1:])\n{STOP}"
    write(tmp_path, {"scenarios/conftest.py": conftest, "scenarios/mine.py": IMPORT + DRILL})
    output = run(tmp_path, "kubedrill", "scenario", "mine", "--dry").output
    assert "started as ['scenario', 'mine', '--dry']" in output
    assert "collected: mine" in output
