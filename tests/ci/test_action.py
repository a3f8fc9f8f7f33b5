"""The scripts of action.yml, with the real `checkup` and a fake of what needs Docker."""

import json
import os
import re
import runpy
import sys
from pathlib import Path

import pytest
import yaml
from repositories import commit, git

from kubedrill.system import paths, shell
from kubedrill.system.shell import Result

STEPS = {
    one.get("name"): one
    for one in yaml.safe_load((paths.repository() / "action.yml").read_text())["runs"]["steps"]
}
WEAK = str(paths.repository() / "examples" / "weak.yaml")
FAKE = f"""#!/bin/sh
[ "$1" != checkup ] || exec {Path(sys.executable).with_name("kubedrill")} "$@"
printf '%s\\n' "$@" >arguments
echo table >"$OUT/summary.md"
exit 3
"""
# Like the real `build`, it refuses a damaged file and overwrites none.
FAKE_BUILD = """#!/bin/sh
echo "$1 $2" >>calls
case $2 in
    --load) grep -q good "$3" ;;
    --save) [ ! -e "$3" ] && echo good >"$3" ;;
esac
"""
NAME = "Name the application"
UNLOAD = "Unload the AppArmor profiles that confine pods"
# The fixture that builds actionlint. Test modules cannot import each other.
actionlint = runpy.run_path(str(Path(__file__).with_name("test_workflow_files.py")))["actionlint"]


def run(step: str, folder: Path, fake: str = FAKE, **env: str) -> Result:
    (folder / "kubedrill").write_text(fake)
    (folder / "kubedrill").chmod(0o755)
    if "FILENAME" in env and step != NAME:
        assert run(NAME, folder, fake, **env).status == 0
    env |= {
        "PATH": f"{folder}:{os.environ['PATH']}",
        "OUT": ".",
        "GITHUB_OUTPUT": "out",
        "GITHUB_STEP_SUMMARY": "md",
    }
    return shell.run(
        ["bash", "-eo", "pipefail", "-c", STEPS[step]["run"]], cwd=folder, env=env, check=False
    )


@pytest.mark.parametrize(("flags", "status"), [("", 1), ("--fail-on never", 0)])
def test_findings_do_not_keep_the_rehearsal_from_running(
    tmp_path: Path, flags: str, status: int
) -> None:
    assert run("Check the manifests", tmp_path, FILENAME=WEAK, FLAGS=flags).status == 0
    assert (tmp_path / "out").read_text() == f"status={status}\n"
    assert "one-replica" in (tmp_path / "checkup.md").read_text()
    assert json.loads((tmp_path / "checkup.sarif").read_text())["runs"][0]["results"]


@pytest.mark.parametrize(("file", "flags"), [("missing.yaml", ""), (WEAK, "--accept 'one-replica")])
def test_a_mistake_ends_the_job(tmp_path: Path, file: str, flags: str) -> None:
    assert run("Check the manifests", tmp_path, FILENAME=file, FLAGS=flags).status


def test_inputs_stay_text(tmp_path: Path) -> None:
    assert (
        run(
            "Rehearse", tmp_path, FILENAME="my k8s", FLAGS='--within "all 5s"\n--verify "$(id) *"'
        ).status
        == 0
    )
    words = [
        "rehearse",
        "--filename",
        "my k8s",
        "--within",
        "all 5s",
        "--verify",
        "$(id) *",
        "--out",
        ".",
    ]
    assert (tmp_path / "arguments").read_text().splitlines() == words
    assert [(tmp_path / name).read_text() for name in ("out", "summary.md")] == [
        "status=3\n",
        "table\n",
    ]


def test_empty_inputs_become_no_words(tmp_path: Path) -> None:
    assert run("Rehearse", tmp_path, FILENAME="", FLAGS="--config my.yaml").status == 0
    words = ["rehearse", "--config", "my.yaml", "--out", "."]
    assert (tmp_path / "arguments").read_text().splitlines() == words


