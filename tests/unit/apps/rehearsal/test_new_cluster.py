"""Which cluster a rehearsal creates: a twin, a version, and the user's numbers of nodes."""

import contextlib
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import MagicMock

import pytest

from kubedrill.api import scenario
from kubedrill.apps.rehearsal import steps
from kubedrill.apps.rehearsal.plan import cluster_needs, preview, rehearsal_plan, settings
from kubedrill.apps.rehearsal.plan.rehearsal_plan import RehearsalPlan
from kubedrill.apps.rehearsal.plan.settings import Settings
from kubedrill.cli.commands import rehearse as command
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.manifests.releases import versions
from kubedrill.drill.run import Scenario
from kubedrill.drill.run.running.pause import OnFailure
from kubedrill.production.survey import saving
from kubedrill.system import paths
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.terminal.console import Console

SMALL = paths.repository() / "tests" / "data" / "rehearsals" / "small"
TWIN = str(SMALL / "twin")
FILES = Settings((str(SMALL / "application.yaml"),))
TWINS_FLAGS = {"controllerManager": {"node-monitor-grace-period": "25s"}}


def drill_with(**needs: Any) -> Scenario:
    return scenario(**needs)(lambda _: None)


def plan_of(*drills: Scenario, **values: Any) -> RehearsalPlan:
    return rehearsal_plan.read(replace(FILES, **values), drills)


def spec_of(*drills: Scenario, **values: Any) -> ClusterSpec:
    return cluster_needs.merge(plan_of(*drills, **values), is_borrowed=False, kept=False).spec("a")


def test_a_twin_keeps_its_nodes_zones_and_timers() -> None:
    spec = spec_of(twin=TWIN)
    assert (spec.control_planes, spec.workers, spec.zone_of("control-plane-2")) == (3, 0, "two")
    assert (spec.extra_args, spec.has_firewall) == (TWINS_FLAGS, True)


def test_a_drill_gets_no_timers_that_it_prefers_on_a_twin() -> None:
    flags = {"controllerManager": {"node-monitor-grace-period": "5s"}}
    spec = spec_of(drill_with(pod_nodes=2, extraArgs=flags, prefers=["extraArgs"]), twin=TWIN)
    assert (spec.extra_args, spec.workers) == (TWINS_FLAGS, 0)


@pytest.mark.parametrize("needs", [{"workers": 2}, {"pod_nodes": 4}, {"control_planes": 5}])
def test_no_drill_enlarges_a_twin(needs: dict[str, int]) -> None:
    with pytest.raises(InvalidSpec, match="needs another cluster") as refusal:
        spec_of(drill_with(**needs), twin=TWIN)
    assert "--workers N" in refusal.value.todo[0]


def test_the_user_enlarges_a_twin_and_so_accepts_it() -> None:
    assert spec_of(twin=TWIN, workers="1").workers == 1
    assert plan_of(twin=TWIN, workers="1").accepted_omissions == ("added-workers",)
    assert plan_of(twin=TWIN).accepted_omissions == ()


@pytest.mark.parametrize("twin", ["", TWIN])
def test_the_version_is_the_users(twin: str) -> None:
    assert spec_of(twin=twin, kubernetes="1.35").version().startswith("v1.35.")
    with pytest.raises(InvalidSpec):
        spec_of(twin=twin, kubernetes="soon")
    with pytest.raises(InvalidSpec, match="needs kubernetes"):
        spec_of(drill_with(pod_nodes=1, kubernetes="1.34"), twin=twin, kubernetes="1.35")


def test_a_chart_is_planned_for_the_version_of_its_cluster(monkeypatch: pytest.MonkeyPatch) -> None:
    read = MagicMock(side_effect=InvalidSpec("enough"))
    monkeypatch.setattr(versions, "read", read)
    with pytest.raises(InvalidSpec, match="enough"):
        plan_of(chart="chart", twin=TWIN, kubernetes="1.35")
    assert read.call_args.args[0].kubernetes.startswith("v1.35.")


def test_control_planes_that_take_pods_keep_the_default_timers() -> None:
    spec = spec_of(control_planes="3", workers="0")
    assert (spec.extra_args, spec.zones) == ({}, 3)
    assert spec_of(control_planes="3").extra_args.keys() == cluster_needs.SHORT_TIMINGS.keys()


@pytest.mark.parametrize(
    ("values", "reason"),
    [
        ({"workers": "1", "event": ("drain",)}, "drain cannot be played: .* --workers 2"),
        ({"workers": "0", "within": ("node-failure all 9s",)}, "node-failure cannot be played"),
        ({"workers": "1", "event": ("zone-failure",)}, "not in several zones"),
        ({"twin": str(SMALL)}, "is not the directory of a saved twin"),
        ({"twin": TWIN, "like": "production"}, "both name a twin"),
    ],
)
def test_refusals_before_a_cluster_is_made(values: dict[str, Any], reason: str) -> None:
    with pytest.raises(InvalidSpec, match=reason):
        spec_of(**values)


def test_dry_names_the_events_that_one_worker_rules_out() -> None:
    described = preview.describe(plan_of(workers="1"))
    assert described["events"] == ["rollout", "dependency"]
    left_out = [line.partition(":")[0] for line in described["left out"]]
    assert left_out == ["drain", "node-failure", "zone-failure"]


def test_a_flag_replaces_the_twin_of_the_file() -> None:
    file = str(SMALL / "rehearse.yaml")
    assert settings.load(file, {}).twin == TWIN
    assert settings.load(file, {"like": "production"}).twin == ""


@pytest.mark.parametrize("key", ["like", "twin", "kubernetes", "control_planes"])
def test_a_named_cluster_stands_in_for_no_other(key: str) -> None:
    wanted = replace(FILES, **{key: "3"})
    with pytest.raises(InvalidSpec, match="describes a new cluster"):
        command.rehearse(
            Console(),
            wanted,
            name="lab",
            keep=False,
            out="",
            ledger=MagicMock(),
            on_failure=OnFailure(),
        )


def test_the_twin_of_a_context_is_saved_for_the_run(monkeypatch: pytest.MonkeyPatch) -> None:
    save = MagicMock(return_value=contextlib.nullcontext(Path(TWIN)))
    rehearse = MagicMock()
    rehearse.return_value.run.verdict = "passed"
    monkeypatch.setattr(saving, "save_temporarily", save)
    monkeypatch.setattr(steps, "rehearse", rehearse)
    wanted = replace(FILES, like="production")
    command.rehearse(
        Console(), wanted, name="", keep=False, out="", ledger=MagicMock(), on_failure=OnFailure()
    )
    assert (save.call_args.args[0], rehearse.call_args.args[0].twin) == ("production", TWIN)
