"""Whole rehearsals on a scripted cluster: what each event does, and what comes of it."""

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from scripted_cluster import TOLERATION, ScriptedCluster, application

from kubedrill.api import Drain
from kubedrill.apps.rehearsal.play import events
from kubedrill.apps.rehearsal.report.result_files import RehearsalResult
from kubedrill.cluster.manifests.sources import rendering
from kubedrill.cluster.operate.membership.drain import DrainFailed
from kubedrill.drill.judge.services.events import Dependency, EventCategory
from kubedrill.drill.results import run_files
from kubedrill.drill.results.disruption import Disruption
from kubedrill.drill.run import Scenario
from kubedrill.drill.run.caretaker import Caretaker, NoCleanUp
from kubedrill.system.errors import CommandFailed, KubedrillError

WEB = application("web", 2)
LONE = application("web", 1)
DATABASE = application("db", 1, "StatefulSet", nodeSelector={"node": "worker-3"})
BUDGET = {
    "apiVersion": "policy/v1",
    "kind": "PodDisruptionBudget",
    "metadata": WEB[0]["metadata"],
    "spec": {"maxUnavailable": 1, "selector": WEB[0]["spec"]["selector"]},
}
TWO_EVENTS = ("rollout", "drain")


def states(result: RehearsalResult, row: str = "shop/web") -> dict[str, str]:
    return {cell.event: cell.state for cell in result.run.table.cells if cell.service == row}


def notes_of(result: RehearsalResult, row: str) -> list[str]:
    return [note for cell in result.run.table.cells if cell.service == row for note in cell.notes]


def drill(name: str, *, passes: bool = True, samples: bool = True) -> Scenario:
    def body(lab: Any) -> None:
        if samples:
            lab.baseline(3)
        lab.require("DNS works", passes, "so it seems")

    return Scenario(name, "A drill.", "", body)


