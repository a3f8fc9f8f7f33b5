"""The settings of a rehearsal's own cluster."""

from __future__ import annotations

from pathlib import Path

import pytest
import yaml
from kubedrill.rehearsal import reading, site
from kubedrill.rehearsal.settings import Settings
from kubedrill.scenario import Scenario
from scripted_cluster import application

FAILOVER = Scenario("failover", "", "", lambda _: None, {"controlPlanes": 3})


@pytest.mark.parametrize(
    ("drills", "kept", "elects"), [([], False, False), ([], True, True), ([FAILOVER], False, True)]
)
def test_a_cluster_that_may_get_more_control_planes_elects_leaders(
    tmp_path: Path, drills: list[Scenario], kept: bool, elects: bool
) -> None:
    file = tmp_path / "web.yaml"
    file.write_text(yaml.safe_dump_all(application("web", 1)))
    events = ("rollout", *(drill.name for drill in drills))
    plan = reading.read(Settings(filename=(str(file),), event=events), drills)
    spec = site.cluster_needs(plan, borrowed=False, kept=kept).spec("lab")
    for component in ("controllerManager", "scheduler"):
        assert (spec.extra_args.get(component, {}).get("leader-elect") != "false") == elects
