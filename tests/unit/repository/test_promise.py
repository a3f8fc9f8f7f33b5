"""What the manual of 169d0648 shows keeps working, and so do copies of its shipped drills.

A line or an example leaves these fixtures only together with a step in CHANGELOG.md.
"""

import shlex
import shutil
import sys
from pathlib import Path

import pytest
from command_lines import record_commands
from copied_drills import copy_drills

from kubedrill.cli import default_cluster, main
from kubedrill.system import paths, shell

MANUAL = paths.repository() / "tests" / "data" / "manual-169d0648"


def test_the_command_lines_parse(monkeypatch: pytest.MonkeyPatch) -> None:
    record_commands(monkeypatch)
    monkeypatch.setattr(default_cluster, "list_existing", lambda: ["lab"])
    program = main.program()
    # Invoke would inspect all commands again for each line, which takes most of its time.
    parsers = program.namespace.to_contexts()
    monkeypatch.setattr(program.namespace, "to_contexts", lambda **_: parsers)
    refused = []
    for line in (MANUAL / "commands.txt").read_text().splitlines():
        words = shlex.split(line, comments=True)
        try:
            if words:
                program.run(["kubedrill", *words])
        except SystemExit as ended:
            if ended.code:
                refused.append(line)
    assert refused == []


def test_the_examples_and_copies_of_the_drills_type_check(tmp_path: Path) -> None:
    examples = shutil.copytree(MANUAL, tmp_path / "manual")
    # In the repository, mypy finds the package, and shares its cache with the test of its types.
    command = [sys.executable, "-m", "mypy", str(examples), str(copy_drills(tmp_path))]
    result = shell.run(command, cwd=paths.repository(), check=False)
    assert result.status == 0, result.output
