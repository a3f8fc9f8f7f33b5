"""`--prepare`: what the preparation gets, and when it keeps the runbook from running."""

import contextlib
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import run_world
import runbook_world as worlds
from runbook_world import RunbookWorld

from kubedrill.api import Lab, RestoreCheck, RunbookCheck
from kubedrill.drill.judge.verdict import Inconclusive
from kubedrill.drill.judge.words import sentences
from kubedrill.drill.report.summary import compose
from kubedrill.drill.report.summary.stored import RunContext
from kubedrill.production.runbook import files, prepare_file
from kubedrill.production.runbook.inventory import InventoryNode
from kubedrill.production.runbook.preparation import HOME
from kubedrill.production.runbook.prepare_file import LoadedPreparation
from kubedrill.production.runbook.runbook import Runbook, from_flags
from kubedrill.system.errors import InvalidSpec

world = run_world.world  # a fixture
runbook_world = worlds.runbook_world  # a fixture
NODES = [
    InventoryNode("lab-control-plane-1", "control-plane-1", "control-plane", "192.0.2.1"),
    InventoryNode("lab-worker-1", "worker-1", "worker", "192.0.2.2"),
]
WORKER = "worker-1"
FAILED = "the preparation users.sh failed, so the runbook did not run: "
Effect = Callable[[RunbookWorld], object]


def write(directory: Path, texts: dict[str, str]) -> None:
    for path, text in texts.items():
        (directory / path).parent.mkdir(parents=True, exist_ok=True)
        (directory / path).write_text(text)


def load(runbook: Runbook) -> LoadedPreparation:
    step = prepare_file.load(runbook, files.collect(runbook), NODES, print)
    assert step
    return step


# Loading


def test_the_flag_needs_a_runbook() -> None:
    with pytest.raises(InvalidSpec, match="--prepare needs a runbook"):
        from_flags(None, "", (), (), False, False, prepare="users.sh")


@pytest.mark.parametrize(
    ("name", "problem"), [("gone.sh", "is no file"), ("windows.sh", "line endings of Windows")]
)
def test_a_refusal_names_the_flag(tmp_path: Path, name: str, problem: str) -> None:
    write(tmp_path, {"mine.sh": "true\n", "windows.sh": "true\r\n"})
    with pytest.raises(InvalidSpec, match=f"--prepare: .*{problem}"):
        load(Runbook(tmp_path / "mine.sh", prepare=tmp_path / name))


def test_a_script_gets_the_variables_and_the_nodes_but_no_arguments(tmp_path: Path) -> None:
    write(tmp_path, {"mine.sh": "true\n", "test/users.sh": "true\n"})
    runbook = Runbook(tmp_path / "mine.sh", ("--force",), {"site": "a"}, on_control_planes=True)
    step = load(replace(runbook, prepare=tmp_path / "test/users.sh"))
    assert step.runbook.variables == {
        "site": "a",
        "KUBEDRILL_NODES": "lab-control-plane-1 lab-worker-1",
        "KUBEDRILL_CONTROL_PLANES": "lab-control-plane-1",
    }
    assert not step.runbook.arguments
    assert not step.runbook.on_control_planes
    assert step.loaded.files.main == "test/users.sh"
    assert step.own_files is None


def test_a_playbook_gets_only_the_arguments_for_hosts_and_variables() -> None:
    arguments = ("--tags", "a", "-i", "hosts", "-vv", "-e", "b=1", "--limit=web", "--check")
    step = prepare_file.choose_inputs(Runbook(Path("users.yml"), arguments), NODES)
    assert step.arguments == ("--inventory=hosts", "--extra-vars=b=1", "--limit=web")


def test_a_directory_around_the_runbook_brings_no_secret_along(tmp_path: Path) -> None:
    texts = {
        "users.sh": "true\n",
        "tls.key": "s3same",
        "ops/site.yml": "[]",
        "ops/ansible.cfg": "[defaults]\nvault_password_file = word\n",
        "ops/word": "s3same",
        "ops/group_vars/all.yml": "{}",
    }
    write(tmp_path, texts)
    loaded = load(Runbook(tmp_path / "ops/site.yml", prepare=tmp_path / "users.sh")).loaded
    assert loaded.files.main == ".prepare/users.sh"
    assert loaded.files.links == {".prepare/group_vars": "../group_vars"}
    assert not [archive for _, archive in loaded.archives if b"s3same" in archive]


def test_a_password_that_only_the_other_side_names_is_not_copied(tmp_path: Path) -> None:
    texts = {
        "test/users.sh": "true\n",
        "test/word": "s3same",
        "ops/site.yml": "[]",
        "ops/ansible.cfg": "[defaults]\nvault_password_file = ../test/word\n",
    }
    write(tmp_path, texts)
    runbook = Runbook(tmp_path / "ops/site.yml", prepare=tmp_path / "test/users.sh")
    assert not [archive for _, archive in load(runbook).loaded.archives if b"s3same" in archive]

    write(tmp_path, {"test/users.sh": "x --vault-password-file ../ops/word\n", "ops/word": "other"})
    with pytest.raises(InvalidSpec, match="it names word as the password of a vault"):
        load(runbook)