class TestEvents:
    def test_two_pods_pass_all_events(self, cluster: ScriptedCluster) -> None:
        result = cluster.rehearse(*WEB)
        assert (result.run.drill, result.run.verdict) == ("rehearse", "passed")
        played = states(result)
        moving = ("rollout", "drain", "node-failure", "zone-failure")
        assert [played[event] for event in moving] == 4 * ["ok"]
        assert played["dependency"] == "not hit"
        assert cluster.did[0] == "rollout restart --namespace=shop deployment/web"
        assert run_files.load(result.directory).table.cells == result.run.table.cells

    def test_one_pod_fails_whenever_it_is_lost(self, cluster: ScriptedCluster) -> None:
        result = cluster.rehearse(*LONE, event=("drain", "node-failure", "zone-failure"))
        assert result.run.verdict == "failed"
        assert list(states(result).values()) == 3 * ["failed"]
        crash = result.record.services.events[1].parts[0]
        assert (crash.hit, crash.wiped) == (("shop/web",), ("shop/web",))
        assert crash.eviction.default_delays == {"shop/web": 340}
        assert "would be down for about 6 minutes" in notes_of(result, "shop/web")[-1]
        missed = [item.text for item in result.run.requirements if not item.ok]
        assert missed[0] == "own-shop-web-80: no failed request (drain)"

    def test_parts_follow_each_other_without_a_gap(self, cluster: ScriptedCluster) -> None:
        result = cluster.rehearse(*WEB, event=("drain",))
        assert cluster.did == ["Drain worker-1", "Drain worker-2", "Drain worker-3"]
        first, second, last = result.record.services.events[0].parts
        assert (first.end, second.end) == (second.start, last.start)
        assert last.end == result.run.duration - 1  # open requests get their timeout

    def test_a_node_without_pods_is_not_drained(self, cluster: ScriptedCluster) -> None:
        result = cluster.rehearse(*DATABASE, event=("drain",))
        assert (cluster.did, states(result, "shop/db")) == (["Drain worker-3"], {"drain": "failed"})

    def test_nodes_die_until_each_service_has_lost_a_pod(self, cluster: ScriptedCluster) -> None:
        result = cluster.rehearse(*WEB, *DATABASE, event=("node-failure",))
        killed = [line for line in cluster.did if line.startswith("Kill")]
        assert killed == ["KillNode worker-1", "KillNode worker-3"]
        assert "it is down until the node is back" in notes_of(result, "shop/db")[-1]

    def test_the_pod_of_a_stateful_set_stays_on_its_lost_node(
        self, cluster: ScriptedCluster
    ) -> None:
        cluster.places = {"web": ["worker-3", "worker-1"]}
        cluster.rehearse(*LONE, *DATABASE, event=("node-failure",))
        (eviction,) = [line for line in cluster.did if line.startswith("delete pods")]
        assert ("web-" in eviction, "db-" in eviction) == (True, False)
        assert "evicting 1 pod now; Kubernetes would wait up to 300 s" in cluster.messages

    @pytest.mark.parametrize(("replicas", "restarted"), [(3, 2), (4, 1)])
    def test_a_rollout_starts_at_most_five_pods_at_a_time(
        self,
        cluster: ScriptedCluster,
        replicas: int,
        restarted: int,
    ) -> None:
        cluster.are_rollouts_stuck = True
        both = [*application("api", replicas), *WEB]
        result = cluster.rehearse(*both, event=("rollout",), timeout="5s")
        assert (len(cluster.did), result.run.verdict) == (restarted, "failed")

    def test_each_event_begins_a_second_before_its_fault_and_after_the_last_event(
        self, cluster: ScriptedCluster
    ) -> None:
        result = cluster.rehearse(*LONE, BUDGET, event=TWO_EVENTS)
        rollout, drain = result.record.services.events
        assert cluster.acted_at[:2] == [rollout.parts[0].start + 1, drain.parts[0].start + 1]
        assert drain.parts[0].start == rollout.parts[-1].end

    def test_a_pod_that_is_never_evicted_waits_for_its_node(self, cluster: ScriptedCluster) -> None:
        patient = application("web", 1, tolerations=[TOLERATION])
        result = cluster.rehearse(*patient, event=("node-failure",), timeout="10s")
        assert cluster.did == ["KillNode worker-1"]
        assert "it is down until the node is back" in notes_of(result, "shop/web")[-1]

    def test_a_zone_is_cut_off_with_all_its_nodes(self, cluster: ScriptedCluster) -> None:
        cluster.zones["worker-3"] = "b"
        cluster.rehearse(*DATABASE, event=("zone-failure",))
        assert cluster.did[:2] == ["Partition worker-2", "Partition worker-3"]

    def test_without_zones_their_event_is_left_out_unless_the_user_asks_for_it(
        self, cluster: ScriptedCluster
    ) -> None:
        cluster.zones = {"worker-1": "a", "worker-2": "a"}
        result = cluster.rehearse(*WEB, event=("zone-failure", "rollout"))
        assert states(result) == {"zone-failure": "not played", "rollout": "ok"}
        assert result.run.verdict == "inconclusive"
        result = cluster.rehearse(*WEB)
        assert (result.run.verdict, "zone-failure" in states(result)) == ("passed", False)
        assert result.run.notes[0].startswith("zone-failure is left out")

    def test_sampling_ends_before_the_application_is_removed(
        self, cluster: ScriptedCluster
    ) -> None:
        cluster.never_ready = {"all Services respond"}
        cluster.rehearse(*WEB, name="lab")
        assert (cluster.stopped_after, bool(cluster.removed)) == ([0], True)

    def test_a_service_suffers_from_the_one_that_it_needs(self, cluster: ScriptedCluster) -> None:
        cluster.needs = {"web": "db"}
        result = cluster.rehearse(*WEB, *DATABASE, event=("dependency", "node-failure"))
        assert cluster.did[:4] == ["down shop/web", "slow shop/web", "down shop/db", "slow shop/db"]
        assert states(result) == {"dependency": "suffers", "node-failure": "failed"}
        assert states(result, "shop/db")["dependency"] == "ok"
        assert "it needs shop/db, whose requests failed, too" in notes_of(result, "shop/web")
        assert result.record.services.events[0].parts[-1].dependency == Dependency("shop/db", 0.25)

    def test_a_second_service_of_the_same_pods_is_no_dependency(
        self, cluster: ScriptedCluster
    ) -> None:
        peers = {**WEB[1], "metadata": {"name": "peers", "namespace": "shop"}}
        cluster.rehearse(*WEB, peers, event=("dependency",))
        assert cluster.did == []

    def test_a_paused_workload_is_not_restarted(self, cluster: ScriptedCluster) -> None:
        paused = application("web", 2)
        paused[0]["spec"]["paused"] = True
        result = cluster.rehearse(*paused, event=("rollout",))
        assert (cluster.did, states(result)) == ([], {"rollout": "not hit"})
        assert result.run.notes[0].startswith("shop/web is not restarted")


