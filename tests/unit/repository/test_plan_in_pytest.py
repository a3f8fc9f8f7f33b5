"""Real pytest with this repository's conftest.py follows the plan, in a small made-up checkout."""

import re
import shutil
from pathlib import Path

import annotations
import calm_host
import deadline
import pytest
from planning import changes, estimates, plugin

from kubedrill.system import paths, shell

pytest_plugins = ["pytester"]

PASSING = "def test_a(): pass"
CASES = "@pytest.mark.parametrize('case', {})\ndef {}(case): pass"
FILES = {
    "cluster/test_containerd_store.py": PASSING,
    "cluster/test_down.py": PASSING,
    "cluster/test_drills.py": "\n".join(
        [
            CASES.format(["drain", "node-failure", "ha-failover"], "test_it_passes"),
            CASES.format(["ha-failover"], "test_it_fails"),
        ]
    ),
    "cluster/test_manual.py": f"{PASSING}\ndef test_b(): pass",
    "cluster/test_rehearse_verdicts.py": PASSING,
    "cluster/test_selfhosting_single.py": "def test_the_drill_passes(): pass",
    "cluster/test_stock_kernel.py": PASSING,
}
ALWAYS = ["test_drills.py", "test_selfhosting_single.py", "test_rehearse_verdicts.py"]
# No file has this slice.
EMPTY = "--slice=20"


