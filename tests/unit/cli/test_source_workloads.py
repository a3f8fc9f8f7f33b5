"""Drills on a twin end with a prediction for the source's workloads, or say that there is none."""

import contextlib
import json
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import fake_kubectl
import pytest
from drill_child import FakeChild
from shop_objects import SERVICE, budget, deployment, marked, node, pods
from source_cluster import SourceCluster

from kubedrill.cli.commands import scenario
from kubedrill.cli.drill_runs import document, source_workloads
from kubedrill.cli.drill_runs.request import DrillRequest
from kubedrill.drill.results import run as runs
from kubedrill.drill.results import run_files
from kubedrill.drill.results.outcomes import DrillOutcome
from kubedrill.drill.run import discovery
from kubedrill.drill.run.discovery import load_drills
from kubedrill.production.survey import saving
from kubedrill.system import dry_run
from kubedrill.system.shell import TerminalExit
from kubedrill.system.terminal.console import Console

KUBECONFIG = """
contexts: [{name: production, context: {cluster: production}}]
clusters: [{name: production, cluster: {server: "https://production.invalid"}}]
"""
BLOCKED = [deployment(), SERVICE, budget({"minAvailable": 2}), *pods("a", "a")]
UNCOVERED = "the result does not cover the workloads of production: "


@dataclass
class World:
    """The command `scenario`, with fakes of the source, of kubectl and of the drills' process."""

    directory: Path
    monkeypatch: pytest.MonkeyPatch
    capsys: pytest.CaptureFixture[str]

    def serve(self, *objects: dict[str, Any], before: str = ":") -> None:
        """Let kubectl run the shell command `before`, and then list the objects."""
        listing = shlex.quote(json.dumps({"items": [*objects, node("a"), node("b")]}))
        calls = self.directory / "calls"
        self.monkeypatch.setenv("SAYS", f'echo "$*" >>{calls}; {before}; printf %s {listing}')

    def list_calls(self) -> list[str]:
        calls = self.directory / "calls"
        return calls.read_text().splitlines() if calls.exists() else []

    def finish(self, verdict: runs.Verdict = "passed", like: str = "production") -> DrillOutcome:
        """Return the outcome of a drill that has written its report."""
        cluster = {"imported": {"like": like}} if like else {}
        run_files.save(runs.Run("", "", verdict, "why", "", 1, cluster, "", ""), self.directory)
        return DrillOutcome("", verdict, report=self.directory / "index.html")

    def run(
        self,
        endings: dict[str, DrillOutcome | TerminalExit],
        *,
        like: str | None = "production",
        as_json: bool = False,
    ) -> tuple[int, str]:
        """Run drills that end as given, and return the exit status and the standard output."""
        FakeChild(self.monkeypatch, **endings)
        request = DrillRequest(tuple(endings))
        with document.reporting("scenario", as_json=as_json) as ledger:
            status = scenario.run(Console(), request, ledger, everything=False, like=like)
        return status, self.capsys.readouterr().out


@pytest.fixture
def world(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> World:
    @contextlib.contextmanager
    def save_twin(*_: object) -> Iterator[Path]:
        (tmp_path / "twin").mkdir()
        SourceCluster().twin(tmp_path / "twin")
        yield tmp_path / "twin"

    (tmp_path / "kubeconfig").write_text(KUBECONFIG)
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "kubeconfig"))
    monkeypatch.setattr(saving, "save_temporarily", save_twin)
    fake_kubectl.install(tmp_path, monkeypatch)
    made = World(tmp_path, monkeypatch, capsys)
    made.serve(*BLOCKED)
    return made


def test_each_drill_with_a_prediction_exists() -> None:
    names = {drill.name for drill in load_drills(discovery.folders())}
    assert names >= set(source_workloads.FAULT_BY_DRILL)


