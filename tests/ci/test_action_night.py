"""The manual's workflow for a night, through all steps of action.yml, with a fake of kubedrill."""

import runpy
import sys
from pathlib import Path
from typing import Any

import pytest
import yaml
from github_runner import ACTION, CANCELLED, TOKEN, FakeGitHub, FinishedJob, expand
from night_world import run_part, with_report

from kubedrill.system import paths, shell

RECIPE = (paths.repository() / "examples/ci/github-night.yml").read_text()
WORKFLOW = yaml.safe_load(RECIPE)
SHARDS = WORKFLOW["jobs"]["drills"]["strategy"]["matrix"]["shard"]
SECRET = "p$ss 'word"
# A part is one line. The join adds all parts to the history, and shows that as its summary.
FAKE = """#!/bin/bash
printf '%s\\n' "$@" >arguments
printf %s "${VAULT_PASSWORD:-}" >secret
printf %s "${KUBEDRILL_NIGHT_ID:-}" >id
[ "$1" = matrix ] || { [ "$2" != --save ] || touch "$3"; exit 0; }
out=${!#} cache=$XDG_CACHE_HOME/kubedrill state=$XDG_STATE_HOME/kubedrill
mkdir -p "$state" "$cache"/{packages,stores}
if [ "$2" != --join ]; then
    ls "$cache"/*/* >cached
    touch "$cache/packages/${VERSION:-1.34}" "$cache/stores/failed"
    part=$out/parts/${5//\\//-}
    mkdir -p "$part"
    echo "$GITHUB_RUN_ID:${STATUS:-0}" >"$part/line"
fi
cat "$out"/parts/*/line >>"$state/history.jsonl"
cp "$state/history.jsonl" "$out/summary.md"
exit "${STATUS:-0}"
"""
# The fixture that builds actionlint. Test modules cannot import each other.
actionlint = runpy.run_path(str(Path(__file__).with_name("test_workflow_files.py")))["actionlint"]


@pytest.fixture
def github(tmp_path: Path) -> FakeGitHub:
    (tmp_path / "kubedrill").write_text(FAKE)
    (tmp_path / "kubedrill").chmod(0o755)
    return FakeGitHub(tmp_path, programs=tmp_path)


def run_job(github: FakeGitHub, name: str, shard: str = "", **env: str) -> FinishedJob:
    """Run a job of the manual's workflow."""
    step = WORKFLOW["jobs"][name]["steps"][-1]
    context = {"matrix.shard": shard, "secrets.VAULT_PASSWORD": SECRET}
    inputs = {key: expand(value, context) for key, value in step["with"].items()}
    env |= {key: expand(value, context) for key, value in step.get("env", {}).items()}
    return github.use_action(inputs, env)


def run_alone(github: FakeGitHub, run: int, **env: str) -> FinishedJob:
    github.run = run
    return github.use_action({"drills": "drills.yaml"}, env)


def test_the_recipe_is_a_valid_workflow(actionlint: Path, tmp_path: Path) -> None:
    file = tmp_path / "night.yml"
    file.write_text(RECIPE)
    shell.run([str(actionlint), "-no-color", str(file)])
    for schema in ("vendor.github-workflows", "custom.github-workflows-require-timeout"):
        shell.run([sys.executable, "-m", "check_jsonschema", "--builtin-schema", schema, str(file)])


def test_the_expressions_of_the_action_are_valid(actionlint: Path, tmp_path: Path) -> None:
    """actionlint reads no composite action, so its steps are put into a workflow."""
    inputs = {name: {"type": "string"} for name in ACTION["inputs"]}
    job = {"runs-on": "ubuntu-24.04", "steps": ACTION["runs"]["steps"]}
    workflow = {"on": {"workflow_call": {"inputs": inputs}}, "jobs": {"action": job}}
    (tmp_path / "action.yml").write_text(yaml.safe_dump(workflow, width=1000))
    shell.run([str(actionlint), "-no-color", "-shellcheck=", str(tmp_path / "action.yml")])


def test_a_failed_shard_takes_neither_the_others_nor_the_page() -> None:
    assert WORKFLOW["jobs"]["drills"]["strategy"]["fail-fast"] is False
    assert WORKFLOW["jobs"]["page"]["if"] == "always()"
    assert WORKFLOW["jobs"]["page"]["needs"] == "drills"
    assert WORKFLOW["permissions"] == {"contents": "read", "actions": "read"}


def test_shards_are_joined_and_a_second_attempt_replaces_the_first(github: FakeGitHub) -> None:
    assert run_job(github, "drills", SHARDS[0]).has_passed
    assert (github.checkout / "secret").read_text() == SECRET
    assert (github.checkout / "id").read_text() == str(github.run)
    assert not run_job(github, "drills", SHARDS[1], STATUS="1").has_passed
    page = run_job(github, "page", STATUS="1")
    assert (page.has_passed, page.summary.split()) == (False, ["1:0", "1:1"])

    assert run_job(github, "drills", SHARDS[1]).has_passed
    page = run_job(github, "page")
    assert (page.has_passed, page.summary.split()) == (True, ["1:0", "1:0"])
    assert (github.find("night") / "summary.md").read_text() == page.summary
    assert TOKEN not in page.log