class TestEventsThatDoNotEnd:
    def test_a_refused_drain_fails(self, cluster: ScriptedCluster) -> None:
        cluster.fault_errors[Drain] = DrainFailed("a budget blocks worker-1", is_hopeless=True)
        result = cluster.rehearse(*WEB, BUDGET, event=("drain", "rollout"))
        assert result.run.verdict == "failed"
        assert states(result) == {"drain": "not hit", "rollout": "ok"}
        assert notes_of(result, "the event ends") == ["a budget blocks worker-1"]

    @pytest.mark.parametrize(
        "error",
        [
            CommandFailed("kubectl drain", 1, "evicting\nglobal timeout\n", "plane"),
            DrainFailed("the drain of worker-1 did not end: global timeout", is_hopeless=False),
        ],
    )
    def test_a_drain_that_runs_out_of_time_fails(
        self, cluster: ScriptedCluster, error: KubedrillError
    ) -> None:
        cluster.fault_errors[Drain] = error
        result = cluster.rehearse(*WEB, event=("drain",))
        assert result.run.verdict == "failed"
        (note,) = notes_of(result, "the event ends")
        assert note == "the drain of worker-1 did not end: global timeout"

    def test_no_event_follows_one_without_a_recovery(self, cluster: ScriptedCluster) -> None:
        cluster.never_ready = {"the new pods serve"}
        result = cluster.rehearse(*WEB, event=TWO_EVENTS, verify="true")
        assert result.run.verdict == "failed"
        assert states(result) == {"rollout": "ok", "drain": "not played"}
        assert notes_of(result, "the event ends") == ["not seen: the new pods serve"]
        assert states(result, "--verify") == {}

    @pytest.mark.parametrize(
        ("wait", "verdict"),
        [("all workloads are ready", "inconclusive"), ("all Services respond", "inconclusive")],
    )
    def test_nothing_is_played_on_an_application_that_does_not_start(
        self, cluster: ScriptedCluster, wait: str, verdict: str
    ) -> None:
        cluster.never_ready = {wait}
        result = cluster.rehearse(*LONE, drills=[drill("dns")], with_fixes=True)
        assert (result.run.verdict, result.run.table.cells) == (verdict, ())
        assert result.run.reason.startswith(f"not seen: {wait}")
        assert (len(cluster.applied), (result.directory / "fixes").exists()) == (1, False)


