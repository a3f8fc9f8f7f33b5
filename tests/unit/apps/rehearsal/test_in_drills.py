"""`scenario --apply`: its flags, its installation, and what its runs say of the pods."""

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
import yaml
from command_lines import status_of
from drill_child import FakeChild
from scripted_cluster import ScriptedCluster, application

from kubedrill.apps.rehearsal.in_drills import runs
from kubedrill.apps.rehearsal.in_drills.flags import ApplicationFlags
from kubedrill.apps.rehearsal.install import installation
from kubedrill.apps.rehearsal.install.site import Site
from kubedrill.apps.rehearsal.play import drill_player, pod_fates
from kubedrill.apps.rehearsal.play.pod_fates import PodFate
from kubedrill.cli.drill_runs.request import DrillRequest
from kubedrill.drill.faults.undo.journal import Journal
from kubedrill.drill.judge.limits import DOWNTIME
from kubedrill.drill.judge.services.events import EventKind
from kubedrill.drill.judge.services.limits import list_given
from kubedrill.drill.judge.services.record import PodLife
from kubedrill.drill.judge.verdict import Inconclusive, Unmet
from kubedrill.drill.run import Scenario
from kubedrill.drill.run.extension import RunOptions
from kubedrill.drill.run.fitting import new_cluster
from kubedrill.drill.run.output import repeat_command
from kubedrill.drill.run.user_services.lab_services import Services
from kubedrill.drill.run.user_services.watching import Watching
from kubedrill.system.terminal.console import Console

DRILL = Scenario("mine", "", "", lambda _: None, {"controlPlanes": 1, "workers": 2})


@pytest.fixture(autouse=True)
def files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    mailer, _ = application("mailer", 1)
    Path("shop.yaml").write_text(yaml.safe_dump_all([*application("web", 2), mailer]))
    Path("db.yaml").write_text(yaml.safe_dump_all(application("db", 1)))
    Path("chart").mkdir()
    Path("chart/Chart.yaml").write_text("name: shop")


def request_of(arguments: str, monkeypatch: pytest.MonkeyPatch) -> DrillRequest:
    child = FakeChild(monkeypatch)
    assert status_of(f"scenario drain {arguments}") == 0
    return child.requests[0]


def list_watched(request: DrillRequest) -> list[str]:
    assert request.application
    plan = request.application.flags.read_plan()
    services = (*plan.rows.probe_pod_requests.values(), *request.watching.services)
    return [service.text for service in services]


