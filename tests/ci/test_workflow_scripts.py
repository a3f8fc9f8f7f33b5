"""The scripts of workflows and actions that decide something,
run here with stand-ins for what only CI has.
"""

import os
import sys
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import report_demo
import yaml
from night_world import run_part, with_report

from kubedrill.drill.results import history as records
from kubedrill.drill.results import run_files
from kubedrill.drill.results.history import Record
from kubedrill.system import paths, shell
from kubedrill.system.shell import Result

GITHUB = paths.repository() / ".github"
NIGHTLY, CI = (
    yaml.safe_load((GITHUB / "workflows" / name).read_text()) for name in ("nightly.yml", "ci.yml")
)
HISTORY = yaml.safe_load((GITHUB / "actions" / "history" / "action.yml").read_text())


def script(steps: Sequence[Any], step: str) -> str:
    """What a step runs."""
    return str(next(one["run"] for one in steps if one.get("name") == step))


def as_github_does(steps: Sequence[Any], step: str) -> list[str]:
    """How GitHub runs a step whose shell is bash."""
    return ["bash", "--noprofile", "--norc", "-eo", "pipefail", "-c", script(steps, step)]


def write_fake(file: Path, text: str) -> None:
    """Make a program of a shell script."""
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(f"#!/bin/sh\n{text}\n")
    file.chmod(0o755)


def bring_up(day: int) -> Record:
    """A line of the history."""
    return Record(
        f"2026-11-2{day}",
        "bring-up",
        "v1.37.2",
        "1+2 docker iptables",
        "4 cores, 16 GiB",
        "passed",
        {"took": 9.0},
    )


class TestRunDrills:
    """Failed fails the job, and inconclusive is a warning."""

    def run(self, folder: Path, status: int) -> Result:
        write_fake(folder / ".venv" / "bin" / "invoke", f'echo "$@" >called\nexit {status}')
        environment = {"JOB": "1.37-x", "RUNNER_TEMP": str(folder), "XDG_STATE_HOME": str(folder)}
        command = as_github_does(NIGHTLY["jobs"]["drill"]["steps"], "Run drills")
        return shell.run(command, env=environment, cwd=folder, check=False)

    @pytest.mark.parametrize(("status", "becomes"), [(0, 0), (1, 1), (2, 2), (3, 0), (143, 143)])
    def test_the_status(self, tmp_path: Path, status: int, becomes: int) -> None:
        result = self.run(tmp_path, status)
        assert result.status == becomes
        assert ("::warning title=Inconclusive::1.37-x" in result.stdout) is (status == 3)
        called = (tmp_path / "called").read_text()
        plan = f"{tmp_path}/plan/matrix.json"
        assert called.startswith(f"matrix --run --plan {plan} --job 1.37-x --out ")

    @pytest.mark.parametrize(("cause", "status"), [("busy", 0), ("other", 3)])
    def test_only_a_busy_runner_is_excused(self, tmp_path: Path, cause: str, status: int) -> None:
        report = tmp_path / "kubedrill" / "runs" / "a-run" / "report.json"
        paths.write_atomically(report, f'{{"cause": "{cause}"}}')
        assert self.run(tmp_path, 3).status == status


@pytest.mark.parametrize(
    ("status", "cause", "becomes"),
    [(0, "", 0), (1, "", 1), (3, "busy", 0), (3, "other", 3), (3, None, 3), (130, None, 130)],
)
def test_the_first_drill_of_a_change(
    tmp_path: Path, status: int, cause: str | None, becomes: int
) -> None:
    """Only busy cores make a warning of a drill without a verdict;
    if no cluster could be made there is no report.
    """
    write_fake(tmp_path / ".venv" / "bin" / "invoke", f'echo "$@" >called\nexit {status}')
    if cause is not None:
        folder = tmp_path / "kubedrill" / "runs" / "20261201-hello"
        folder.mkdir(parents=True)
        run_files.save(replace(report_demo.failover()[0], cause=cause), folder)
    command = ["bash", "-e", "-c", script(CI["jobs"]["clusters"]["steps"], "First drill")]
    environment = {"KUBERNETES": "1.36", "XDG_STATE_HOME": str(tmp_path)}
    result = shell.run(command, env=environment, cwd=tmp_path, check=False)
    assert result.status == becomes
    assert ("::warning title=Inconclusive::hello on Kubernetes 1.36" in result.stdout) is (
        cause == "busy"
    )
    called = (tmp_path / "called").read_text()
    assert called == "scenario --setting kubernetes=1.36 --drill hello\n"