def test_the_summary_begins_with_the_rehearsal(tmp_path: Path) -> None:
    for name in ("checkup", "summary"):
        (tmp_path / f"{name}.md").write_text(f"{name}\n")
    assert run("Write the summary", tmp_path).status == 0
    assert (tmp_path / "md").read_text().split() == ["summary", "checkup"]


@pytest.mark.parametrize(("name", "has_release"), [("k8s", True), ("rendered.yaml", False)])
def test_a_shallow_checkout_gets_the_base_of_its_pull_request(
    tmp_path: Path, name: str, has_release: bool
) -> None:
    origin, clone = tmp_path / "origin", tmp_path / "clone"
    commit(origin, {"k8s/a.yaml": Path(WEAK).read_text()})
    base = git(origin, "rev-parse", "HEAD").strip()
    commit(origin, {"README": "new"})
    git(tmp_path, "clone", "--depth=1", origin.as_uri(), str(clone))
    assert run("Rehearse", clone, FILENAME=name, FROM=base, BASE=base, FLAGS="").status == 0
    old = ["--from", base] if has_release else []
    assert (clone / "arguments").read_text().split() == [
        "rehearse",
        "--filename",
        name,
        *old,
        "--out",
        ".",
    ]


def test_a_base_that_cannot_be_fetched_ends_the_job(tmp_path: Path) -> None:
    commit(tmp_path, {"k8s/a.yaml": "a"})
    result = run(NAME, tmp_path, FILENAME="k8s", FROM="1" * 40, BASE="1" * 40)
    assert (result.status, "Could not fetch the base" in result.stdout) == (2, True)


@pytest.mark.parametrize(
    ("chart", "filename", "status"),
    [("new-chart", "k8s", 0), ("", "link", 0), ("library/chart", "", 0), ("", "moved", 2)],
)
def test_files_that_the_base_has_are_not_passed_over(
    tmp_path: Path, chart: str, filename: str, status: int
) -> None:
    commit(tmp_path / "library", {"chart/Chart.yaml": "name: a"})
    commit(tmp_path, {"k8s/a.yaml": "a", "old/b.yaml": "b"})
    base = git(tmp_path, "rev-parse", "HEAD").strip()
    (tmp_path / "link").symlink_to("k8s")
    (tmp_path / "old").rename(tmp_path / "moved")
    commit(tmp_path, {})
    result = run(NAME, tmp_path, CHART=chart, FILENAME=filename, FROM=base, BASE=base)
    assert result.status == status
    assert status or "--from" in (tmp_path / "..flags").read_text()


@pytest.mark.parametrize(("flags", "status"), [("", 3), ("--accept unread:k8s/link", 0)])
def test_an_inconclusive_checkup_reaches_the_summary(
    tmp_path: Path, flags: str, status: int
) -> None:
    (tmp_path / "k8s").mkdir()
    (tmp_path / "k8s" / "a.yaml").write_text(Path(WEAK).read_text())
    (tmp_path / "k8s" / "link").symlink_to("missing")
    flags += " --fail-on never"
    assert run("Check the manifests", tmp_path, FILENAME="k8s", FLAGS=flags).status == 0
    assert (tmp_path / "out").read_text() == f"status={status}\n"
    assert "unread:k8s/link" in (tmp_path / "checkup.md").read_text()


@pytest.mark.parametrize(
    ("checkup", "rehearse", "status"), [("0", "0", 0), ("1", "0", 1), ("3", "0", 1), ("0", "3", 1)]
)
def test_the_verdict(tmp_path: Path, checkup: str, rehearse: str, status: int) -> None:
    assert run("Verdict", tmp_path, CHECKUP=checkup, REHEARSE=rehearse).status == status


