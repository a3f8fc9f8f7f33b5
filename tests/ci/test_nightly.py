"""What the nightly run promises and neither a schema nor actionlint knows: one word less,
and it is silently green.
"""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from kubedrill.cluster.images.nodes import rootfs
from kubedrill.system import paths

GITHUB = paths.repository() / ".github"
WORKFLOWS = {
    name: yaml.safe_load((GITHUB / "workflows" / name).read_text())
    for name in ("nightly.yml", "ci.yml")
}
NIGHTLY = WORKFLOWS["nightly.yml"]["jobs"]
HISTORY = yaml.safe_load((GITHUB / "actions" / "history" / "action.yml").read_text())["runs"][
    "steps"
]
# The steps that bring what a job measured out of it.
REPORTING = [
    ("nightly.yml", "drill", "Upload reports"),
    ("nightly.yml", "vms", "Upload reports"),
    ("ci.yml", "clusters", "Upload reports and logs"),
]


def named(steps: list[dict[str, Any]], name: str) -> dict[str, Any]:
    """A step by its name."""
    return next(step for step in steps if step.get("name") == name)


def using(steps: list[dict[str, Any]], action: str) -> list[dict[str, Any]]:
    """Steps that use an action."""
    return [step for step in steps if step.get("uses", "").startswith(f"actions/{action}@")]


def each() -> Iterator[tuple[str, str, dict[str, Any]]]:
    """All steps: of which workflow and job."""
    for file, workflow in WORKFLOWS.items():
        for name, job in workflow["jobs"].items():
            for step in job["steps"]:
                yield file, name, step


def position(steps: list[dict[str, Any]], name: str) -> int:
    """Where a step is."""
    return steps.index(named(steps, name))