class TestHistory:
    """The cache, else what was published; where neither has it that is a warning,
    and nothing stops.
    """

    def run(self, folder: Path, curl: str) -> tuple[Result, Path]:
        write_fake(folder / "bin" / "curl", f'echo "$@" >"{folder}/called"\n{curl}')
        environment = {
            "PATH": f"{folder}/bin:{os.environ['PATH']}",
            "XDG_STATE_HOME": str(folder / "state"),
            "GITHUB_REPOSITORY": "someone/kubedrill",
        }
        command = as_github_does(HISTORY["runs"]["steps"], "From the page")
        result = shell.run(command, env=environment, cwd=folder, check=False)
        assert result.status == 0, result.output
        return result, folder / "state" / "kubedrill" / "history.jsonl"

    def test_that_of_the_cache_is_kept(self, tmp_path: Path) -> None:
        (tmp_path / "state" / "kubedrill").mkdir(parents=True)
        (tmp_path / "state" / "kubedrill" / "history.jsonl").write_text("cached\n")
        _, file = self.run(tmp_path, "exit 1")
        assert file.read_text() == "cached\n"
        assert not (tmp_path / "called").exists()

    def test_that_of_the_page(self, tmp_path: Path) -> None:
        result, file = self.run(
            tmp_path, 'while [ "$1" != --output ]; do shift; done; echo published >"$2"'
        )
        assert file.read_text() == "published\n"
        assert (
            (tmp_path / "called")
            .read_text()
            .endswith(" https://someone.github.io/kubedrill/history.jsonl\n")
        )
        assert "::warning" not in result.stdout

    def test_none(self, tmp_path: Path) -> None:
        result, file = self.run(
            tmp_path, 'while [ "$1" != --output ]; do shift; done; echo cut >"$2"; exit 22'
        )
        assert "::warning title=No history::" in result.stdout
        assert list(file.parent.iterdir()) == []

    def test_whoever_needs_it_takes_it_so_and_it_is_kept_thrice(self) -> None:
        takers = {
            name
            for name, job in NIGHTLY["jobs"].items()
            if any(one.get("uses") == "./.github/actions/history" for one in job["steps"])
        }
        assert takers == {"plan", "page"}
        kept = [
            one["with"]["path"]
            for one in NIGHTLY["jobs"]["page"]["steps"]
            if "with" in one and "path" in one["with"]
        ]
        # Cache and artifact; the page: above.
        assert kept.count("/opt/kubedrill/state/kubedrill/history.jsonl") == 2


class TestPage:
    """The scripts of the job `page`, with the real commands, on parts that were really recorded."""

    @pytest.fixture(autouse=True)
    def runs(self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
        monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "runner"))
        return tmp_path / "state" / "kubedrill" / "runs"

    def step(self, folder: Path, name: str, **variables: str) -> Result:
        text = script(NIGHTLY["jobs"]["page"]["steps"], name)
        text = text.replace(".venv/bin/invoke", f"{sys.executable} -m invoke")
        environment = {
            "XDG_STATE_HOME": str(folder / "state"),
            "GITHUB_STEP_SUMMARY": str(folder / "summary"),
            "GITHUB_OUTPUT": str(folder / "output"),
            "BROWSER": "true",
            **variables,
        }
        command = ["bash", "-e", "-c", text]
        return shell.run(command, env=environment, cwd=paths.repository(), check=False, timeout=120)

    def judge(self, folder: Path) -> int:
        status = (folder / "output").read_text().strip().removeprefix("status=")
        name = "Fail if a drill failed or did not run, or a build fell back"
        return self.step(folder, name, STATUS=status).status

    def test_without_any_part_no_site_replaces_the_last_one(self, tmp_path: Path) -> None:
        assert self.step(tmp_path, "Join them").status != 0

    @pytest.mark.parametrize(("shards", "status"), [(["1/2", "2/2"], 0), (["1/2"], 2)])
    def test_a_missing_part_is_red(
        self, tmp_path: Path, runs: Path, shards: list[str], status: int
    ) -> None:
        for shard in shards:
            run_part(runs, shard)
        assert self.step(tmp_path, "Join them").status == 0
        assert self.judge(tmp_path) == status

    def test_the_site_of_a_bad_night(self, tmp_path: Path, runs: Path) -> None:
        run_part(runs, endings={"patch 1.33": with_report()})
        records.append(bring_up(1), runs / "parts" / "all" / "history.jsonl")
        (report,) = runs.rglob("report.json")
        (report.parent / "samples").mkdir(exist_ok=True)
        for name in ("Join them", "Prepare the site"):
            result = self.step(tmp_path, name)
            assert result.status == 0, result.output
        assert self.judge(tmp_path) == 1
        site = runs.with_name("site")
        page = (site / "index.html").read_text()
        assert "FAILED: 1 failed, 3 passed" in page
        for link in ("trends.html", "combinations.html", report.parent.relative_to(runs)):
            assert f'href="{link}' in page
            assert (site / link).exists()
        assert "| patch | **FAILED**<br>" in (tmp_path / "summary").read_text()
        assert records.read(site / "history.jsonl") == (bring_up(1),)
        assert not list(site.rglob("samples"))
