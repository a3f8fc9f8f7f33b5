"""Two rehearsals of a real etcd, as users run them: one must pass, and one must fail.

Every CI run plays both. etcdctl confirms each verdict through `--verify`.
"""

from pathlib import Path

import pytest
from rehearsing import SAMPLES, rehearse, row, with_etcd_of
from verdicts import demand
from workload import kubectl

from kubedrill.apps.rehearsal.plan.cluster_needs import SHORT_TIMINGS
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.run import rejudge, runner

pytestmark = [pytest.mark.engine, pytest.mark.cluster]
SPEC = {"controlPlanes": 1, "workers": 3, "extraArgs": SHORT_TIMINGS}
WRITE_AND_READ = """\
etcdctl="kubectl exec deployment/etcd -- etcdctl"
case $KUBEDRILL_WHEN in
  before) $etcdctl put key kept ;;
  after) $etcdctl get key | grep -x kept ;;
esac"""


def test_three_members_survive_a_dead_node(lab: Cluster, tmp_path: Path) -> None:
    file = with_etcd_of(lab, SAMPLES / "etcd" / "etcd.yaml", tmp_path)
    config = SAMPLES / "etcd" / "rehearse.yaml"
    flags = (f"--config={config}", f"--name={lab.spec.name}", "--event=node-failure")
    run = rehearse(tmp_path, f"--filename={file}", *flags)
    demand(run, "passed")
    assert row(run.table.cells, "default/etcd")["node-failure"].state == "ok"
    assert row(run.table.cells, "--verify")["node-failure"].state == "ok"
    assert [fault.name for fault in run.faults] == ["kill node"]
    assert kubectl(lab, "get", "statefulsets,pvc,pdb", "--output=name").stdout == ""


def test_one_member_is_down_in_a_rollout_and_loses_its_data(lab: Cluster, tmp_path: Path) -> None:
    """On a new cluster, as a rehearsal has by default."""
    file = with_etcd_of(lab, SAMPLES / "lone-etcd.yaml", tmp_path)
    flags = ("--workers=2", "--event=rollout", f"--verify={WRITE_AND_READ}")
    run = rehearse(tmp_path, f"--filename={file}", *flags)
    demand(run, "failed")
    outage = row(run.table.cells, "default/etcd")["rollout"]
    assert (outage.state, "one-replica" in outage.rules) == ("failed", True)
    assert row(run.table.cells, "--verify")["rollout"].state == "failed"

    directory = max(runner.runs().glob("*-rehearse"))
    report = (directory / "report.json").read_text()
    rejudge.rejudge(directory)
    assert (directory / "report.json").read_text() == report
