"""What `kubedrill scenario` prints of drills: errors in full, then a line a drill;
nothing of pytest's own report.
"""

import re
import signal
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from _pytest.pytester import SysModulesSnapshot
from drill_child import run_drills

from kubedrill.cli import drill_summary
from kubedrill.cli import invoke as tasking
from kubedrill.cli.drill_runs import child
from kubedrill.drill.results.outcomes import DrillOutcome
from kubedrill.drill.run import discovery, pool, runner
from kubedrill.system import paths, shell
from kubedrill.system.shell import Result, TerminalExit

pytest_plugins = ["pytester"]

Scenario = Callable[..., Result]

# Stands for clusters and runs: a drill ends as its title says.
FAKES = """
import time
from pathlib import Path

from types import SimpleNamespace

from kubedrill.system.terminal.console import Console
from kubedrill.system.errors import MissingPrerequisite
from kubedrill.drill.results.run import Run
from kubedrill.drill.run import pool, runner


class Pool:
    def __init__(self, **_):
        self.console = Console()

    def cluster(self, drill):
        if drill.title == "no cluster":
            raise MissingPrerequisite("mine cannot be used", evidence=["too small"], todo=["see `kubedrill status`"])

    def has_created(self, cluster):
        return True

    def prepare(self, cluster, extensions):
        return ()

    def will_remove(self, cluster):
        return True

    def close(self):
        self.console.line("clusters are taken down")


def run(drill, cluster, console, **_):
    if drill.title == "ctrl-c":
        raise KeyboardInterrupt
    if drill.title == "bug":
        drill.body(SimpleNamespace(internal=SimpleNamespace(rollbacks=SimpleNamespace())))
    run = Run(drill.name, "", drill.title, f"why {drill.name}", "", 12.3, {}, "", "")
    return run, Path("/runs") / drill.name


pool.Pool, runner.run, runner.build = Pool, run, lambda *_: None
"""  # noqa: E501
DRILL = '@scenario()\ndef {}(lab):\n    """{}"""\n    {{}}["a key"]\n\n'
# What belongs to pytest's report, not to drills.
FRAMES = re.compile(
    r"^E  |ERROR at|short test summary|={5}|\d+%\]|no tests ran|^[.FEs]+$", re.MULTILINE
)


def write(folder: Path, more: str, titles: dict[str, str]) -> None:
    """Write drills, and the stand-ins."""
    (folder / "scenarios").mkdir()
    (folder / "conftest.py").write_text(FAKES)
    drills = "".join(DRILL.format(name, title) for name, title in titles.items())
    (folder / "scenarios" / "mine.py").write_text(
        f"from kubedrill.drill.run import scenario\n{more}\n{drills}"
    )


def invoke(folder: Path, more: str = "", **titles: str) -> Result:
    """Run `kubedrill scenario` in a folder that has drills of its own."""
    write(folder, more, titles)
    command = [sys.executable, "-m", "invoke", "-r", str(paths.repository()), "scenario", *titles]
    return shell.run(command, cwd=folder, check=False, timeout=120)


