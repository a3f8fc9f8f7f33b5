"""The scripts of action.yml, with the real `checkup` and a fake of what needs Docker."""

from __future__ import annotations

import json
import os
import sys
from pathlib import Path

import pytest
import yaml

from kubedrill import paths, shell
from kubedrill.shell import Result

STEPS = {
    one.get("name"): one for one in yaml.safe_load((paths.repository() / "action.yml").read_text())["runs"]["steps"]
}
WEAK = str(paths.repository() / "tests" / "data" / "rehearsals" / "weak.yaml")
FAKE = f"""#!/bin/sh
[ "$1" != checkup ] || exec {Path(sys.executable).with_name("kubedrill")} "$@"
printf '%s\\n' "$@" >arguments
echo table >"$OUT/summary.md"
exit 3
"""


def run(step: str, folder: Path, **env: str) -> Result:
    (folder / "kubedrill").write_text(FAKE)
    (folder / "kubedrill").chmod(0o755)
    env |= {"PATH": f"{folder}:{os.environ['PATH']}", "OUT": ".", "GITHUB_OUTPUT": "out", "GITHUB_STEP_SUMMARY": "md"}
    return shell.run(["bash", "-eo", "pipefail", "-c", STEPS[step]["run"]], cwd=folder, env=env, check=False)


@pytest.mark.parametrize(("flags", "status"), [("", 1), ("--fail-on never", 0)])
def test_findings_do_not_keep_the_rehearsal_from_running(tmp_path: Path, flags: str, status: int) -> None:
    assert run("Check the manifests", tmp_path, FILENAME=WEAK, FLAGS=flags).status == 0
    assert (tmp_path / "out").read_text() == f"status={status}\n"
    assert "one-replica" in (tmp_path / "md").read_text()
    assert json.loads((tmp_path / "checkup.sarif").read_text())["runs"][0]["results"]


@pytest.mark.parametrize(("file", "flags"), [("missing.yaml", ""), (WEAK, "--accept 'one-replica")])
def test_a_mistake_ends_the_job(tmp_path: Path, file: str, flags: str) -> None:
    assert run("Check the manifests", tmp_path, FILENAME=file, FLAGS=flags).status


def test_inputs_stay_text(tmp_path: Path) -> None:
    assert run("Rehearse", tmp_path, FILENAME="my k8s", FLAGS='--within "all 5s"\n--verify "$(id) *"').status == 0
    words = ["rehearse", "--filename", "my k8s", "--within", "all 5s", "--verify", "$(id) *", "--out", "."]
    assert (tmp_path / "arguments").read_text().splitlines() == words
    assert [(tmp_path / name).read_text() for name in ("out", "md")] == ["status=3\n", "table\n"]


@pytest.mark.parametrize(("checkup", "rehearse", "status"), [("0", "0", 0), ("1", "0", 1), ("0", "3", 1)])
def test_the_verdict(tmp_path: Path, checkup: str, rehearse: str, status: int) -> None:
    assert run("Verdict", tmp_path, CHECKUP=checkup, REHEARSE=rehearse).status == status