def test_the_real_join(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    github = FakeGitHub(tmp_path, programs=Path(sys.executable).parent)

    def upload_shard(number: int, endings: dict[str, Any] | None = None) -> None:
        runner = tmp_path / f"runner-{github.run}-{number}"
        monkeypatch.setenv("XDG_STATE_HOME", str(runner))
        run_part(runner / "out", f"{number}/2", endings)
        github.upload(f"night-shard-{number}-of-2", runner / "out")

    assert not run_job(github, "page").has_passed
    upload_shard(1)
    page = run_job(github, "page")
    assert not page.has_passed
    assert "INCOMPLETE" in page.summary
    upload_shard(2)
    assert run_job(github, "page").has_passed

    github.run += 1
    upload_shard(1)
    upload_shard(2, {"patch 1.34": with_report()})
    page = run_job(github, "page")
    assert not page.has_passed
    assert "- **FAILED** patch on kubernetes 1.34 (passed on " in page.summary
    assert list(github.find("night").glob("parts/*/*/index.html"))


@pytest.mark.parametrize("status", [1, 2, 3, CANCELLED])
def test_a_bad_night_is_red_and_keeps_its_page_and_history(github: FakeGitHub, status: int) -> None:
    job = run_alone(github, 1, STATUS=str(status))
    assert not job.has_passed
    assert job.summary == f"1:{status}\n"
    assert (github.find("night") / "summary.md").read_text() == job.summary
    assert (github.find("night-history") / "history.jsonl").read_text() == job.summary
    assert bool(github.caches) is (status != CANCELLED)


def test_the_history_outlives_the_caches(github: FakeGitHub) -> None:
    for run in (1, 2, 3):
        github.caches.clear()
        job = run_alone(github, run)
    assert job.summary.split() == ["1:0", "2:0", "3:0"]


@pytest.mark.parametrize("change", [{"is_of_fork": True}, {"branch": "try"}, {"is_expired": True}])
def test_only_the_history_of_this_branch_counts(github: FakeGitHub, change: dict[str, Any]) -> None:
    run_alone(github, 1)
    run_alone(github, 2)
    vars(github.artifacts[-1]).update(change)
    assert run_alone(github, 3).summary.split() == ["1:0", "3:0"]


def test_a_history_that_cannot_be_found_is_not_replaced(github: FakeGitHub) -> None:
    github.may_read_actions = False
    job = run_alone(github, 1)
    assert not job.has_passed
    assert "actions: read" in job.log
    assert github.artifacts == []


def test_builds_are_saved_again_only_if_they_have_changed(github: FakeGitHub) -> None:
    counts = []
    for run, version in enumerate(["1.33", "1.33", "1.34", "1.34"], start=1):
        assert run_alone(github, run, VERSION=version).has_passed
        counts.append(len(github.caches))
    assert counts == [1, 1, 2, 2]
    cached = (github.checkout / "cached").read_text().split()
    assert [Path(file).name for file in cached] == ["1.33", "1.34"]


def test_the_file_stays_text(github: FakeGitHub) -> None:
    name = '-my $(id) "*".yaml'
    assert github.use_action({"drills": name, "shard": "2/12"}, base="5eed").has_passed
    arguments = (github.checkout / "arguments").read_text().splitlines()
    assert arguments[:-1] == ["matrix", f"--config={name}", "--run", "--shard", "2/12", "--out"]


def test_logs_are_published_on_request(github: FakeGitHub) -> None:
    assert github.use_action({"drills": "d", "shard": "1/2", "publish-all": True}).has_passed
    assert (github.checkout / "arguments").read_text().splitlines()[-3] == "--publish-all"


@pytest.mark.parametrize(
    ("inputs", "error"),
    [
        ({"shard": "1/2"}, "'shard' needs 'drills'"),
        ({"drills": "d", "shard": "1"}, "must be K/N"),
        ({"drills": "d", "shard": "1/2\npage=true"}, "must be K/N"),
        ({"join": "yes"}, "true or false"),
        ({"drills": "d", "publish-all": "yes"}, "true or false"),
        ({"join": True, "publish-all": True}, "'publish-all' needs 'drills'"),
        ({"join": True, "drills": "d"}, "'join' runs nothing"),
        ({"join": True, "shard": "1/2"}, "'join' runs nothing"),
        ({"join": True, "chart": "c"}, "a night takes none"),
        *[
            ({"drills": "d", name: "x"}, "a night takes none")
            for name in ("filename", "chart", "values", "from", "checkup", "rehearse")
        ],
    ],
)
def test_inputs_that_conflict(github: FakeGitHub, inputs: dict[str, object], error: str) -> None:
    job = github.use_action(inputs)
    assert (job.has_passed, job.ran) == (False, ["Check the inputs"])
    assert error in job.log


def test_a_rehearsal_takes_no_step_of_a_night(github: FakeGitHub) -> None:
    job = github.use_action({"filename": "k8s"})
    assert job.has_passed
    assert job.ran[-4:] == ["Rehearse", "Write the summary", "Upload the report", "Verdict"]
    assert [artifact.name for artifact in github.artifacts] == ["rehearsal"]


@pytest.mark.parametrize("has_python", [True, False])
def test_it_installs_itself_on_a_runner_of_ones_own(github: FakeGitHub, has_python: bool) -> None:
    github.has_python = has_python
    job = run_alone(github, 1)
    assert job.has_passed, job.log
    assert (github.directory / "tools").exists() is not has_python
    # Each later step finds the command here, and has no LD_LIBRARY_PATH.
    commands = Path((github.directory / "temp" / "path").read_text().strip())
    assert shell.run([str(commands / "kubedrill"), "-c"], check=False).status == 0
    assert not (commands / "pip").exists()
