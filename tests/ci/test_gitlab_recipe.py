"""The manual's GitLab jobs, with fakes of apt, pip, Docker and the commands that need Docker."""

import os
import re
import shlex
import sys
from pathlib import Path

import pytest
import yaml
from night_world import run_part

from kubedrill.cluster.nodes.docker.sdk import logins
from kubedrill.system import paths, shell

RECIPE = (paths.repository() / "examples/ci/gitlab-rehearse.yml").read_text()
NIGHT_RECIPE = (paths.repository() / "examples/ci/gitlab-night.yml").read_text()
JOB = yaml.safe_load(RECIPE)["rehearse"]
REGISTRY = "registry.example:5050"
KUBEDRILL = str(Path(sys.executable).with_name("kubedrill"))
# Each fake records its call, and whether the login was written before it.
FAKE = """#!/bin/sh
call="${0##*/} $*"
echo "$call" >>calls
[ -e "$HOME/.docker/config.json" ] || echo "$call" >>anonymous
case $call in
    "kubedrill checkup"*) exit "${CHECKUP:-0}" ;;
    "kubedrill rehearse"*) exit "${REHEARSE:-0}" ;;
esac
"""


def run_job(directory: Path, **variables: str) -> int:
    """Run the job's lines as GitLab does: in one shell that ends at the first failure."""
    for name in ("apt-get", "pip", "docker", "git", "kubedrill"):
        (directory / name).write_text(FAKE)
        (directory / name).chmod(0o755)
    env = {
        "PATH": f"{directory}:{os.environ['PATH']}",
        "HOME": str(directory),
        "CI_REGISTRY": REGISTRY,
        "CI_REGISTRY_IMAGE": f"{REGISTRY}/team/shop",
        "CI_REGISTRY_USER": "gitlab-ci-token",
        "CI_REGISTRY_PASSWORD": "word",
        **variables,
    }
    script = "\n".join([*JOB.get("before_script", ()), *JOB["script"]])
    command = ["bash", "-eo", "pipefail", "-c", script]
    result = shell.run(command, cwd=directory, env=env, check=False)
    assert env["CI_REGISTRY_PASSWORD"] not in result.output
    return result.status


def calls(directory: Path, prefix: str) -> list[str]:
    lines = (directory / "calls").read_text().splitlines()
    return [line for line in lines if line.startswith(prefix)]


@pytest.mark.parametrize("recipe", [RECIPE, NIGHT_RECIPE], ids=["rehearse", "night"])
def test_the_recipe_fits_the_schema(tmp_path: Path, recipe: str) -> None:
    (tmp_path / "job.yml").write_text(recipe)
    check = [sys.executable, "-m", "check_jsonschema", "--builtin-schema", "vendor.gitlab-ci"]
    shell.run([*check, str(tmp_path / "job.yml")])


@pytest.mark.parametrize("password", ["word", "a\"b'c\\n $HOME `id` %s:*", "pä\nß ", "x" * 900])
def test_kubedrill_finds_the_login(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    password: str,
) -> None:
    assert run_job(tmp_path, CI_REGISTRY_PASSWORD=password) == 0
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("DOCKER_CONFIG", raising=False)
    (load,) = calls(tmp_path, "kubedrill build --load oci://")
    login = logins.find(load.partition("oci://")[2]).credentials
    assert (login.get("username"), login.get("password")) == ("gitlab-ci-token", password)
    assert not logins.find("other.example/shop").credentials
    anonymous = (tmp_path / "anonymous").read_text()
    assert "kubedrill build" not in anonymous
    assert "docker build" not in anonymous


def test_docker_is_installed_and_builds_the_image_before_the_rehearsal(tmp_path: Path) -> None:
    run_job(tmp_path)
    order = r"apt-get install [^\n]*docker-cli.*\ndocker build .*\nkubedrill rehearse"
    assert re.search(order, (tmp_path / "calls").read_text(), flags=re.DOTALL)


def test_the_commit_is_pinned(tmp_path: Path) -> None:
    run_job(tmp_path)
    assert calls(tmp_path, "pip") == ["pip install git+ADDRESS@COMMIT"]


@pytest.mark.parametrize(("checkup", "rehearse", "status"), [(0, 0, 0), (1, 0, 1), (0, 3, 3)])
def test_the_rehearsal_runs_despite_findings_and_either_fails_the_job(
    tmp_path: Path, checkup: int, rehearse: int, status: int
) -> None:
    assert run_job(tmp_path, CHECKUP=str(checkup), REHEARSE=str(rehearse)) == status
    assert calls(tmp_path, "kubedrill rehearse")


@pytest.mark.parametrize("base", ["", "5eed"])
def test_a_merge_request_is_released_from_its_base(tmp_path: Path, base: str) -> None:
    assert run_job(tmp_path, CI_MERGE_REQUEST_DIFF_BASE_SHA=base) == 0
    for command in ("checkup", "rehearse"):
        (call,) = calls(tmp_path, f"kubedrill {command}")
        assert re.findall(r"--from (\S*)", call) == base.split()


def test_kubedrill_knows_the_flags(tmp_path: Path) -> None:
    run_job(tmp_path, CI_MERGE_REQUEST_DIFF_BASE_SHA="5eed")
    for call in calls(tmp_path, "kubedrill"):
        _, command, *words = shlex.split(call)
        known = shell.run([KUBEDRILL, command, "--help"]).stdout
        assert [word for word in words if word.startswith("--") and word not in known] == []


def test_the_night_keeps_what_kubedrill_writes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    job = yaml.safe_load(NIGHT_RECIPE)["night"]
    state = job["variables"]["XDG_STATE_HOME"].replace("$CI_PROJECT_DIR", str(tmp_path))
    monkeypatch.setenv("XDG_STATE_HOME", state)
    _, command, *words = shlex.split(job["script"][-1])
    known = shell.run([KUBEDRILL, command, "--help"]).stdout
    assert [word for word in words if word.startswith("--") and word not in known] == []
    run_part(tmp_path / words[words.index("--out") + 1])
    artifacts = job["artifacts"]
    for pattern in (*job["cache"]["paths"], *artifacts["paths"], artifacts["reports"]["junit"]):
        assert list(tmp_path.glob(pattern)), pattern
    assert job["cache"]["when"] == artifacts["when"] == "always"