# Running


@pytest.fixture
def cluster(runbook_world: RunbookWorld) -> RunbookWorld:
    runbook_world.build(planes=1)
    return runbook_world


def enter(cluster: RunbookWorld, effect: Effect, check: Any = RunbookCheck, **options: Any) -> Lab:
    """Enter and leave a drill's steps. `effect` is what the preparation does."""
    runbook = cluster.script(**options)
    write(runbook.file.parent, {"users.sh": "true\n"})
    lab = cluster.create_lab(lambda: effect(cluster))
    lab.record.accepted_omissions = cluster.accepted
    with check(lab, replace(runbook, prepare=runbook.file.with_name("users.sh")), cluster.tools):
        assert cluster.docker.has_jump_host
    return lab


@pytest.mark.parametrize("check", [RunbookCheck, RestoreCheck])
def test_a_preparation_runs_first_and_leaves_no_record(cluster: RunbookWorld, check: Any) -> None:
    def reboot(cluster: RunbookWorld) -> None:
        cluster.task(6, "Reboot")
        cluster.reboot(WORKER, 10, 20)
        cluster.pods.append(worlds.build_pod("kube-flannel", "flannel", WORKER))

    lab = enter(cluster, reboot, check)
    assert "./users.sh" in cluster.jump_host.text(f"{HOME}/run.sh")
    assert lab.record.facts["preparation"] == "users.sh"
    assert not lab.record.tasks
    assert not lab.record.spans
    assert not lab.requirements
    for name in ("jump-host", *cluster.list_nodes()):
        assert any(
            ": >/var/lib/kubedrill-firewall/runbook/blocked" in call.line
            for call in cluster.node(name).calls
        )


def fail_a_task(cluster: RunbookWorld) -> None:
    cluster.status = 2
    cluster.task(6, "Add users")
    cluster.task(7, "lab-worker-1", "failed", "s3same")


@pytest.mark.parametrize(
    ("effect", "reason"),
    [
        (fail_a_task, '"Add users" failed on lab-worker-1'),
        (lambda cluster: cluster.block(WORKER, "example.org"), "kept it from example.org"),
        (lambda cluster: cluster.leave_job(WORKER, "sleep"), "it left sleep on lab-worker-1"),
        (lambda cluster: cluster.stop(WORKER, "kubelet", 10), "not healthy .*kubelet"),
        (lambda cluster: cluster.unready.add(WORKER), "not healthy .*worker-1"),
        (lambda cluster: cluster.cordon(WORKER, 10), "it left lab-worker-1 cordoned"),
        (lambda cluster: cluster.task(6, "Users", "play", "pis"), "no node is in pis"),
    ],
)
def test_a_failed_preparation_ends_the_run(
    cluster: RunbookWorld, effect: Effect, reason: str
) -> None:
    with pytest.raises(Inconclusive, match=f"{FAILED}.*{reason}") as raised:
        enter(cluster, effect)
    assert "s3same" not in str(raised.value)
    assert not cluster.docker.has_jump_host


def test_the_verdict_on_a_failed_preparation_has_a_next_step(cluster: RunbookWorld) -> None:
    runbook = cluster.script()

    def drill(lab: Lab) -> None:
        with RunbookCheck(lab, replace(runbook, prepare=runbook.file), cluster.tools):
            pytest.fail("the runbook would run")

    run = cluster.play(drill, lambda: fail_a_task(cluster))
    assert run.verdict == "inconclusive"
    assert run.reason.startswith("the preparation mine.sh failed")
    assert sentences.list_details(run) == []
    next_steps = compose.summarize(run, RunContext()).next_steps
    assert [step.advice for step in next_steps] == ["correct mine.sh; its output is above"]


def test_a_preparation_may_not_do_the_upgrade(cluster: RunbookWorld) -> None:
    def upgrade(cluster: RunbookWorld) -> None:
        cluster.run_command(WORKER, "kubeadm upgrade node")

    with pytest.raises(Inconclusive, match=f"{FAILED}it calls kubeadm upgrade"):
        enter(cluster, upgrade, upgrade_to="1.34")


def test_an_accepted_connection_is_recorded_as_the_preparations(cluster: RunbookWorld) -> None:
    cluster.accepted = ["example.org"]
    lab = enter(cluster, lambda cluster: cluster.block(WORKER, "example.org"))
    [omission] = [item for item in lab.record.omissions if item.kind == "connection"]
    assert omission.text == "the firewall kept the preparation from example.org"


def test_ctrl_c_ends_the_preparation_everywhere(cluster: RunbookWorld) -> None:
    def interrupt(_cluster: RunbookWorld) -> None:
        raise KeyboardInterrupt

    with contextlib.suppress(KeyboardInterrupt):
        enter(cluster, interrupt)
    assert not cluster.docker.has_jump_host
    assert "systemctl kill -s KILL ssh" in cluster.node(WORKER).calls[-1].line