class TestVerify:
    def test_no_variable_leads_it_to_another_cluster(
        self, cluster: ScriptedCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        others = ("HELM_NAMESPACE", "HELM_DRIVER_SQL_CONNECTION_STRING", "KUBERNETES_SERVICE_HOST")
        for name in (*rendering.HELM_OVERRIDE_VARIABLES, *others, "KUBERC", "HELM_PLUGINS"):
            monkeypatch.setenv(name, "of-production")
        check = "env | grep =of-production >seen"
        cluster.rehearse(*WEB, event=("rollout",), verify=check, directory=tmp_path)
        assert (tmp_path / "seen").read_text() == "HELM_PLUGINS=of-production\n"

    def test_it_runs_around_each_event_with_this_clusters_kubeconfig(
        self, cluster: ScriptedCluster, tmp_path: Path
    ) -> None:
        check = 'echo $KUBEDRILL_WHEN $KUBEDRILL_EVENT $KUBEDRILL_NAME $(cat "$KUBECONFIG") >>log'
        result = cluster.rehearse(*WEB, event=TWO_EVENTS, verify=check, directory=tmp_path)
        assert states(result, "--verify") == {"rollout": "ok", "drain": "ok"}
        assert (tmp_path / "log").read_text().splitlines() == [
            "before rollout lab the kubeconfig",
            "after rollout lab the kubeconfig",
            "before drain lab the kubeconfig",
            "after drain lab the kubeconfig",
        ]

    @pytest.mark.parametrize(
        ("failure", "note"),
        [
            ("exit 1", "--verify ended with status 1"),
            ("seq 5; exit 3", "--verify ended with status 3: 3 | 4 | 5"),
            ("exec sleep 9", "--verify did not end within 0.3 s"),
        ],
    )
    def test_a_failure_after_an_event_fails_the_run(
        self, cluster: ScriptedCluster, failure: str, note: str
    ) -> None:
        check = f"[ $KUBEDRILL_WHEN = before ] || {{ {failure}; }}"
        timeout = "300ms" if "sleep" in failure else "1m"
        result = cluster.rehearse(*WEB, event=("rollout",), verify=check, timeout=timeout)
        assert (result.run.verdict, notes_of(result, "--verify")) == ("failed", [note])

    def test_a_failure_between_events_fails_the_later_one(self, cluster: ScriptedCluster) -> None:
        check = '[ "$KUBEDRILL_WHEN $KUBEDRILL_EVENT" != "before drain" ]'
        result = cluster.rehearse(*WEB, event=TWO_EVENTS, verify=check)
        assert states(result, "--verify") == {"rollout": "ok", "drain": "failed"}
        assert notes_of(result, "--verify")[0].startswith("even before the event, --verify ended")

    @pytest.mark.parametrize("event", ["rollout", "dns"])
    def test_a_failure_before_any_fault_blames_nobody(
        self, cluster: ScriptedCluster, event: str
    ) -> None:
        result = cluster.rehearse(*WEB, event=(event,), drills=[drill("dns")], verify="false")
        assert (result.run.verdict, cluster.did) == ("inconclusive", [])
        assert result.run.reason.startswith("before any fault, --verify ended with status 1")


class TestFurtherDrills:
    def test_a_failed_drill_fails_the_rehearsal(
        self, cluster: ScriptedCluster, tmp_path: Path
    ) -> None:
        drills = [drill("dns", passes=False), drill("access")]
        out = tmp_path / "out"
        result = cluster.rehearse(*WEB, event=("rollout",), drills=drills, out=out)
        assert (result.run.verdict, run_files.load(out).verdict) == ("failed", "failed")
        assert result.run.reason.startswith("not met: DNS works: so it seems; dns: failed;")
        assert states(result) == {"rollout": "ok", "dns": "ok", "access": "ok"}
        assert "<title>dns: failed" in (out / "drill-dns.html").read_text()
        assert len(result.record.other_runs) == 2

    def test_the_runner_sees_that_a_drill_returns_false(self, cluster: ScriptedCluster) -> None:
        dns = drill("dns")

        def body(lab: Any) -> bool:
            dns.body(lab)
            return False

        cluster.rehearse(*WEB, event=("dns",), drills=[replace(dns, body=body)])
        assert cluster.drill_result is False

    def test_a_drill_leaves_coredns_on_the_workers(self, cluster: ScriptedCluster) -> None:
        cluster.dns_pods = [SimpleNamespace(node="worker-1", deleting=False, ready=True)]
        result = cluster.rehearse(*WEB, event=("dns",), drills=[drill("dns")])
        assert result.run.verdict == "passed"
        assert not [text for text in cluster.messages if "CoreDNS" in text]

    def test_only_the_last_run_leaves_the_application(self, cluster: ScriptedCluster) -> None:
        cluster.rehearse(*WEB, event=("rollout",), drills=[drill("dns")])
        assert (len(cluster.applied), cluster.removed.count("Service web")) == (2, 1)
        of_events, of_drill = cluster.runner_parts
        assert (of_events.caretaker, of_drill.caretaker) == (Caretaker, NoCleanUp)

    @pytest.mark.parametrize(
        ("flags", "cleans"), [({}, False), ({"keep": True}, True), ({"name": "lab"}, True)]
    )
    def test_the_probe_pod_stays_only_in_a_cluster_that_goes(
        self, cluster: ScriptedCluster, flags: dict, cleans: bool
    ) -> None:
        cluster.rehearse(*WEB, event=("rollout",), **flags)
        assert (cluster.runner_parts[0].caretaker is Caretaker) == cleans

    def test_a_drill_alone_has_verify_and_may_miss_all_pods(self, cluster: ScriptedCluster) -> None:
        def body(lab: Any) -> None:
            drill("dns").body(lab)
            lab.hit_by_drill = False

        check = "[ $KUBEDRILL_WHEN = before ]"
        drills = [Scenario("dns", "", "", body)]
        result = cluster.rehearse(*WEB, event=("dns",), drills=drills, verify=check)
        assert (result.run.drill, result.run.verdict) == ("dns", "failed")
        assert states(result) == {"dns": "not hit"}

    def test_a_drill_without_samples_gives_no_verdict(self, cluster: ScriptedCluster) -> None:
        drills = [drill("dns", samples=False), drill("access")]
        result = cluster.rehearse(*WEB, event=("dns", "access"), drills=drills)
        assert (result.run.verdict, states(result)) == ("inconclusive", {"access": "ok"})
        assert result.run.reason.startswith("not tested: application: dns has sent no")


class TestFixes:
    def test_the_fixes_get_a_table_but_not_the_verdict(
        self, cluster: ScriptedCluster, tmp_path: Path
    ) -> None:
        out = tmp_path / "out"
        result = cluster.rehearse(
            *LONE, event=("drain",), with_fixes=True, out=out, allow=("one-replica:web",)
        )
        assert (result.run.verdict, result.run.notes, result.directory) == ("failed", (), out)
        assert [cell.state for cell in run_files.load(out).table.with_fixes] == ["ok"]
        assert run_files.load(out / "with-fixes").verdict == "passed"
        assert (out / "fixes" / "kustomization.yaml").exists()
        assert "PodDisruptionBudget" in [item["kind"] for item in cluster.applied[1]]
        assert cluster.removed.count("Service web") == 1
        assert not (out / "rehearsal.json").exists()

    def test_fixes_that_do_not_help_are_reported(self, cluster: ScriptedCluster) -> None:
        result = cluster.rehearse(*LONE, event=("drain",), with_fixes=True)
        outcome, held_back = result.run.notes
        assert outcome == "with the fixes: 1 failed of 1 cells"
        assert held_back.endswith("--allow one-replica:shop/web")

    def test_without_the_flag_fixes_are_written_and_not_played(
        self, cluster: ScriptedCluster
    ) -> None:
        result = cluster.rehearse(*LONE, event=("rollout",))
        assert (len(cluster.applied), (result.directory / "fixes").exists()) == (1, True)

    def test_without_a_safe_fix_nothing_is_played_twice(self, cluster: ScriptedCluster) -> None:
        owned = application("web", 1)
        owned[0]["metadata"]["ownerReferences"] = [{"kind": "Shop", "name": "a"}]
        result = cluster.rehearse(*owned, event=("rollout",), with_fixes=True)
        assert (len(cluster.applied), (result.directory / "fixes").exists()) == (1, False)
        assert result.run.notes[0].startswith("no change is safe")


class TestDeclaration:
    def test_an_event_needs_a_new_name_and_a_docstring(self) -> None:
        about = {
            "nature": EventCategory.PLANNED,
            "disruption": Disruption.OTHER,
        }
        with pytest.raises(ValueError, match="declared twice"):
            events.event("drain", **about)(events.drain)
        with pytest.raises(ValueError, match="needs a docstring"):
            events.event("new", **about)(lambda lab, app: iter(()))
        assert "new" not in events.EVENTS


@pytest.mark.parametrize(("name", "fault"), [("drain", "Drain"), ("node-failure", "KillNode")])
def test_the_node_of_a_volume_is_hit_first(cluster: ScriptedCluster, name: str, fault: str) -> None:
    claim = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}
    cluster.places["db"] = ["worker-3"]
    items = [*application("web", 1), *application("db", 1, volumes=[claim])]
    cluster.rehearse(*items, event=(name,))
    assert cluster.did[0] == f"{fault} worker-3"
