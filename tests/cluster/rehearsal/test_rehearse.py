"""`rehearse` as users run it: it finds planted weaknesses, passes a sound application,
and leaves nothing behind.
"""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
import shop
from documented import DOCS
from rehearsing import EXAMPLES, SAMPLES, rehearse, row, with_etcd_of
from verdicts import demand
from workload import kubectl

from kubedrill.apps.rehearsal.install import site
from kubedrill.apps.rehearsal.plan import rehearsal_plan
from kubedrill.apps.rehearsal.plan.settings import Settings
from kubedrill.cluster.operate.cluster import Cluster, Platform
from kubedrill.drill.results import run_files
from kubedrill.drill.run import rejudge, runner
from kubedrill.system import shell
from kubedrill.system.terminal.console import Console

pytestmark = [pytest.mark.engine, pytest.mark.cluster, pytest.mark.slow]
SPEC = {"controlPlanes": 1, "workers": 2}
WEAK = f"--filename={EXAMPLES / 'weak.yaml'}"
NEVER = '''\
from kubedrill.api import scenario, workload

@scenario(workers=1)
def never(lab):
    """Require the impossible."""
    workload.run_hello(lab, 2)
    lab.baseline(2)
    lab.verify()
    lab.require("pigs fly", False, "they do not")
'''
MOVES = ("rollout", "drain", "node-failure", "zone-failure")


def test_planted_weaknesses_are_found_and_the_fixes_remove_them(
    place: Platform, tmp_path: Path
) -> None:
    before = place.provider.clusters()
    run = rehearse(tmp_path, WEAK, "--with-fixes", "--allow=one-replica:web")
    assert place.provider.clusters() == before
    demand(run, "failed")
    assert not [step for step in run.steps if "CoreDNS moves" in step.text], (
        "it started on a worker"
    )
    web = row(run.table.cells, "default/web")
    assert [web[event].state for event in MOVES] == 4 * ["failed"]
    assert "no-readiness" in web["rollout"].rules
    assert "one-replica" in web["node-failure"].rules
    assert (
        "with production's timers it would be down for about 6 minutes" in web["node-failure"].notes
    )
    demand(run_files.load(tmp_path / "with-fixes"), "passed")
    fixed = row(run.table.with_fixes, "default/web")
    assert [fixed[event].state for event in MOVES] == 4 * ["ok"]


def test_a_sound_etcd_passes_and_keeps_its_data(lab: Cluster, tmp_path: Path) -> None:
    file = with_etcd_of(lab, SAMPLES / "etcd" / "etcd.yaml", tmp_path)
    run = rehearse(tmp_path, f"--filename={file}", f"--config={SAMPLES / 'etcd' / 'rehearse.yaml'}")
    demand(run, "passed")
    assert [row(run.table.cells, "default/etcd")[event].state for event in MOVES] == 4 * ["ok"]
    assert [one.state for one in row(run.table.cells, "--verify").values()] == 5 * ["ok"]


def test_a_shop_is_down_with_its_only_postgres(tmp_path: Path) -> None:
    files, events = (
        f"--filename={shop.FOLDER / 'shop.yaml'}",
        ("--event=node-failure", "--event=dependency"),
    )
    manual = (DOCS / "reference/rehearse.md").read_text()
    (client,) = re.findall(
        r"```yaml\n(filename: shop.yaml\nclients:.*?)```", manual, flags=re.DOTALL
    )
    (config := tmp_path / "rehearse.yaml").write_text(
        client.replace("postgres:15", "kubedrill.local/postgres:1")
    )
    flags = (f"--image={shop.images()}", f"--config={config}", "--interval=500ms")
    run = rehearse(tmp_path, files, *flags, *events)
    demand(run, "failed")
    assert row(run.table.cells, "default/postgres")["node-failure"].request == "your client"
    assert "one-replica" in row(run.table.cells, "default/postgres")["node-failure"].rules
    folder = max(runner.runs().glob("*-rehearse"))
    refused = [
        one.detail
        for one in run_files.read_samples(folder, "own-default-web-80")
        if one.outcome == "failed"
    ]
    assert any("connection refused" in one for one in refused), (
        "a Service that is down refuses, and does not hang"
    )
    api = row(run.table.cells, "default/api")
    assert "it needs default/postgres, whose requests failed, too" in api["node-failure"].notes
    assert (
        api["dependency"].state,
        row(run.table.cells, "default/web")["dependency"].state,
    ) == (
        "suffers",
        "ok",
    )


@pytest.fixture
def without_closing(lab: Cluster) -> Iterator[Cluster]:
    """A cluster whose `ss` closes no socket and does not fail,
    as on the kernel of Docker Desktop.
    """
    script = '#!/bin/sh\ncase $1 in -K*|--kill) exit 0;; esac\nexec /bin/ss "$@"\n'
    for node in lab.nodes:
        node.run(["sh", "-c", "cat >/usr/local/bin/ss && chmod +x /usr/local/bin/ss"], stdin=script)
    yield lab
    for node in lab.nodes:
        node.run(["rm", "/usr/local/bin/ss"])