@pytest.fixture
def state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    """Where kubedrill keeps its state in a job, as paths.py says."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    within = paths.state().relative_to(tmp_path).as_posix()
    (base,) = {workflow["env"]["XDG_STATE_HOME"] for workflow in WORKFLOWS.values()}
    return f"{base}/{within}"


class TestWhatFailedIsSeen:
    @pytest.mark.parametrize(("file", "job", "upload"), REPORTING)
    def test_reports_leave_a_job_that_failed(self, file: str, job: str, upload: str) -> None:
        """Those of failed drills are the ones that matter: on success() alone,
        none of them would be uploaded.
        """
        assert named(WORKFLOWS[file]["jobs"][job]["steps"], upload)["if"] == "always()"

    def test_a_failed_drill_takes_neither_the_page_nor_its_publication(self) -> None:
        """Without always() a job is skipped where any job before it failed,
        and so the page of a bad night.
        """
        assert NIGHTLY["page"]["if"] == "always() && needs.plan.result == 'success'"
        assert NIGHTLY["publish"]["if"].startswith("always() && needs.page.outputs.artifact && ")
        assert "needs.drill" not in NIGHTLY["page"]["if"]

    def test_nothing_is_green_that_failed(self) -> None:
        """With continue-on-error a failed drill is a passed job: every night would be green."""
        for file, name, step in each():
            assert "continue-on-error" not in step, f"{file}: {name}: {step.get('name')}"
        for workflow in WORKFLOWS.values():
            for job in workflow["jobs"].values():
                assert "continue-on-error" not in job

    def test_drills_run_unless_something_before_them_failed(self) -> None:
        """With a condition of its own the step could be skipped,
        and a job without a drill passes.
        """
        assert "if" not in named(NIGHTLY["drill"]["steps"], "Run drills")

    def test_what_pipes_does_so_with_pipefail(self) -> None:
        """GitHub runs a step with `bash -e`, and with pipefail only where it says `shell: bash`."""
        piping = [
            (file, name, step)
            for file, name, step in each()
            if re.search(r"[^|]\|[^|]", shell_of(step.get("run", "")))
        ]
        for file, name, step in piping:
            assert step.get("shell") == "bash", f"{file}: {name}: {step['name']}"


def shell_of(script: str) -> str:
    """A script without comments and what is quoted by single quotes: programs of jq and sed."""
    return re.sub(r"'[^']*'", "", re.sub(r"^\s*#.*$", "", script, flags=re.MULTILINE))


class TestReports:
    """From the jobs to the page: each end must name what the other does."""

    @pytest.mark.parametrize(("file", "job"), [("nightly.yml", "drill"), ("ci.yml", "clusters")])
    def test_the_logs_are_uploaded(self, file: str, job: str, state: str) -> None:
        """Of a wrong folder nothing is uploaded, and `if-no-files-found:
        ignore` says nothing of it.
        """
        upload = using(WORKFLOWS[file]["jobs"][job]["steps"], "upload-artifact")[-1]
        assert upload["with"]["path"] == f"{state}/"

    @pytest.mark.parametrize("file", WORKFLOWS)
    def test_a_job_that_is_run_again_takes_the_place_of_its_first_attempt(self, file: str) -> None:
        """Artifacts are of a run, not of an attempt:
        without `overwrite` the second upload ends in a 409.
        """
        uploads = [
            step["with"]
            for of, _, step in each()
            if of == file and using([step], "upload-artifact")
        ]
        assert any(given["name"].startswith("state-") for given in uploads)
        for given in uploads:
            assert given["overwrite"] is True, given["name"]

    @pytest.mark.parametrize(
        ("job", "step"), [("drill", "Run drills"), ("vms", "Run drills in VMs")]
    )
    def test_the_page_takes_what_jobs_upload(self, job: str, step: str, state: str) -> None:
        upload = named(NIGHTLY[job]["steps"], "Upload reports")["with"]
        take = named(NIGHTLY["page"]["steps"], "Take all reports")["with"]
        assert f"--out {upload['path']} " in named(NIGHTLY[job]["steps"], step)["run"]
        assert upload["name"].startswith(take["pattern"].removesuffix("*"))
        assert (take["path"], take["merge-multiple"]) == (f"{state}/runs", True)
        assert job in NIGHTLY["page"]["needs"]

    def test_a_job_that_is_run_again_days_later_is_of_the_same_night(self) -> None:
        assert WORKFLOWS["nightly.yml"]["env"]["KUBEDRILL_NIGHT_ID"] == "${{ github.run_id }}"

    def test_what_is_published_is_the_folder_of_pages(self, state: str) -> None:
        (publish,) = using(NIGHTLY["page"]["steps"], "upload-pages-artifact")
        assert publish["with"]["path"] == f"{state}/site"

    def test_a_publication_that_is_run_again_finds_the_page(self) -> None:
        """The number of the attempt has grown by then.

        A job that is not run again keeps its outputs.
        """
        (upload,) = using(NIGHTLY["page"]["steps"], "upload-pages-artifact")
        (deploy,) = using(NIGHTLY["publish"]["steps"], "deploy-pages")
        assert deploy["with"]["artifact_name"] == "${{ needs.page.outputs.artifact }}"
        assert upload["with"]["name"] == "github-pages-${{ github.run_attempt }}"
        name = "format('github-pages-{0}', github.run_attempt)"
        output = NIGHTLY["page"]["outputs"]["artifact"]
        assert f"steps.{upload['id']}.outcome == 'success' && {name}" in output


class TestAsUsersDo:
    def test_kubedrill_never_runs_as_root(self) -> None:
        for file, name, step in each():
            for line in shell_of(step.get("run", "")).splitlines():
                assert "invoke" not in line or not re.search(r"sudo|root", line), f"{file}: {name}"

    def test_the_first_command_of_the_readme_runs_with_nothing_before_it(self) -> None:
        readme = (paths.repository() / "README.md").read_text().splitlines()
        first = next(
            line.strip() for line in readme if line.startswith("    ") and "invoke" in line
        )
        checkout, python, command = WORKFLOWS["ci.yml"]["jobs"]["readme"]["steps"]
        assert using([checkout], "checkout")
        assert using([python], "setup-python")
        assert command["run"] == first

    def test_a_night_names_no_source_and_restores_no_build(self) -> None:
        """Either would hide that the official sites or Ubuntu's image no longer work."""
        for name, job in NIGHTLY.items():
            assert not using(job["steps"], "cache/restore"), name
            assert not [step for step in job["steps"] if "--source" in step.get("run", "")], name

    def test_jobs_of_a_matrix_name_their_version(self) -> None:
        """Without one, each of them would get the default version."""
        for file, name, step in each():
            if "strategy" in WORKFLOWS[file]["jobs"][name] and name != "slow":
                for command in re.findall(
                    r"bin/invoke (?:up|build|scenario|test)\b.*", step.get("run", "")
                ):
                    assert re.search(r'--kubernetes "\$|"kubernetes=\$', command), f"{file}: {name}"