class TestFlags:
    def test_it_gets_a_new_confined_cluster(self, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setenv("KUBEDRILL_NAME", "mine")
        request = request_of("--apply shop.yaml --within 'shop/web 2s'", monkeypatch)
        assert (request.cluster, request.fresh) == ("", True)
        assert list_watched(request) == ["shop/web:80/"]
        assert new_cluster.predict(DRILL, request.extensions, None, ()).has_firewall
        assert "--apply shop.yaml" in repeat_command.describe(request.command_line, "drain")

    def test_flags_refine_the_requests(self, monkeypatch: pytest.MonkeyPatch) -> None:
        services = "--service shop/web:80/cart --service kube-system/kube-dns:53"
        request = request_of(f"--apply shop.yaml {services}", monkeypatch)
        assert list_watched(request) == ["shop/web:80/cart", "kube-system/kube-dns:53"]

    def test_a_series_may_compare_clusters(self, monkeypatch: pytest.MonkeyPatch) -> None:
        child = FakeChild(monkeypatch)
        flags = "--service shop/web:80/ --compare proxyMode=iptables,nftables"
        status_of(f"scenario drain --apply shop.yaml {flags}")
        assert child.requests

    def test_a_settings_file_opens_the_firewall_and_has_limits_and_unused_keys(
        self, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        Path("rehearse.yaml").write_text(
            "{filename: shop.yaml, reach: db.example, verify: 'true', interval: 1s, "
            "within: [all 3s, all 1%, rollout shop/web 9s, ha-failover all 9s, drain all 2%]}"
        )
        request = request_of(
            "--apply rehearse.yaml --reach 192.0.2.7 --within 'all 2s'", monkeypatch
        )
        spec = new_cluster.predict(DRILL, request.extensions, None, request.settings)
        assert spec.reach == ("192.0.2.7", "db.example")
        assert request.application
        plan = request.application.flags.read_plan()
        assert plan.omissions[-1].text.endswith(": the limits of other events, interval")
        assert plan.settings.verify == "true"
        lab: Any = SimpleNamespace(probe_limits=SimpleNamespace(user_limits=[]))
        lab.services = Services(lab, str)
        drill_player._hand_over_limits(lab, plan, EventKind.for_drill("drain"), "")
        assert [limit.at_most for limit in lab.probe_limits.user_limits] == [2, 2]

    def test_a_run_of_all_drills_keeps_the_limits_that_name_one(self) -> None:
        Path("rehearse.yaml").write_text("{filename: shop.yaml, within: [ha-failover all 1s]}")
        plan = ApplicationFlags(("rehearse.yaml",)).read_plan()
        assert list_given(plan.limits, "shop/web", "ha-failover") == {DOWNTIME: 1}

    def test_a_limit_may_name_a_client_and_its_drill(self, monkeypatch: pytest.MonkeyPatch) -> None:
        client = {"service": "shop/web", "image": "kubedrill.local/hello:1", "command": "true"}
        settings = {"filename": "shop.yaml", "clients": [client], "within": ["drain shop/web 9s"]}
        Path("rehearse.yaml").write_text(yaml.safe_dump(settings))
        flags = "--apply rehearse.yaml --within 'shop/web 2s' --within 'api 5s'"
        request = request_of(flags, monkeypatch)
        assert request.watching.limits == ("api 5s",)
        lab: Any = SimpleNamespace(probe_limits=SimpleNamespace(user_limits=[]))
        lab.services = Services(lab, str)
        plan = request.application.flags.read_plan()
        drill_player._hand_over_limits(lab, plan, EventKind.for_drill("drain"), "")
        assert list_given(lab.services.declared.limits, "shop/web", "") == {DOWNTIME: 9}

    @pytest.mark.parametrize(
        ("arguments", "error"),
        [
            ("--apply shop.yaml --name lab", "--apply is for a new cluster"),
            ("--apply shop.yaml --context production", "--apply is for a new cluster"),
            ("--apply shop.yaml --from-checkpoint clean", "--apply is for a new cluster"),
            ("--apply missing.yaml", "cannot read the manifest"),
            ("--apply=-", "again for each cluster"),
            ("--apply chart", "is a Helm chart"),
            ("--apply shop.yaml --service shop/wbe", "have no Service shop/wbe"),
            ("--apply shop.yaml --within 'shop/wbe 1s'", "no Service or event 'shop/wbe'"),
            ("--apply shop.yaml --within 'darin shop/web 1s'", "'darin' is not among the drills"),
            ("--apply shop.yaml --within 'wirte 1s'", "no probe 'wirte'"),
            ("--apply shop.yaml --provider vagrant", "could reach any server"),
            ("--fresh --service shop/web:80", "nothing installs the Service shop/web"),
        ],
    )
    def test_bad_input_is_refused_before_any_cluster(
        self,
        monkeypatch: pytest.MonkeyPatch,
        capsys: pytest.CaptureFixture[str],
        arguments: str,
        error: str,
    ) -> None:
        child = FakeChild(monkeypatch)
        assert status_of(f"scenario drain {arguments}") != 0
        assert error in "".join(capsys.readouterr())
        assert not child.requests


class TestInstallation:
    def test_it_stays_without_an_undo_and_leaves_the_cluster_as_it_is(
        self, cluster: ScriptedCluster
    ) -> None:
        Path("rehearse.yaml").write_text("{filename: shop.yaml, needs: db.yaml}")
        plan = ApplicationFlags(("rehearse.yaml",)).read_plan()
        site = Site(cluster.cluster, Console(), frozenset(), False, False, is_for_drills=True)
        cluster._begin_run()
        installation.install_for_drills(cluster, plan, site)
        needs, own = cluster.applied
        assert "nodeSelector" not in yaml.safe_dump(needs)
        assert {item["metadata"]["name"] for item in own} >= {"web", "mailer"}
        assert cluster.removed == cluster.scripts == cluster.shell_scripts == []
        assert Journal.of("lab").is_empty()

    def test_after_a_failure_no_drill_runs(self) -> None:
        failed = runs.FailedInstallation(Unmet("the pod web-1 has crashed"))
        drill = failed.adapt_drill(replace(DRILL, body=lambda _: pytest.fail("it ran")))
        with pytest.raises(Inconclusive, match="did not start: the pod web-1 has crashed"):
            drill.body(SimpleNamespace(note=lambda _: None))
        options = RunOptions(Watching(limits=("shop/web 1s",)))
        assert failed.adapt_run(options).watching.parse_limits() == []


@pytest.mark.parametrize(
    ("pod", "fate"),
    [
        (PodLife("a", "n1", (), ((0, 20),), (20, 25), is_evicted=True), PodFate.DRAINED),
        (PodLife("a", "n2", (), ((0, 20),), (20, 25), is_evicted=True), PodFate.DRAINED),
        (PodLife("a", "n2", (), ((0, 99),)), PodFate.NODE_HIT),
        (PodLife("a", "n1", (), ((0, 20),), (20, 25)), PodFate.STOPPED),
        (PodLife("a", "n1", (), ((0, 99),)), PodFate.SPARED),
        (
            PodLife("after sampling", "n1", (), ((0, 70),), (70, 75), is_evicted=True),
            PodFate.SPARED,
        ),
        (PodLife("a replacement", "n1", (), ((30, 99),)), None),
    ],
)
def test_a_pod_counts_as_tested_only_if_it_was_hit_while_sampled(
    pod: PodLife, fate: PodFate | None
) -> None:
    assert pod_fates.find([pod], (10, 60), {"n2"}) == ([(pod, fate)] if fate else [])