def test_a_kernel_that_cannot_close_sockets_costs_one_event(
    without_closing: Cluster, tmp_path: Path
) -> None:
    flags = (f"--filename={SAMPLES / 'two-services.yaml'}", f"--name={without_closing.spec.name}")
    command = [
        sys.executable,
        "-m",
        "kubedrill",
        "rehearse",
        *flags,
        "--event=rollout",
        "--event=dependency",
    ]
    runs_before = set(runner.runs().glob("*-rehearse"))
    refused = shell.run(command, check=False, timeout=120)
    assert refused.status == 2
    assert "dependency cannot be played on this host; nothing was installed" in refused.output
    assert set(runner.runs().glob("*-rehearse")) == runs_before

    run = rehearse(tmp_path, *flags, "--accept=event:dependency")
    if not run.table.by_cells:  # it broke off, which only a busy machine excuses
        demand(run, "passed")
    assert "the kernel cannot close sockets" in run.table.left_out["dependency"]
    assert list(row(run.table.cells, "default/web")) == ["rollout", "drain", "node-failure"]


def test_a_named_cluster_is_left_as_it_was(lab: Cluster, tmp_path: Path) -> None:
    def objects() -> str:
        return kubectl(
            lab,
            "get",
            "deployments,services,poddisruptionbudgets",
            "--all-namespaces",
            "--output=name",
        ).stdout

    before, words = objects(), (WEAK, f"--name={lab.spec.name}", "--event=rollout")
    demand(rehearse(tmp_path / "first", *words), "failed")
    assert objects() == before
    known = rehearse(tmp_path / "again", *words, f"--baseline={tmp_path / 'first' / 'report.json'}")
    demand(known, "passed")
    assert [one.state for one in known.table.cells] == ["known"]
    kubectl(lab, "create", "service", "clusterip", "web", "--tcp=81")
    refused = rehearse(tmp_path / "refused", *words)
    assert "the cluster has Service web already" in refused.reason
    assert (
        kubectl(lab, "get", "service/web", "--output=jsonpath={.spec.ports[0].port}").stdout == "81"
    )


def test_an_application_that_crashes_fails_with_its_last_words(
    lab: Cluster, tmp_path: Path
) -> None:
    crashing = (
        (EXAMPLES / "weak.yaml")
        .read_text()
        .replace("sleep 3; exec hello", "echo no database; exit 1")
    )
    (file := tmp_path / "a.yaml").write_text(crashing.replace("name: web}", "name: crash}"))
    run = rehearse(
        tmp_path / "out", f"--filename={file}", f"--name={lab.spec.name}", "--timeout=15s"
    )
    demand(run, "failed")
    assert "logged: no database" in (tmp_path / "out" / "summary.md").read_text()


def test_a_failed_drill_fails_the_rehearsal_also_when_judged_again(
    lab: Cluster, tmp_path: Path
) -> None:
    (tmp_path / "scenarios").mkdir()
    (tmp_path / "scenarios" / "never.py").write_text(NEVER)
    file = tmp_path / "a.yaml"
    file.write_text((EXAMPLES / "weak.yaml").read_text().replace("name: web}", "name: other}"))
    flags = (
        f"--name={lab.spec.name}",
        "--event=rollout",
        "--event=never",
        "--within=rollout all 1m",
    )
    run = rehearse(tmp_path / "out", f"--filename={file}", *flags, cwd=tmp_path)
    demand(run, "failed")
    assert row(run.table.cells, "default/other")["rollout"].state == "ok"
    assert (tmp_path / "out" / "drill-never.html").exists()
    _, judged_again = rejudge.rejudge(max(runner.runs().glob("*-rehearse")))
    assert (judged_again.verdict, judged_again.reason) == ("failed", run.reason)


def test_a_new_cluster_is_adjusted_before_the_application_comes() -> None:
    plan = rehearsal_plan.read(Settings(filename=(str(EXAMPLES / "weak.yaml"),), workers="2"), [])
    with site.prepare_site(plan, Console(), name="", keep=False) as prepared:
        cluster = prepared.cluster
        kubelet = [f"--as=system:node:{cluster.node('worker-1').name}", "--as-group=system:nodes"]
        assert kubectl(cluster, "auth", "can-i", "get", "pvc/any", *kubelet).stdout.strip() == "yes"
        cpu = "--output=jsonpath={.spec.template.spec.containers[0].resources.requests.cpu}"
        assert (
            kubectl(cluster, "get", "--namespace=kube-system", "ds/kube-proxy", cpu).stdout
            == "100m"
        )
