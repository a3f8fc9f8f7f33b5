"""The page that shows when each combination last ran."""

import functools
import re
from dataclasses import replace

import pytest

from kubedrill.cli.commands import drills, matrix
from kubedrill.cluster.config import versions
from kubedrill.drill.nightly import config, last_runs, plan
from kubedrill.drill.results import history
from kubedrill.drill.results.history import Record
from kubedrill.drill.run import discovery
from kubedrill.system import paths
from kubedrill.system.terminal.console import Console

DRILLS = {drill.name: drill for drill in discovery.drills(paths.repository() / "scenarios")}
RUN = Record(
    "2026-11-20T02:30:00+00:00",
    "drain",
    "v1.35.4",
    "3+2 docker iptables",
    "",
    "passed",
    {},
)


@functools.cache
def jobs() -> tuple[plan.Job, ...]:
    return plan.build_plan(config.load(drills=DRILLS), list(DRILLS.values())).jobs


def test_each_run_of_the_matrix_is_found_in_its_own_place() -> None:
    records = []
    for job in jobs():
        for group in job.groups:
            for name in group.drills:
                spec = DRILLS[name].within(group.settings).spec("x")
                record = replace(
                    RUN,
                    name=name,
                    kubernetes=versions.kubernetes_version(job.cell["kubernetes"]),
                    cluster=history.kind_of_cluster(spec, ["packages", "parts=0a1b2c3d"]),
                    machine=plan.name_cell(job.cell),
                )
                records.append(record)
    found = last_runs.find(jobs(), records)
    assert len(found) == len(records)
    for combination in found:
        assert combination.last
        assert combination.last.name == combination.drill
        assert combination.last.machine == plan.name_cell(combination.cluster)


@pytest.mark.parametrize(
    "record",
    [
        replace(RUN, name="bring-up"),
        replace(RUN, kubernetes="v1.33.4"),
        replace(RUN, cluster="5+2 docker iptables"),
        replace(RUN, cluster="3+2 docker ipvs"),
        replace(RUN, cluster="3+2 docker iptables external-etcd"),
        replace(RUN, cluster=""),
    ],
)
def test_a_run_outside_the_matrix_counts_nowhere(record: Record) -> None:
    assert not any(combination.last for combination in last_runs.find(jobs(), [record]))


def test_the_published_page(monkeypatch: pytest.MonkeyPatch) -> None:
    """It has the newest verdict, and VMs also if the host that writes it has no Vagrant."""
    monkeypatch.setattr(matrix.setup_vms, "why_unavailable", lambda: "no package vagrant")
    history.append(replace(RUN, at="2026-11-22T02:30:00+00:00", verdict="failed"))
    history.append(RUN)
    history.append(
        replace(RUN, kubernetes="v1.37.2", cluster="1+2 vagrant iptables", verdict="<b>"),
    )
    drills.publish(Console())
    site = paths.state() / "site"
    assert 'href="combinations.html"' in (site / "index.html").read_text()
    page = (site / "combinations.html").read_text()
    shown = re.findall(r'data-label="(\S+)".*>([-\d]+)</time> <span class="badge \w+">(.*?)<', page)
    assert shown == [("1.35", "2026-11-22", "failed"), ("1.37", "2026-11-20", "&lt;b&gt;")]
    total = sum(len(job.drills) for job in jobs())
    assert page.count(">never<") == total - 2
    assert f"2 of {total} combinations" in page