@pytest.mark.parametrize(("checkup", "status"), [(2, 2), (3, 0), (143, 143)])
def test_only_an_error_of_checkup_ends_the_job(tmp_path: Path, checkup: int, status: int) -> None:
    fake = f"#!/bin/sh\nexit {checkup}\n"
    inputs = {"FILENAME": WEAK, "CHART": "", "VALUES": "", "FROM": "", "FLAGS": ""}
    assert run("Check the manifests", tmp_path, fake, **inputs).status == status


@pytest.mark.parametrize(
    ("cached", "flags"),
    [("", ["--save"]), ("good", ["--load"]), ("damaged", ["--load", "--save"])],
)
def test_only_a_good_cache_spares_the_build(tmp_path: Path, cached: str, flags: list[str]) -> None:
    file = tmp_path / "kubedrill-nodes.tar"
    if cached:
        file.write_text(cached)
    step = "Load or build the nodes"
    result = run(step, tmp_path, FAKE_BUILD, RUNNER_TEMP=str(tmp_path), KEY="kubedrill-1")
    assert result.status == 0
    assert re.findall(r"--\w+", (tmp_path / "calls").read_text()) == flags
    assert "good" in file.read_text()
    assert ("gh cache delete kubedrill-1" in result.stdout) is (cached == "damaged")


def unload(directory: Path, runner: str, *, has_profile: bool = True, status: int = 0) -> Result:
    """Run the step with a `sudo` that only records its arguments and exits with a status."""
    (directory / "sudo").write_text(f'#!/bin/sh\necho "$*" >calls\nexit {status}\n')
    (directory / "sudo").chmod(0o755)
    if has_profile:
        (directory / "profile").write_text("/usr/sbin/mysqld {}")
    return run(UNLOAD, directory, RUNNER_ENVIRONMENT=runner, PROFILES="missing profile")


@pytest.mark.parametrize("status", [0, 254])
def test_a_hosted_runner_unloads_the_profile_and_goes_on(tmp_path: Path, status: int) -> None:
    result = unload(tmp_path, "github-hosted", status=status)
    assert result.status == 0
    assert (tmp_path / "calls").read_text() == "-n apparmor_parser --remove profile\n"
    assert ("::warning" in result.stdout) is bool(status)
    profiles = STEPS[UNLOAD]["env"]["PROFILES"].split()
    assert {"/etc/apparmor.d/usr.sbin.mysqld", "/etc/apparmor.d/curl"} <= set(profiles)
    assert list(STEPS).index(UNLOAD) < list(STEPS).index("Rehearse")


@pytest.mark.parametrize(
    ("runner", "has_profile"),
    [("self-hosted", True), ("", True), ("github-hosted", False)],
)
def test_other_runners_stay_unchanged(tmp_path: Path, runner: str, has_profile: bool) -> None:
    result = unload(tmp_path, runner, has_profile=has_profile)
    assert (result.status, result.output) == (0, "")
    assert not (tmp_path / "calls").exists()


def recipe() -> str:
    return (paths.repository() / "examples/ci/github-rehearse.yml").read_text()


def test_the_recipe_is_a_valid_workflow(actionlint: Path, tmp_path: Path) -> None:
    file = tmp_path / "rehearse.yml"
    file.write_text(recipe())
    shell.run([str(actionlint), "-no-color", str(file)])
    for schema in ("vendor.github-workflows", "custom.github-workflows-require-timeout"):
        shell.run([sys.executable, "-m", "check_jsonschema", "--builtin-schema", schema, str(file)])


def test_the_recipe_fills_the_shared_cache_and_names_its_permissions() -> None:
    workflow = yaml.safe_load(recipe())
    triggers = workflow[True]  # YAML reads `on` as true
    assert triggers == {"pull_request": None, "push": {"branches": ["main"]}}
    needed = {"contents": "read", "security-events": "write", "actions": "read"}
    assert workflow["permissions"] == needed
    action = yaml.safe_load((paths.repository() / "action.yml").read_text())
    assert set(workflow["jobs"]["rehearse"]["steps"][-1]["with"]) <= set(action["inputs"])
