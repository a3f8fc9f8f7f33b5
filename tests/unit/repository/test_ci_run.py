"""`.ci/run` with fakes for all that it calls: what runs, and how it ends."""

import shutil
from pathlib import Path

import deadline
import pytest
from planning import plugin

from kubedrill.system import paths, shell

# The clock is a file: minutes since CI began. What takes time writes a later one.
PROGRAMS = {
    "date": 'if [ "$1" = +%s ]; then awk "{ print int(60 * \\$1) }" clock; else echo 7; fi',
    "python3.15": ":",
    "git": 'case "$2" in --count) echo 42;; *) echo false;; esac',
    "chromium": ":",
    "chromedriver": ":",
    ".venv/bin/python": ":",
}


def run_ci(directory: Path, invoke: str, **other_programs: str) -> shell.Result:
    """Run it. Each program is a script."""
    for name, text in {**PROGRAMS, **other_programs, ".venv/bin/invoke": invoke}.items():
        file = directory / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(f"#!/bin/sh\n{text}\n")
        file.chmod(0o755)
    (directory / ".ci").mkdir()
    shutil.copy(paths.repository() / ".ci" / "run", directory / ".ci")
    (directory / "clock").write_text("0\n")
    command = ["env", f"PATH={directory}:/usr/bin:/bin", "bash", ".ci/run"]
    return shell.run(command, cwd=directory, check=False, timeout=60)


@pytest.mark.parametrize(("git", "number"), [(PROGRAMS["git"], 42), ("echo true", 7)])
def test_the_tests_learn_slice_commit_and_deadline(tmp_path: Path, git: str, number: int) -> None:
    """A shallow clone has no count of commits, so the day stands for it."""
    result = run_ci(tmp_path, f'echo "$* ${plugin.COMMIT_VARIABLE} ${deadline.VARIABLE}"', git=git)
    assert (result.status, result.stdout) == (0, f"test --slice {number} HEAD {82 * 60}\n")


def test_it_ends_with_the_last_line_and_the_status_of_the_tests(tmp_path: Path) -> None:
    result = run_ci(tmp_path, "echo 1 failed; exit 1")
    assert (result.status, result.stdout) == (1, "1 failed\n")


def test_what_hangs_is_interrupted_before_ci_ends_it(tmp_path: Path) -> None:
    assert run_ci(tmp_path, "sleep 50", **{"python3.15": "echo 85.99 >clock"}).status == 124