class Checkout:
    def __init__(self, pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> None:
        self._pytester, self._monkeypatch = pytester, monkeypatch
        self.tests = pytester.path / "tests"
        pytester.makeini("[pytest]\naddopts = --import-mode=importlib --assert=plain\n")
        for file, text in FILES.items():
            self.write(file, text)
        shutil.copy(paths.repository() / "tests" / "conftest.py", self.tests)
        monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
        monkeypatch.setattr(calm_host, "PATIENCE", 0)
        for variable in (deadline.VARIABLE, "GITHUB_ACTIONS"):
            monkeypatch.delenv(variable, raising=False)

    def write(self, file: str, text: str) -> None:
        (self.tests / file).parent.mkdir(parents=True, exist_ok=True)
        (self.tests / file).write_text(f"import pytest\n{text}\n")

    def change(self, *changed_paths: str) -> None:
        self._monkeypatch.setenv(plugin.COMMIT_VARIABLE, "HEAD")
        self._monkeypatch.setattr(changes, "read_changed_paths", lambda *_: set(changed_paths))

    def run(self, *options: str) -> pytest.RunResult:
        return self._pytester.runpytest_inprocess("tests", "--verbose", *options)


@pytest.fixture
def checkout(pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> Checkout:
    return Checkout(pytester, monkeypatch)


def files_with(outcome: str, result: pytest.RunResult) -> list[str]:
    files = re.findall(rf"^tests/\w+/(\w+\.py)::\S+ {outcome}", result.stdout.str(), re.MULTILINE)
    return list(dict.fromkeys(files))


def test_tests_run_in_the_order_of_the_plan(checkout: Checkout) -> None:
    checkout.change("images/base.sh", "kubedrill/cli/main.py")
    result = checkout.run(EMPTY)
    assert result.ret == 0
    builder = ["test_stock_kernel.py", "test_containerd_store.py"]
    assert files_with("PASSED", result) == [*ALWAYS, *builder, "test_manual.py", "test_down.py"]


def test_a_keyword_removes_tests_from_the_plan(checkout: Checkout) -> None:
    result = checkout.run(EMPTY, "-k", "test_down or test_manual")
    assert files_with("PASSED", result) == ["test_down.py"]


def test_late_only_required_tests_begin_and_the_last_lines_say_so(
    checkout: Checkout, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(deadline.VARIABLE, "1")
    checkout.change("kubedrill/cli/main.py")
    result = checkout.run(EMPTY)
    assert result.ret == 0
    *_, late, closing = result.stdout.lines
    assert late.startswith("Not begun, since CI's time ran out: test_manual.py::test_a")
    assert "6 passed, 3 skipped" in closing


def test_after_a_late_test_no_other_of_its_file_begins(
    checkout: Checkout,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    seconds = {"test_manual.py::test_a": 1e12, "test_manual.py::test_b": 1}
    monkeypatch.setattr(estimates, "TESTS", seconds)
    monkeypatch.setenv(deadline.VARIABLE, "1e11")
    monkeypatch.setenv("GITHUB_ACTIONS", "true")
    result = checkout.run()
    result.assert_outcomes(passed=9, skipped=2)
    result.stdout.fnmatch_lines(["::warning title=Not begun::*test_manual.py::test_b*"])


@pytest.mark.parametrize(
    ("file", "reasons", "fails"),
    [
        ("test_rehearse_verdicts.py", ["", "no Docker"], True),
        ("test_rehearse_verdicts.py", ["", annotations.NO_VERDICT], True),
        ("test_stock_kernel.py", ["no root", ""], True),
        ("test_manual.py", ["", "does not apply"], False),
        ("test_manual.py", [annotations.NO_VERDICT], False),
        ("test_down.py", ["no root"], False),
    ],
)
def test_a_required_test_that_did_not_run_fails_the_run(
    checkout: Checkout, file: str, reasons: list[str], fails: bool
) -> None:
    test = "def test_a(reason):\n    if reason:\n        pytest.skip(reason)"
    checkout.write(f"cluster/{file}", f"@pytest.mark.parametrize('reason', {reasons})\n{test}")
    checkout.change("images/base.sh", "kubedrill/cli/main.py")
    assert checkout.run(EMPTY).ret == int(fails)


def test_a_missing_required_test_fails_the_run(checkout: Checkout) -> None:
    (checkout.tests / "cluster" / "test_rehearse_verdicts.py").unlink()
    result = checkout.run(EMPTY)
    assert result.ret == pytest.ExitCode.USAGE_ERROR
    assert "test_rehearse_verdicts.py is required" in result.stderr.str()


def test_the_plan_is_printed_and_nothing_runs(checkout: Checkout) -> None:
    checkout.change("kubedrill/cli/main.py")
    result = checkout.run("--plan", EMPTY)
    assert result.ret == 0
    assert "passed" not in result.stdout.str()
    turns = ["required * s  selfhosting-single", "extra * s  test_manual.py"]
    result.stdout.fnmatch_lines(["Plan for slice 20: *", *turns, "No time in the plan: nothing"])


def commit(repository: Path, hour: float, file: str) -> None:
    (repository / file).write_text(str(hour))
    date = f"@{1_800_000_000 + round(hour * 3600)} +0000"
    environment = {"GIT_COMMITTER_DATE": date, "GIT_CONFIG_GLOBAL": "/dev/null"}
    git = ["git", "-c", "user.name=test", "-c", "user.email=test@example.test"]
    for words in (["add", file], ["commit", "--message", file]):
        shell.run([*git, *words], cwd=repository, env=environment)


def test_the_commits_of_the_last_day_count_and_in_a_shallow_clone_all_files(tmp_path: Path) -> None:
    origin, clone = tmp_path / "origin", tmp_path / "clone"
    shell.run(["git", "init", str(origin)])
    hours = {"too-early": 75.9, "a-day-before": 76, "out-of-order": 1, "head": 100}
    for file, hour in hours.items():
        commit(origin, hour, file)
    assert changes.read_changed_paths(origin, "HEAD") == {"a-day-before", "head"}
    assert changes.read_changed_paths(origin, "HEAD~2") == {"too-early", "a-day-before"}
    assert changes.count_commits(origin, "HEAD") == 4
    shell.run(["git", "clone", "--depth=1", origin.as_uri(), str(clone)])
    assert changes.read_changed_paths(clone, "HEAD") == set(hours)
