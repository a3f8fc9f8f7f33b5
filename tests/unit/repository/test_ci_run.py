"""`.ci/run` with stand-ins for all that it calls: what runs, how it ends, and its last lines."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest
import slices as slow_tests

from kubedrill import paths, shell

SLICE, VMS = "test --slice 42", "test --vagrant"
LATE = "Not begun, since CI's time ran out: "
# The clock is a file: minutes since CI began. What takes time writes a later one.
PROGRAMS = {
    "date": 'if [ "$1" = +%s ]; then awk "{ print int(60 * \\$1) }" clock; else echo 7; fi',
    "python3": ". ./install",
    "git": 'case "$2" in --count) echo 42;; *) echo false;; esac',
    "chromium": ":",
    "chromedriver": ":",
    ".venv/bin/python": ":",
    ".venv/bin/invoke": 'echo "$*" >>ran; . ./tests"$2"',
}


def ci(
    folder: Path, slices: str, vms: str = ":", install: str = ":", git: str = PROGRAMS["git"]
) -> tuple[shell.Result, list[str]]:
    """Run it, and see which tests it ran: each part is a script."""
    for name, text in {**PROGRAMS, "git": git}.items():
        file = folder / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(f"#!/bin/sh\n{text}\n")
        file.chmod(0o755)
    (folder / ".ci").mkdir()
    shutil.copy(paths.repository() / ".ci" / "run", folder / ".ci")
    for name, text in {"clock": "0", "install": install, "tests--slice": slices, "tests--vagrant": vms}.items():
        (folder / name).write_text(text + "\n")
    result = shell.run(["env", f"PATH={folder}:/usr/bin:/bin", "bash", ".ci/run"], cwd=folder, check=False, timeout=60)
    return result, (folder / "ran").read_text().splitlines()


@pytest.mark.parametrize(
    ("slices", "ran", "last"),
    [
        ("echo 62 >clock", [SLICE, VMS], ["All tests had time."]),
        ("echo 63 >clock", [SLICE], [f"{LATE}invoke test --vagrant"]),
        (f'echo 81 >clock; echo "{LATE}a, b"', [SLICE], [f"{LATE}a, b", f"{LATE}invoke test --vagrant"]),
        (f'echo 62 >clock; echo "{LATE}a"', [SLICE, VMS], [f"{LATE}a"]),
    ],
)
def test_its_last_lines_are_what_had_no_time(tmp_path: Path, slices: str, ran: list[str], last: list[str]) -> None:
    result, found = ci(tmp_path, slices, "echo 40 passed")
    assert result.status == 0, result.output
    assert found == ran
    assert result.stdout.splitlines()[-len(last) :] == last


def test_after_a_failure_nothing_else_runs(tmp_path: Path) -> None:
    result, found = ci(tmp_path, "echo 1 failed; exit 1")
    assert (result.status, found) == (1, [SLICE])
    assert result.stdout.splitlines()[-1] == "1 failed"


def test_a_failure_in_vms_is_one(tmp_path: Path) -> None:
    assert ci(tmp_path, ":", "exit 1")[0].status == 1


def test_what_hangs_is_interrupted_before_ci_ends_it(tmp_path: Path) -> None:
    result, found = ci(tmp_path, "sleep 50", install="echo 85.99 >clock")
    assert (result.status, found) == (124, [SLICE])


def commit(repository: Path, hour: int, file: str) -> None:
    (repository / file).parent.mkdir(parents=True, exist_ok=True)
    (repository / file).write_text(str(hour))
    date = f"@{1_800_000_000 + hour * 3600} +0000"
    environment = {"GIT_COMMITTER_DATE": date, "GIT_CONFIG_GLOBAL": "/dev/null"}
    git = ["git", "-c", "user.name=test", "-c", "user.email=test@example.test"]
    for words in (["init"], ["add", file], ["commit", "--message", file]):
        shell.run([*git, *words], cwd=repository, env=environment)


@pytest.mark.parametrize(
    ("hour", "depth", "changed"),
    [(23, [], True), (25, [], False), (25, ["--depth=2"], True)],
)
def test_the_tests_learn_whether_the_builder_has_changed(
    tmp_path: Path, hour: int, depth: list[str], changed: bool
) -> None:
    """With the real git. The builder changed at hour 0, and HEAD is of the given hour."""
    origin, clone = tmp_path / "origin", tmp_path / "clone"
    commit(origin, 0, "images/base.sh")
    commit(origin, hour - 1, "README.md")
    commit(origin, hour, "README.md")
    shell.run(["git", "clone", *depth, origin.as_uri(), str(clone)])
    real_git = f'exec {shutil.which("git")} "$@"'
    result, _ = ci(clone, f'cp "${slow_tests.HISTORY}" history', git=real_git)
    assert result.status == 0, result.output
    assert slow_tests.changed_lately((clone / "history").read_text()) is changed
