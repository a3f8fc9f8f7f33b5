"""What a rehearsal has not tested keeps it from passing, unless `--accept` names it."""

from pathlib import Path
from typing import Any

import pytest
import yaml
from scripted_cluster import COMPLETE, Item, ScriptedCluster, application

from kubedrill.apps.rehearsal.plan.settings import load
from kubedrill.drill.judge.findings import controllers, omissions
from kubedrill.drill.judge.findings.controllers import NoEvidence, Unmeasured
from kubedrill.drill.judge.words import sentences
from kubedrill.drill.report.summary import compose
from kubedrill.drill.report.summary.stored import RunContext
from kubedrill.drill.results import run_files
from kubedrill.drill.results.run import Run
from kubedrill.drill.run import Scenario

WEB = application("web", 2)
ROLLOUT = ("rollout",)
FAILED = {"conditions": [{"type": "Failed", "status": "True", "message": "no retry is left"}]}
POD = {"restartPolicy": "Never", "containers": [{"name": "job", "image": "job"}]}
JOB = {
    "apiVersion": "batch/v1",
    "kind": "Job",
    "metadata": {"name": "migrate", "namespace": "shop"},
    "spec": {"template": {"spec": POD}},
}


def list_open(run: Run) -> list[str]:
    return omissions.list_open(run.requirements)


def advise(run: Run) -> str:
    return "; ".join(step.advice for step in compose.summarize(run, RunContext()).next_steps)


def write_old(directory: Path, *items: Item) -> tuple[str]:
    (directory / "old.yaml").write_text(yaml.safe_dump_all(items))
    return (str(directory / "old.yaml"),)


@pytest.mark.parametrize("has_release", [False, True], ids=["first run", "later run"])
def test_an_omission_of_any_run_needs_its_name(
    cluster: ScriptedCluster, tmp_path: Path, has_release: bool
) -> None:
    cluster.lacks = {"worker-1": ["nft_rt"]}
    old = write_old(tmp_path, *application("web", 2, hostname="old")) if has_release else ()
    run = run_files.load(cluster.rehearse(*WEB, from_=old, accept=("event:zone",)).directory)
    assert sentences.headline(run).startswith("INCONCLUSIVE: zone-failure is left out: ")
    assert advise(run).endswith("add: --accept event:zone-failure")
    assert sum("--accept event:zone had no effect" in note for note in run.notes) == 1

    run = cluster.rehearse(*WEB, from_=old, accept=("event:zone-failure",)).run
    assert run.verdict == "passed"
    assert sentences.headline(run).endswith("(accepted: event:zone-failure)")
    assert not [note for note in run.notes if "no effect" in note]


def test_the_file_takes_the_names(tmp_path: Path) -> None:
    (tmp_path / "a.yaml").write_text("{filename: a, accept: [release, 'job:shop/load']}")
    assert load(str(tmp_path / "a.yaml"), {}).accept == ("release", "job:shop/load")


def test_a_service_that_no_event_has_hit(cluster: ScriptedCluster) -> None:
    vault = application("vault", 2, "StatefulSet")
    vault[0]["spec"]["updateStrategy"] = {"type": "OnDelete"}
    run = cluster.rehearse(*WEB, *vault, event=ROLLOUT).run
    assert (run.verdict, list_open(run)) == ("inconclusive", ["spared:shop/vault"])
    assert cluster.rehearse(*WEB, *vault, event=("rollout", "drain")).run.verdict == "passed"


def test_an_accepted_omission_is_no_measurement(cluster: ScriptedCluster) -> None:
    vault = application("vault", 2, "StatefulSet")
    vault[0]["spec"]["updateStrategy"] = {"type": "OnDelete"}
    run = cluster.rehearse(*vault, event=ROLLOUT, accept=("spared:shop/vault",)).run
    assert run.verdict == "inconclusive"


@pytest.mark.parametrize(
    ("reason", "names"),
    [(NoEvidence.FORBIDDEN, ["controller:shop/web"]), (NoEvidence.NO_REQUEST, [])],
)
def test_a_controller_that_was_not_measured(
    cluster: ScriptedCluster, reason: NoEvidence, names: list[str]
) -> None:
    def body(lab: Any) -> None:
        lab.baseline(6)
        lab.requirements.append(controllers.as_requirement(Unmeasured("shop/web", reason)))

    drills = [Scenario("mine", "", "", body)]
    assert list_open(cluster.rehearse(*WEB, event=("mine",), drills=drills).run) == names


@pytest.mark.parametrize(
    ("ends_at", "status", "verdict"),
    [
        (50, COMPLETE, "passed"),
        (50, FAILED, "failed"),
        pytest.param(66, COMPLETE, "passed", id="succeeds during the events"),
        pytest.param(66, FAILED, "failed", id="fails during the events"),
        (1000, COMPLETE, "inconclusive"),
    ],
)
def test_a_job_is_judged_by_how_it_ends(
    cluster: ScriptedCluster, ends_at: float, status: Item, verdict: str
) -> None:
    def end_the_job() -> None:
        if cluster.now() > ends_at:
            cluster.statuses["migrate"].update(status)

    cluster.statuses["migrate"] = {}
    cluster.meanwhile = end_the_job
    run = cluster.rehearse(*WEB, JOB, event=ROLLOUT, timeout="60s").run
    assert run.verdict == verdict
    assert ("the Job shop/migrate" in sentences.headline(run)) == (verdict != "passed")


def test_a_pod_that_is_back_on_the_drained_node_fails_the_drain(cluster: ScriptedCluster) -> None:
    cluster.places["agent"] = ["worker-1"]
    agent = application("agent", 1, nodeName="worker-1")
    run = cluster.rehearse(*WEB, *agent, event=("drain",), within=("all 1m",)).run
    assert sentences.headline(run).startswith("FAILED: the drain did not complete: shop/agent-")
    assert run.table.cells[-1].harms == ("shop/agent: back on the drained node",)


@pytest.mark.parametrize(
    ("message", "problem"),
    [("pods is forbidden: exceeded quota", "refused"), ("failed calling webhook", "not-ready")],
)
def test_a_refusal_is_no_timeout_that_load_could_excuse(
    cluster: ScriptedCluster, message: str, problem: str
) -> None:
    def refuse_pods() -> None:
        for workload in cluster.api.items("/apis/apps/v1/deployments"):
            workload["status"]["conditions"] = [{"type": "ReplicaFailure", "message": message}]

    cluster.are_rollouts_stuck = True
    cluster.meanwhile = refuse_pods
    run = cluster.rehearse(*WEB, event=ROLLOUT, timeout="10s").run
    assert run.table.cells[-1].problem == problem


def test_only_an_event_that_takes_nodes_away_needs_a_cluster_without_data(
    cluster: ScriptedCluster,
) -> None:
    cluster.lone_pods = {"worker-1": "notes"}
    assert cluster.rehearse(*WEB, name="lab", event=ROLLOUT).run.verdict == "passed"
    for event in ("drain", "node-failure", "zone-failure"):
        assert "would delete data" in cluster.rehearse(*WEB, name="lab", event=(event,)).run.reason