def test_the_box_is_ubuntu_or_the_job_fails() -> None:
    """test_nightly_scripts.py runs the step."""
    job = NIGHTLY["vms"]
    (keyring,) = rootfs.UBUNTU_KEYRINGS
    assert f"{keyring}:{keyring}:ro" in job["container"]["volumes"]
    assert "if" not in {**job, **named(job["steps"], "Build and boot an Ubuntu box")}


class TestBudget:
    def test_the_plan_counts_each_job(self) -> None:
        """A new job needs an estimate: see `Rota._build_night`."""
        assert set(NIGHTLY) == {
            "plan",
            "drill",
            "slow",
            "cilium",
            "vms",
            "page",
            "publish",
        }

    def test_a_schedule_takes_the_next_turn_and_a_manual_start_everything(self) -> None:
        night = named(NIGHTLY["plan"]["steps"], "Plan")["env"]["NIGHT"]
        assert night == "${{ github.event_name == 'schedule' && github.run_number || 'all' }}"

    def test_only_the_slices_of_the_plan_run(self) -> None:
        assert NIGHTLY["plan"]["outputs"]["slices"] == "${{ steps.plan.outputs.slices }}"
        matrix = NIGHTLY["slow"]["strategy"]["matrix"]
        assert matrix == {"slice": "${{ fromJSON(needs.plan.outputs.slices) }}"}
        assert NIGHTLY["slow"]["if"] == "needs.plan.outputs.slices != '[]'"

    def test_no_other_job_makes_a_plan_of_its_own(self) -> None:
        for file, name, step in each():
            for command in re.findall(r"invoke matrix .*", step.get("run", "")):
                assert name == "plan" or re.search("--plan|--join", command), f"{file}: {name}"


class TestCaches:
    def test_what_is_kept_is_found_the_next_time(self) -> None:
        """Under another key each run would build anew;
        what is close enough is found by its beginning.
        """
        steps = WORKFLOWS["ci.yml"]["jobs"]["clusters"]["steps"]
        (kept,), (taken,) = using(steps, "cache/save"), using(steps, "cache/restore")
        further = taken["with"]["restore-keys"]
        assert taken["with"] == {**kept["with"], "restore-keys": further}
        assert kept["with"]["key"].startswith(further)
        assert kept["if"] == f"steps.{taken['id']}.outputs.cache-hit != 'true'"

    def test_it_is_the_folder_that_is_built_into(
        self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
        within = paths.cache().relative_to(tmp_path).as_posix()
        for file, _, step in each():
            if "builds-" in step.get("with", {}).get("key", ""):
                assert (
                    step["with"]["path"] == f"{WORKFLOWS[file]['env']['XDG_CACHE_HOME']}/{within}"
                )


class TestHistory:
    def test_it_is_kept_whatever_becomes_of_the_site(self, state: str) -> None:
        steps = NIGHTLY["page"]["steps"]
        joined, prepared = position(steps, "Join them"), position(steps, "Prepare the site")
        for name in ("Keep the history", "Keep the history for people, too"):
            assert joined < position(steps, name) < prepared
            assert named(steps, name)["with"]["path"] == f"{state}/history.jsonl"

    def test_a_later_night_finds_it(self) -> None:
        """By the beginning of its key, which no other night has whole."""
        kept = named(NIGHTLY["page"]["steps"], "Keep the history")["with"]
        (taken,) = using(HISTORY, "cache/restore")
        assert taken["with"]["path"] == kept["path"]
        assert kept["key"].startswith(taken["with"]["restore-keys"])
        assert "github.run_id" in kept["key"]
        assert "github.run_attempt" in kept["key"], "a key that is there already is not saved again"