@pytest.mark.parametrize(("verdict", "expected_status"), [("passed", 0), ("failed", 1)])
def test_the_prediction_comes_last_and_leaves_the_exit_status(
    world: World, verdict: runs.Verdict, expected_status: int
) -> None:
    status, output = world.run({"drain": world.finish(verdict)})
    heading, _, workload, _, command = output.splitlines()[-5:]
    assert status == expected_status
    assert heading.startswith("PREDICTION for production")
    assert workload.startswith("  shop/cart would block the drain")
    assert command.endswith(" checkup --context production")


def test_several_drills_read_once_and_predict_each_fault_once(world: World) -> None:
    _, output = world.run(dict.fromkeys(("drain", "maintenance", "node-failure"), world.finish()))
    (call,) = world.list_calls()
    assert call.startswith("--context=production get ")
    assert "secret" not in call
    for words in ("PREDICTION", "if its nodes are drained", "if one of its nodes fails"):
        assert output.count(words) == 1


def test_other_drills_read_no_workloads(world: World) -> None:
    _, output = world.run({"hello": world.finish()})
    assert not world.list_calls()
    assert "workloads" not in output


def test_a_dry_run_only_announces_the_prediction(world: World) -> None:
    with dry_run.enabled(), pytest.raises(dry_run.Stopped) as stopped:
        world.run({"drain": DrillOutcome("", "planned")})
    assert "prediction" in stopped.value.details[-1]
    assert not world.list_calls()


def test_nothing_follows_an_interruption_or_a_drill_that_did_not_begin(world: World) -> None:
    status, output = world.run(
        {"drain": world.finish(), "node-failure": TerminalExit(2, interrupted=True)}
    )
    assert status == 2
    assert "PREDICTION" not in output
    assert not source_workloads.describe([DrillOutcome("drain", "inconclusive")], None)


def test_no_workload_reaches_the_document(world: World) -> None:
    _, output = world.run({"drain": world.finish()}, as_json=True)
    assert json.loads(output)["result"] == "passed"
    assert "cart" not in output


@pytest.mark.parametrize(
    ("before", "reason"),
    [
        ("echo password; echo is forbidden >&2; exit 1", "you may not list them"),
        ("echo password; exit 1", "kubectl could not read them"),
        pytest.param(
            "echo password; exec sleep 30",
            "reading them took more than 2 s",
            marks=pytest.mark.thorough,
        ),
        ("echo password", "checkup could not examine them"),
        ("""echo '{"items": [{"password": 1}]}'; exit""", "checkup could not examine them"),
    ],
)
def test_a_failure_to_read_is_one_line(world: World, before: str, reason: str) -> None:
    world.monkeypatch.setattr(source_workloads, "_READ_SECONDS", 2)
    world.serve(*BLOCKED, before=before)
    status, output = world.run({"drain": world.finish()})
    assert status == 0
    assert output.splitlines()[-1].startswith(f"{UNCOVERED}{reason}")
    assert "password" not in output


def test_a_kind_that_may_not_be_listed_is_named(world: World) -> None:
    world.serve(before='case "$*" in *nodes*|*ingresses*) echo is forbidden; exit 1; esac')
    _, output = world.run({"node-failure": world.finish()})
    assert "nodes, which you may not list" in output
    assert "ingresses" not in output


def test_a_saved_or_kept_twin_has_no_workloads(world: World) -> None:
    _, output = world.run({"drain": world.finish()}, like=None)
    assert output.splitlines()[-1].startswith(f"{UNCOVERED}a saved or kept twin has none")
    assert not world.list_calls()


def test_a_cluster_that_is_no_twin_gets_no_line(world: World) -> None:
    assert world.run({"drain": world.finish(like="")}, like=None) == (0, "")


def test_names_stay_text(world: World) -> None:
    world.serve(*(marked(item, namespace="shop\x1b[2J\nPASSED") for item in BLOCKED))
    _, output = world.run({"drain": world.finish()})
    assert "  shop [2J PASSED/cart would block" in output
    _, output = world.run({"drain": world.finish(like="a; b\x1b")}, like=None)
    assert output.endswith("--context 'a; b '\n")