@pytest.fixture
def scenario(
    pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> Iterator[Scenario]:
    """The same within this process, which takes a tenth of the time."""

    def run(more: str = "", **titles: str) -> Result:
        write(pytester.path, more, titles)
        status: object = 0
        try:
            tasking.handle_errors(run_drills, gives_verdict=True)(*titles)
        except SystemExit as ended:
            status = ended.code
        printed = capsys.readouterr()
        assert isinstance(status, int)
        return Result(status, printed.out, printed.err)

    def run_here(
        _argv: object, request: object, reply: Callable[[object], None], **_: object
    ) -> TerminalExit:
        modules = SysModulesSnapshot()
        try:
            return TerminalExit(child.run(request, reply))
        finally:
            modules.restore()

    monkeypatch.setattr(shell, "run_tied_child", run_here)
    # To import the built-in drills anew would take most of the time.
    monkeypatch.setattr(discovery, "folders", lambda: [pytester.path / "scenarios"])
    for module, name in ((pool, "Pool"), (runner, "run"), (runner, "build")):
        # Puts back what the stand-ins replace.
        monkeypatch.setattr(module, name, getattr(module, name))
    before = signal.getsignal(signal.SIGTERM)
    yield run
    signal.signal(signal.SIGTERM, before)


@pytest.mark.slow
def test_a_line_a_drill_then_a_count_after_all_else(tmp_path: Path) -> None:
    result = invoke(tmp_path, a="passed", b="failed", c="inconclusive", d="no cluster")
    assert result.status == 1
    assert result.stdout.splitlines()[-6:] == [
        "",
        "a  passed          12 s  why a; report: /runs/a/index.html",
        "b  failed          12 s  why b; report: /runs/b/index.html",
        "c  inconclusive    12 s  why c; report: /runs/c/index.html",
        "d  inconclusive     0 s  no usable cluster: mine cannot be used",
        "4 drills: 1 passed, 1 failed, 2 inconclusive",
    ]
    before = result.stdout.partition("\n\n")[0].splitlines()
    assert before[-4:] == [
        "d: ERROR: no usable cluster: mine cannot be used",
        "    too small",
        "  -> see `kubedrill status`",
        "clusters are taken down",
    ]
    assert not FRAMES.search(result.output)


@pytest.mark.parametrize(
    ("title", "status"), [("passed", 0), ("failed", 1), ("inconclusive", 3), ("no cluster", 2)]
)
def test_the_exit_status_is_that_of_the_verdict(
    scenario: Scenario, title: str, status: int
) -> None:
    result = scenario(a=title)
    assert result.status == status
    # A drill that has run prints its own verdict, which no summary repeats.
    verdicts = re.findall("passed|failed|inconclusive|error", result.stdout, re.IGNORECASE)
    assert verdicts == (["ERROR"] if title == "no cluster" else [])


def test_a_bug_of_a_drill_is_reported_with_its_line(
    scenario: Scenario, pytester: pytest.Pytester
) -> None:
    result = scenario(a="bug")
    assert result.status == 2
    lines = result.stdout.partition("a:\n")[2].splitlines()
    assert lines[0] == f'  File "{pytester.path}/scenarios/mine.py", line 6, in a'
    assert "KeyError: 'a key'" in lines
    assert re.search(r"^a  error +0 s  KeyError: 'a key'$", result.stdout, re.MULTILINE)
    assert not FRAMES.search(result.output)


def test_ctrl_c_says_what_ran_and_what_did_not(scenario: Scenario) -> None:
    result = scenario(a="passed", b="ctrl-c", c="passed")
    assert result.status == 128 + signal.SIGINT
    assert result.stdout.splitlines()[-5:] == [
        "",
        "a  passed         12 s  why a; report: /runs/a/index.html",
        "b  interrupted",
        "c  not run",
        "3 drills: 1 passed, 1 interrupted, 1 not run",
    ]
    assert not FRAMES.search(result.output)


@pytest.mark.parametrize(
    ("line", "error"),
    [
        ("import there_is_none", "ModuleNotFoundError: No module named 'there_is_none'"),
        ("there_is_none()", "NameError: name 'there_is_none' is not defined"),
        ("def f(:", "SyntaxError: invalid syntax"),
    ],
)
def test_a_file_that_cannot_be_imported_is_reported_with_its_line(
    scenario: Scenario, pytester: pytest.Pytester, line: str, error: str
) -> None:
    assert_reported_with_its_line(scenario(more=line, a="passed"), pytester.path, error)


@pytest.mark.slow
def test_a_file_that_only_pytest_cannot_import_is_reported_the_same(tmp_path: Path) -> None:
    line = "import sys; 'pytest' in sys.modules and there_is_none()"
    assert_reported_with_its_line(
        invoke(tmp_path, more=line, a="passed"),
        tmp_path,
        "NameError: name 'there_is_none' is not defined",
    )


def assert_reported_with_its_line(result: Result, folder: Path, error: str) -> None:
    assert result.status == 2
    assert f'File "{folder}/scenarios/mine.py", line 2' in result.output
    assert error in result.output
    assert "importlib" not in result.output
    assert not FRAMES.search(result.output)


def test_a_long_reason_is_shortened_and_what_did_not_run_has_no_time() -> None:
    lines = [
        DrillOutcome("a", "failed", 3.4, "word " * 99),
        DrillOutcome("long-name", "skipped", None, "slow: --slow"),
    ]
    first, second, count = drill_summary.format_summary(lines)
    assert first.startswith("a          failed      3 s  word word")
    assert first.endswith("word ...")
    assert len(first) < 160
    assert second == "long-name  skipped          slow: --slow"
    assert count == "2 drills: 1 failed, 1 skipped"


KILLED_SEARCH = """
import functools, os, pathlib, signal
from kubedrill.cli.drill_runs.search_runs import ClusterSearch
from kubedrill.drill.results.run import Run

def find_and_die(search, announce_failure):
    announce_failure(Run("a", "", "failed", "why", "", 1, {}, "", ""), pathlib.Path("/runs/a"))
    os.kill(os.getpid(), signal.SIGKILL)

ClusterSearch.run = find_and_die
scenario = functools.partial(scenario, searches=True)
"""


@pytest.mark.thorough
def test_a_search_that_is_killed_while_it_shrinks_has_failed(tmp_path: Path) -> None:
    result = invoke(tmp_path, KILLED_SEARCH, a="searches")
    assert "signal 9 ended the drills" in result.stdout
    assert result.status == 1
