"""What a host cannot do costs one event."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest import mock
from xml.etree import ElementTree

import pytest
import yaml
from scripted_cluster import ScriptedCluster, application

from kubedrill.apps.rehearsal.install import site
from kubedrill.apps.rehearsal.plan import rehearsal_plan
from kubedrill.apps.rehearsal.plan.settings import Settings
from kubedrill.apps.rehearsal.report import result_screen
from kubedrill.drill.faults.delay import SlowService
from kubedrill.drill.faults.errors import Unsupported
from kubedrill.drill.faults.needs import Lack
from kubedrill.drill.faults.service_down import ServiceDown
from kubedrill.drill.results import run as runs
from kubedrill.drill.results import run_files
from kubedrill.drill.run import Scenario, record_files
from kubedrill.system.terminal.console import Console

TWO = [*application("web", 2), *application("api", 2)]
OTHERS = dict.fromkeys(("rollout", "drain", "node-failure", "zone-failure"), "ok")
REASON = "on worker-2, the kernel says no"


def states(run: runs.Run) -> dict[str, str]:
    return {cell.event: cell.state for cell in run.table.cells if cell.service == "shop/web"}


def refuse(cluster: ScriptedCluster, kind: str, *, is_certain: bool = True) -> None:
    """Let the nodes refuse a fault of `dependency`, although its trials have worked."""
    error = Unsupported("no", [Lack("delay", "too late", is_certain)], todo=[])
    cluster.fault_errors[{"down": ServiceDown, "slow": SlowService}[kind]] = error


def test_each_form_of_the_result_says_that_a_default_event_is_left_out(
    cluster: ScriptedCluster, capsys: pytest.CaptureFixture[str]
) -> None:
    cluster.lacks = {"worker-2": ["close_sockets"]}
    result = cluster.rehearse(*TWO, accept=("event:dependency",))
    saved = run_files.load(result.directory)
    assert (saved.verdict, states(saved)) == ("passed", OTHERS)
    assert saved.table.left_out == {"dependency": REASON}
    assert record_files.read_record(result.directory).services.left_out == saved.table.left_out

    result_screen.show(saved, result.directory, Console())
    for text in (capsys.readouterr().out, (result.directory / "summary.md").read_text()):
        assert "; left out: dependency (accepted: event:dependency)" in " ".join(
            text.replace("\\", "").split()
        )
    (suite,) = ElementTree.parse(result.directory / "junit.xml").getroot()
    (case,) = suite.findall("testcase[@name='dependency']")
    assert [(part.tag, part.get("message")) for part in case] == [
        ("skipped", f"left out: {REASON}")
    ]
    assert (suite.get("tests"), suite.get("skipped")) == ("10", "1")


def test_no_fault_is_played_if_a_later_one_cannot_be(cluster: ScriptedCluster) -> None:
    cluster.lacks = {"plane": ["delay"]}
    assert list(cluster.rehearse(*TWO).run.table.left_out) == ["dependency"]
    assert "down shop/web" not in cluster.did


def test_later_events_are_played_and_failures_count(cluster: ScriptedCluster) -> None:
    cluster.lacks = {"worker-1": ["nft_rt"]}
    run = cluster.rehearse(*application("web", 1), *application("api", 2)).run
    assert (run.verdict, list(run.table.left_out)) == ("failed", ["zone-failure"])
    assert list(states(run)) == ["rollout", "drain", "node-failure", "dependency"]


def test_an_event_without_faults_needs_nothing(cluster: ScriptedCluster) -> None:
    cluster.lacks = {"worker-2": ["close_sockets"]}
    run = cluster.rehearse(*application("web", 2)).run
    assert (run.table.left_out, states(run)["dependency"]) == ({}, "not hit")


def test_it_is_named_beside_a_release(cluster: ScriptedCluster, tmp_path: Path) -> None:
    old = tmp_path / "old.yaml"
    old.write_text(yaml.safe_dump_all([*application("web", 3), *application("api", 2)]))
    cluster.lacks = {"worker-2": ["close_sockets"]}
    run = cluster.rehearse(*TWO, from_=(str(old),)).run
    assert "release" in states(run)
    assert run.table.left_out == {"dependency": REASON}


def test_a_late_refusal_of_the_first_fault_leaves_the_event_out(cluster: ScriptedCluster) -> None:
    refuse(cluster, "down")
    run = cluster.rehearse(*TWO).run
    assert (run.verdict, states(run)) == ("inconclusive", OTHERS)
    assert run.table.left_out == {"dependency": "too late"}


@pytest.mark.parametrize(
    ("kind", "is_certain", "settings"),
    [
        ("slow", True, {}),
        ("down", False, {}),
        ("down", True, {"event": (*OTHERS, "dependency")}),
        ("down", True, {"within": ("dependency shop/web 1s",)}),
    ],
    ids=["after a fault", "a trial without a result", "named", "with a limit"],
)
def test_any_other_late_refusal_keeps_the_results_and_is_no_pass(
    cluster: ScriptedCluster, kind: str, is_certain: bool, settings: dict[str, Any]
) -> None:
    refuse(cluster, kind, is_certain=is_certain)
    run = cluster.rehearse(*TWO, **settings).run
    assert states(run) == {**OTHERS, "dependency": "not played"}
    assert (run.verdict, run.table.left_out) == ("inconclusive", {})


SLOW = Scenario("slow", "", "", lambda _: None, kernel=("delay",))


@pytest.mark.parametrize(
    ("settings", "kernel", "refused", "place"),
    [
        ({}, (), "", ""),
        ({"event": ("drain", "zone-failure")}, ("nft_rt",), "", ""),
        ({"event": ("drain", "dependency")}, ("close_sockets", "delay"), "dependency", "event"),
        ({"event": ("zone-failure", "slow")}, ("nft_rt", "delay"), "slow", "event"),
        ({"within": ("dependency all 1s",)}, ("close_sockets", "delay"), "dependency", "within"),
    ],
)
def test_the_cluster_must_have_what_the_user_asked_for(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    settings: dict[str, Any],
    kernel: tuple[str, ...],
    refused: str,
    place: str,
) -> None:
    def get_cluster(needs: Scenario) -> Any:
        assert needs.kernel == kernel
        if "delay" in kernel:
            raise Unsupported("no", [Lack("delay", "no NFQUEUE")], todo=["use another"])
        raise LookupError("a cluster would be created")

    pool = mock.MagicMock()
    pool.return_value.cluster = get_cluster
    monkeypatch.setattr(site, "Pool", pool)
    docker = SimpleNamespace(has_image=lambda _: False)
    monkeypatch.setattr(site, "local_platform", lambda _: SimpleNamespace(docker=docker))
    file = tmp_path / "a.yaml"
    file.write_text(yaml.safe_dump_all(TWO))
    drills = [SLOW] if refused == "slow" else []
    plan = rehearsal_plan.read(Settings((str(file),), **settings), drills)
    with pytest.raises(Unsupported if refused else LookupError) as caught:
        site.prepare_site(plan, Console(), name="", keep=False).__enter__()
    assert not refused or str(caught.value).splitlines() == [
        f"{refused} cannot be played on this host; nothing was installed",
        "    no NFQUEUE",
        "  -> use another",
        f"  -> or remove {refused} from --{place} (in a file: `{place}`)",
    ]
