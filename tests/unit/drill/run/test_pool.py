"""The clusters of a session of drills: which one is used, when one is brought up,
and what is taken down.
"""

import contextlib
import os
import re
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import loading
import pytest

from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.config.value_types import valid_name
from kubedrill.cluster.kube.client import ApiUnavailable
from kubedrill.cluster.loading.spec_loader import load
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.cluster.operate.up import UpResult
from kubedrill.drill.faults.model import ShrinkBack
from kubedrill.drill.faults.undo.journal import Journal
from kubedrill.drill.run import Scenario, discovery, pool, scenario
from kubedrill.drill.run.extension import Extension
from kubedrill.drill.run.fitting import pod_nodes, rejections
from kubedrill.drill.run.pool import Pool
from kubedrill.system import dry_run, paths
from kubedrill.system.errors import KubedrillError, MissingPrerequisite, NotFound
from kubedrill.system.locks import lock_cluster

TAINTED = {"worker-1": {"taints": ["dedicated=db:NoSchedule"]}}
TUNED = {"controllerManager": {"node-monitor-grace-period": "20s"}}
# Not names of this module: nothing may ever take them for drills to be run.
DRILLS = SimpleNamespace(
    small=Scenario("small", "", "", lambda lab: None, {"controlPlanes": 1, "workers": 2}),
    large=Scenario("large", "", "", lambda lab: None, {"controlPlanes": 3, "workers": 2}),
    special=Scenario(
        "special", "", "", lambda lab: None, {"controlPlanes": 1, "workers": 2, "extraArgs": TUNED}
    ),
    lasting=Scenario("lasting", "", "", lambda _: None, {"workers": 2}, reuse=False, runbook=True),
)


class Machine:
    """A machine with clusters that are only names and settings."""

    def __init__(self) -> None:
        self.specs: dict[str, ClusterSpec] = {}
        self.sick: set[str] = set()
        self.cordoned: set[str] = set()
        self.foreign: set[str] = set()
        self.ups: list[tuple[str, bool]] = []
        self.downs: list[str] = []
        self.pods: dict[str, list[str]] = {}
        self.unreadable: set[str] = set()
        self.labs = 0
        self.cannot = ""
        self.installing = ""
        self.interrupts_removal = False

    def has(self, name: str, **settings: Any) -> None:
        self.specs[name] = load(None, {"name": name, **settings})

    # --- what stands for kubedrill.cluster and kubedrill.status

    def local_platform(self, console: object) -> Any:
        self.labs += 1
        return SimpleNamespace(provider=self)

    def clusters(self) -> list[str]:
        return sorted({*self.specs, *self.foreign})

    def attach(self, provider: object, name: str) -> Cluster:
        assert provider is self
        if name in self.foreign:
            raise KubedrillError(f"the cluster '{name}' was not made by `kubedrill up`")
        if name not in self.specs:
            raise NotFound(f"there is no cluster '{name}'")
        return Cluster(self.specs[name], (), 6443, installing=self.installing)

    def up(
        self, place: Any, spec: ClusterSpec, console: object, *, merge: bool, **_: object
    ) -> UpResult:
        assert place.provider is self
        self.ups.append((spec.name, merge))
        if self.cannot:
            raise KubedrillError(self.cannot)
        dry_run.stop_before_change(f"create {spec.control_planes}+{spec.workers}")
        self.specs[valid_name(spec.name)] = spec
        return UpResult(Cluster(spec, (), 6443))

    def down(self, provider: object, name: str, console: object, *, quiet: bool = False) -> bool:
        assert provider is self
        if self.interrupts_removal:
            self.interrupts_removal = False
            raise KeyboardInterrupt
        self.downs.append(name)
        return self.specs.pop(name, None) is not None

    def cluster_status(self, found: Cluster, also: Callable[[Any], object]) -> Any:
        nodes = [
            replace(node, unschedulable=node.name in self.cordoned)
            for node in pod_nodes.predict_nodes(found.spec)
        ]

        def items(path: str) -> list[dict[str, Any]]:
            if found.spec.name in self.unreadable:
                raise ApiUnavailable("no response")
            names = self.pods.get(found.spec.name, []) if path == "/api/v1/pods" else []
            return [{"metadata": {"namespace": "shop", "name": name}} for name in names]

        with contextlib.suppress(ApiUnavailable):
            also(SimpleNamespace(nodes=lambda: nodes, items=items))
        healthy, waits = (
            found.spec.name not in self.sick,
            "install one" if found.spec.network == "none" else "",
        )
        return SimpleNamespace(healthy=healthy, summary="answers", waits=waits)


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Machine:
    """An empty machine."""
    made = Machine()
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    for module in ("cluster", "up", "down"):
        monkeypatch.setattr(pool, module, made)
    monkeypatch.setattr(rejections, "status", made)
    return made


def read_lines(capsys: pytest.CaptureFixture[str]) -> list[str]:
    """Return the printed lines without their times."""
    return [line.partition(" s  ")[2] for line in capsys.readouterr().out.splitlines()]


def main_drill(name: str) -> Scenario:
    drill: Scenario = getattr(loading.drill(name), name)
    return drill.without_preferred_settings()


def refuse(clusters: Pool, drill: Scenario) -> MissingPrerequisite:
    with pytest.raises(MissingPrerequisite) as caught:
        clusters.cluster(drill)
    return caught.value


class TestUnasked:
    def test_a_cluster_with_pods_of_the_user_is_spared(
        self, machine: Machine, capsys: pytest.CaptureFixture[str]
    ) -> None:
        machine.has("lab")
        machine.pods["lab"] = ["web", "db"]
        name = Pool().cluster(DRILLS.small).spec.name
        assert read_lines(capsys)[:2] == [
            f"drill small runs on the temporary cluster {name}",
            "not on your cluster lab: it has your pod shop/web and 1 more; "
            "to break it anyway, add --name lab",
        ]

    def test_so_is_one_whose_pods_cannot_be_read(self, machine: Machine) -> None:
        machine.has("a-lab")
        machine.has("b-lab")
        machine.unreadable = {"a-lab"}
        assert Pool().cluster(DRILLS.small).spec.name == "b-lab"

    def test_so_is_a_kept_one_of_an_earlier_run(
        self, machine: Machine, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setattr(pool.locks, "is_running", lambda _: False)
        machine.has("drill-7-1")
        machine.pods["drill-7-1"] = ["web"]
        assert Pool().cluster(DRILLS.small).spec.name != "drill-7-1"

    @pytest.mark.parametrize("consent", [{"name": "lab"}, {"has_consent": True}])
    def test_consent_needs_no_look_at_the_pods(
        self, machine: Machine, consent: dict[str, Any]
    ) -> None:
        machine.has("lab")
        machine.pods["lab"] = ["web"]
        machine.unreadable = {"lab"}
        assert Pool(**consent).cluster(DRILLS.small).spec.name == "lab"

    def test_the_pools_own_cluster_needs_no_consent(self, machine: Machine) -> None:
        clusters = Pool()
        name = clusters.cluster(DRILLS.small).spec.name
        machine.pods[name] = ["left-by-the-first-drill"]
        assert clusters.cluster(DRILLS.small).spec.name == name

    def test_a_url_does_not_pass_because_its_cluster_was_spared(self, machine: Machine) -> None:
        machine.has("lab")
        machine.pods["lab"] = ["web"]
        error = refuse(Pool(measures_urls=True), DRILLS.small)
        assert error.todo == ("break it: add --name lab", "or use a new cluster: add --fresh")
        assert machine.ups == []
        assert Pool(measures_urls=True, fresh=True).cluster(DRILLS.small).spec.name != "lab"

    def test_a_drill_without_reuse_leaves_running_clusters_alone(
        self, machine: Machine, capsys: pytest.CaptureFixture[str]
    ) -> None:
        machine.has("lab")
        drill = scenario(reuse=False)(lambda _: None)
        clusters = Pool()
        clusters.cluster(DRILLS.small)
        taken = [clusters.cluster(drill).spec.name for _ in range(2)]
        assert taken == [f"drill-{os.getpid()}-1"] * 2
        reason = "this drill has no full undo, and takes a cluster of yours only with --name"
        assert f"not on your cluster lab: {reason}" in read_lines(capsys)
        assert Pool(has_consent=True).cluster(drill).spec.name != "lab"
        assert Pool(name="lab").cluster(drill).spec.name == "lab"

    def test_a_drill_of_controllers_cannot_reuse_a_cluster(self) -> None:
        assert not scenario(controllers=True)(lambda _: None).reuse

    def test_the_manual_lists_the_drills_that_create_their_cluster(self) -> None:
        creating = {
            drill.name
            for drill in discovery.drills(discovery.built_in_directory())
            if not drill.reuse
        }
        manual = (paths.repository() / "docs/reference/drills.md").read_text()
        listed = manual.partition("These drills have no full undo:\n")[2].partition("\n\n")[0]
        assert set(re.findall("`(.*?)`", listed)) == creating


class TestWhich:
    def test_a_healthy_one_that_fits_is_used(self, machine: Machine) -> None:
        machine.has("lab")
        assert Pool().cluster(DRILLS.small).spec.name == "lab"
        assert machine.ups == []

    @pytest.mark.parametrize(
        ("drill", "there", "sick"),
        [
            (DRILLS.large, {}, False),
            (DRILLS.small, {"workers": 1}, False),
            (DRILLS.special, {}, False),
            (DRILLS.small, {}, True),
        ],
    )
    def test_one_is_brought_up_where_none_can_be_used(
        self, machine: Machine, drill: Scenario, there: dict[str, Any], sick: bool
    ) -> None:
        machine.has("lab", **there)
        machine.sick = {"lab"} if sick else set()
        found = Pool().cluster(drill)
        assert found.spec.name.startswith("drill-")
        assert drill.misfits(found.spec) == []
        assert machine.ups == [(found.spec.name, False)]

    def test_the_first_that_can_be_used_wins(self, machine: Machine) -> None:
        machine.foreign = {"a-foreign-one"}
        machine.has("b-small")
        for name in ("c-sick", "d-large", "e-large"):
            machine.has(name, control_planes=3)
        machine.sick = {"c-sick"}
        assert Pool().cluster(DRILLS.large).spec.name == "d-large"

    def test_one_that_somebody_works_on_is_left_alone(self, machine: Machine) -> None:
        machine.has("a-lab")
        machine.has("b-lab")
        with lock_cluster("a-lab"):
            assert Pool().cluster(DRILLS.small).spec.name == "b-lab"
        assert Pool().cluster(DRILLS.small).spec.name == "a-lab"

    def test_one_that_carries_what_a_killed_drill_left_is_left_alone(
        self, machine: Machine
    ) -> None:
        machine.has("a-lab")
        machine.has("b-lab")
        notes = Journal.of("a-lab")
        entry = notes.entry("0badcafe", "grow the cluster beyond 1+1", "", (), (), ShrinkBack(1, 1))
        notes.write(entry)
        assert Pool().cluster(DRILLS.small).spec.name == "b-lab"
        with pytest.raises(MissingPrerequisite, match="kubedrill heal --name a-lab"):
            Pool(name="a-lab").cluster(DRILLS.small)
        notes.remove(entry)
        assert Pool().cluster(DRILLS.small).spec.name == "a-lab"

    def test_that_of_a_session_that_runs_is_left_alone_as_it_takes_it_down(
        self, machine: Machine
    ) -> None:
        machine.has(f"drill-{os.getppid()}-1")
        clusters = Pool()
        mine = clusters.cluster(DRILLS.small).spec.name
        assert mine == f"drill-{os.getpid()}-1"
        assert clusters.cluster(DRILLS.small).spec.name == mine

    def test_that_of_a_container_with_the_same_process_id_is_left_alone(
        self, machine: Machine
    ) -> None:
        machine.has(f"drill-{os.getpid()}-1")
        assert Pool().cluster(DRILLS.small).spec.name == f"drill-{os.getpid()}-2"

    def test_that_of_a_session_that_ended_is_used(self, machine: Machine) -> None:
        gone = int(Path("/proc/sys/kernel/pid_max").read_text()) + 1
        machine.has(f"drill-{gone}-1")
        assert Pool().cluster(DRILLS.small).spec.name == f"drill-{gone}-1"

    def test_on_an_empty_machine(self, machine: Machine) -> None:
        assert Pool().cluster(DRILLS.large).spec.control_planes == 3

    def test_the_machine_is_looked_at_when_a_cluster_is_asked_for(self, machine: Machine) -> None:
        clusters = Pool()
        assert machine.labs == 0
        clusters.cluster(DRILLS.small)
        clusters.cluster(DRILLS.small)
        assert machine.labs == 1

    def test_one_that_was_kept_is_put_into_the_kubeconfig(self, machine: Machine) -> None:
        Pool(keep=True).cluster(DRILLS.small)
        assert [merge for _, merge in machine.ups] == [True]


class TestNamed:
    def test_one_that_somebody_works_on_is_refused(self, machine: Machine) -> None:
        machine.has("mine")
        with lock_cluster("mine"), pytest.raises(MissingPrerequisite) as refused:
            Pool(name="mine").cluster(DRILLS.small)
        assert refused.value.what.endswith(
            "for small: another kubedrill process is using the cluster 'mine'"
        )

    def test_one_whose_node_stayed_cordoned_is_refused_with_the_way_back(
        self, machine: Machine
    ) -> None:
        machine.has("mine")
        machine.cordoned = {"worker-2"}
        with pytest.raises(
            MissingPrerequisite,
            match=r"^.* for small: worker-2 takes .*: kubectl uncordon worker-2\n",
        ):
            Pool(name="mine").cluster(DRILLS.small)

    def test_one_that_a_learner_still_installs_is_refused(self, machine: Machine) -> None:
        machine.has("mine")
        machine.installing = "by hand"
        with pytest.raises(
            MissingPrerequisite,
            match=r"unfinished installation by hand .*: kubedrill course --check",
        ):
            Pool(name="mine").cluster(DRILLS.small)

    def test_one_without_a_network_plugin_is_refused_with_what_to_do(
        self, machine: Machine
    ) -> None:
        machine.has("mine", network="none")
        with pytest.raises(MissingPrerequisite, match="for small: install one"):
            Pool(name="mine").cluster(DRILLS.small)

    def test_no_other_is_used(self, machine: Machine) -> None:
        machine.has("a-lab")
        machine.has("mine")
        assert Pool(name="mine").cluster(DRILLS.small).spec.name == "mine"

    @pytest.mark.parametrize(
        ("drill", "sick", "why"),
        [
            (DRILLS.large, False, "controlPlanes: 1, at least 3 needed"),
            (DRILLS.small, True, "the cluster is not healthy"),
        ],
    )
    def test_one_that_cannot_be_used_is_an_error(
        self, machine: Machine, drill: Scenario, sick: bool, why: str
    ) -> None:
        machine.has("a-large-one", control_planes=3)
        machine.has("mine")
        machine.sick = {"mine"} if sick else set()
        with pytest.raises(MissingPrerequisite, match=why):
            Pool(name="mine").cluster(drill)
        assert machine.ups == []

    def test_there_must_be_one(self, machine: Machine) -> None:
        with pytest.raises(NotFound, match="there is no cluster 'mine'"):
            Pool(name="mine").cluster(DRILLS.small)
        machine.foreign = {"mine"}
        with pytest.raises(KubedrillError, match="not made by"):
            Pool(name="mine").cluster(DRILLS.small)


class TestShapes:
    @pytest.mark.parametrize("name", ["drain", "node_failure", "ha_failover"])
    @pytest.mark.parametrize("shape", [{"workers": 0}, {"workers": 3, "nodes": TAINTED}])
    def test_the_main_drills_take_any_cluster_with_nodes_for_their_pods(
        self, machine: Machine, name: str, shape: dict[str, Any]
    ) -> None:
        machine.has("lab", control_planes=3, **shape)
        assert Pool().cluster(main_drill(name)).spec.name == "lab"

    def test_a_new_cluster_still_gets_workers(self, machine: Machine) -> None:
        assert Pool().cluster(main_drill("drain")).spec.workers == 2

    def test_too_few_nodes_are_refused_with_their_taints(self, machine: Machine) -> None:
        machine.has("lab", nodes=TAINTED)
        assert refuse(Pool(name="lab"), main_drill("drain")).what == (
            "the cluster 'lab' cannot be used for drain: its pods need 2 nodes, and can use 1; "
            "control-plane-1 has the taint node-role.kubernetes.io/control-plane:NoSchedule; "
            "worker-1 has the taint dedicated=db:NoSchedule"
        )

    def test_a_cordoned_node_is_an_obstacle_only_if_it_is_needed(self, machine: Machine) -> None:
        machine.has("small")
        machine.has("large", workers=3)
        machine.cordoned = {"worker-2"}
        assert Pool(name="large").cluster(main_drill("drain")).spec.name == "large"
        error = refuse(Pool(name="small"), main_drill("drain"))
        assert error.what.endswith("worker-2 is cordoned")
        assert error.evidence[0].endswith("kubectl uncordon worker-2")

    def test_a_drill_that_asks_for_workers_counts_those_that_take_pods(
        self, machine: Machine
    ) -> None:
        untainted = {"taints": ["node-role.kubernetes.io/control-plane:NoSchedule-"]}
        machine.has("lab", nodes={**TAINTED, "control-plane": untainted})
        error = refuse(Pool(name="lab"), scenario(workers=2)(lambda _: None))
        assert "its pods need 2 workers, and can use 1; worker-1 has the taint" in error.what

    def test_a_drill_may_taint_its_own_workers(self, machine: Machine) -> None:
        drill = scenario(workers=2, nodes=TAINTED)(lambda _: None)
        assert Pool().cluster(drill).spec.workers == 2

    def test_no_cluster_is_created_that_would_have_too_few(self, machine: Machine) -> None:
        error = refuse(Pool(), main_drill("drain").within({"nodes": TAINTED}))
        assert error.what.endswith("worker-1 has the taint dedicated=db:NoSchedule")
        assert machine.ups == []

    @pytest.mark.parametrize("name", ["drain", "node_failure", "ha_failover"])
    def test_the_user_may_ask_for_no_workers(self, machine: Machine, name: str) -> None:
        settings = {"controlPlanes": 3, "workers": 0}
        assert main_drill(name).conflicts(settings) == []
        assert Pool().cluster(main_drill(name).within(settings)).spec.workers == 0

    def test_no_workers_are_a_conflict_if_the_pods_would_lack_nodes(self) -> None:
        assert main_drill("drain").conflicts({"workers": 0}) == [
            "needs more workers than 0: its pods need 2 nodes, and can use 1"
        ]
        by_role = scenario(control_planes=3, workers=2)(lambda _: None)
        assert by_role.conflicts({"workers": 0}) == ["needs workers 2 or more"]

    def test_workers_that_were_asked_for_stay_needed_with_further_settings(self) -> None:
        drill = main_drill("drain").within({"workers": 3}).within({})
        assert drill.misfits(load(None, {})) == ["workers: 2, at least 3 needed"]


class TestFirstLine:
    def test_it_says_that_the_cluster_is_the_users(
        self, machine: Machine, capsys: pytest.CaptureFixture[str]
    ) -> None:
        machine.has("lab")
        Pool().cluster(DRILLS.small)
        assert read_lines(capsys) == ["drill small runs on your cluster lab"]

    @pytest.mark.parametrize(("keep", "kind"), [(False, "temporary"), (True, "new")])
    def test_a_created_cluster_is_not_called_the_users(
        self, machine: Machine, capsys: pytest.CaptureFixture[str], keep: bool, kind: str
    ) -> None:
        clusters = Pool(keep=keep)
        name = clusters.cluster(DRILLS.small).spec.name
        assert read_lines(capsys)[0] == f"drill small runs on the {kind} cluster {name}"
        clusters.cluster(DRILLS.small)
        assert read_lines(capsys) == [f"drill small runs on the cluster {name}, too"]

    def test_a_cluster_that_was_not_examined_is_named_too(
        self, machine: Machine, capsys: pytest.CaptureFixture[str]
    ) -> None:
        machine.has("lab")
        machine.has("twin")
        Pool().cluster(DRILLS.small)
        assert read_lines(capsys) == [
            "drill small runs on your cluster lab",
            "not on your cluster twin: lab comes first; to choose, add --name",
        ]

    def test_each_cluster_that_is_passed_over_follows_with_its_reason(
        self, machine: Machine, capsys: pytest.CaptureFixture[str]
    ) -> None:
        machine.has("a-small")
        machine.has("b-sick", control_planes=3)
        machine.sick = {"b-sick"}
        name = Pool().cluster(DRILLS.large).spec.name
        assert read_lines(capsys)[:3] == [
            f"drill large runs on the temporary cluster {name}",
            "not on your cluster a-small: controlPlanes: 1, at least 3 needed",
            "not on your cluster b-sick: the cluster is not healthy: answers",
        ]


class TestAdvice:
    ADD_WORKER = "add a worker: kubedrill add-node"
    STATUS = "see all clusters: kubedrill status"

    def test_a_further_node_comes_before_a_new_cluster(self, machine: Machine) -> None:
        machine.has("lab", workers=1)
        fresh = "use a new cluster: kubedrill scenario drain --fresh"
        error = refuse(Pool(name="lab"), main_drill("drain"))
        assert error.todo == (self.ADD_WORKER, fresh, self.STATUS)

    def test_missing_control_planes_can_be_added(self, machine: Machine) -> None:
        machine.has("lab")
        assert refuse(Pool(name="lab"), main_drill("ha_failover")).todo[0] == (
            "add control planes until it has 3: kubedrill add-node --control-plane"
        )

    def test_no_new_cluster_replaces_a_twin(self, machine: Machine) -> None:
        machine.has("lab", workers=1, imported={"like": "production"})
        assert refuse(Pool(name="lab"), main_drill("drain")).todo == (self.ADD_WORKER, self.STATUS)

    @pytest.mark.parametrize("name", ["", "lab"])
    def test_no_new_cluster_replaces_one_with_the_users_services(
        self, machine: Machine, name: str
    ) -> None:
        machine.has("lab", workers=1)
        error = refuse(Pool(name=name, needs_services=True), main_drill("drain"))
        assert error.todo == (self.ADD_WORKER, self.STATUS)
        assert error.evidence == ("a new cluster would lack the Services of --service",)
        assert machine.ups == []

    def test_services_get_no_new_cluster_on_an_empty_machine(self, machine: Machine) -> None:
        error = refuse(Pool(needs_services=True), main_drill("drain"))
        assert "kubedrill up --apply" in error.todo[0]
        assert machine.ups == []


class TestSession:
    def test_one_that_was_brought_up_is_used_again(self, machine: Machine) -> None:
        clusters = Pool()
        large = clusters.cluster(DRILLS.large)
        assert clusters.cluster(DRILLS.large).spec == large.spec
        assert clusters.cluster(DRILLS.small).spec == large.spec
        assert len(machine.ups) == 1

    def test_it_is_preferred_to_those_of_the_user(self, machine: Machine) -> None:
        machine.has("a-small-one")
        clusters = Pool()
        large = clusters.cluster(DRILLS.large)
        assert clusters.cluster(DRILLS.small).spec == large.spec

    def test_one_that_a_drill_left_sick_is_not_used_again(self, machine: Machine) -> None:
        clusters = Pool()
        first = clusters.cluster(DRILLS.small).spec.name
        machine.sick = {first}
        second = clusters.cluster(DRILLS.small).spec.name
        assert [name for name, _ in machine.ups] == [first, second]
        assert first != second

    def test_fresh_takes_none_that_was_there_and_brings_up_one_for_all(
        self, machine: Machine
    ) -> None:
        machine.has("lab")
        clusters = Pool(fresh=True)
        first = clusters.cluster(DRILLS.small).spec.name
        assert first != "lab"
        assert clusters.cluster(DRILLS.small).spec.name == first
        assert clusters.cluster(DRILLS.large).spec.name not in (first, "lab")
        assert len(machine.ups) == 2

    def test_close_takes_down_what_was_brought_up_and_nothing_else(self, machine: Machine) -> None:
        machine.has("lab")
        clusters = Pool()
        clusters.cluster(DRILLS.small)
        made = [
            clusters.cluster(DRILLS.large).spec.name,
            clusters.cluster(DRILLS.special).spec.name,
        ]
        clusters.close()
        assert machine.downs == made
        assert machine.clusters() == ["lab"]

    def test_keep(self, machine: Machine) -> None:
        clusters = Pool(keep=True)
        name = clusters.cluster(DRILLS.small).spec.name
        clusters.close()
        assert machine.clusters() == [name]

    def test_close_of_a_pool_that_was_never_used(self, machine: Machine) -> None:
        Pool().close()
        assert (machine.labs, machine.downs) == (0, [])

    def test_what_a_failed_bring_up_left_is_taken_down_too(self, machine: Machine) -> None:
        machine.cannot = "no room"
        clusters = Pool()
        with pytest.raises(KubedrillError, match="no room"):
            clusters.cluster(DRILLS.small)
        clusters.close()
        assert machine.downs == [name for name, _ in machine.ups]


class TestADrillWithoutAnUndo:
    def test_its_cluster_is_removed_before_the_next_is_created(self, machine: Machine) -> None:
        clusters = Pool()
        for drill in (DRILLS.lasting, DRILLS.lasting, DRILLS.small, DRILLS.small):
            clusters.cluster(drill)
            assert len(machine.specs) == 1
        assert (len(machine.ups), len(machine.downs)) == (3, 2)

    def test_a_kept_cluster_stays_and_is_not_used_again(self, machine: Machine) -> None:
        clusters = Pool(keep=True)
        names = [clusters.cluster(drill).spec.name for drill in (DRILLS.lasting, DRILLS.small)]
        assert machine.clusters() == names

    def test_a_named_cluster_is_used_once_and_never_removed(self, machine: Machine) -> None:
        machine.has("mine")
        clusters = Pool(name="mine")
        clusters.cluster(DRILLS.lasting)
        with pytest.raises(MissingPrerequisite, match="has no undo"):
            clusters.cluster(DRILLS.lasting)
        assert machine.downs == []

    def test_a_checkpoint_renews_it(
        self, machine: Machine, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        restores = []
        monkeypatch.setattr(pool.checkpoints, "require_checkpoint", lambda *_: None)
        monkeypatch.setattr(pool.checkpoints, "restore", lambda *_: restores.append("restore"))
        machine.has("mine")
        clusters = Pool(name="mine", checkpoint="before")
        names = [clusters.cluster(DRILLS.lasting).spec.name for _ in range(2)]
        assert (names, len(restores)) == (["mine", "mine"], 2)

    def test_a_dry_run_plans_the_same_clusters(self, machine: Machine) -> None:
        clusters = Pool()
        verbs = []
        with dry_run.enabled():
            for drill in (DRILLS.small, DRILLS.lasting, DRILLS.lasting, DRILLS.lasting):
                with pytest.raises(dry_run.Stopped) as stop:
                    clusters.cluster(drill)
                verbs.append(stop.value.change.split()[0])
        assert (verbs, machine.downs) == (["create", "run", "create", "create"], [])


def test_a_signal_during_the_removal_leaves_no_cluster(machine: Machine) -> None:
    clusters = Pool()
    clusters.cluster(DRILLS.small)
    machine.interrupts_removal = True
    with pytest.raises(KeyboardInterrupt):
        clusters.close()
    assert machine.specs == {}


class TestDryRun:
    def test_later_drills_share_the_cluster_that_would_be_created(self, machine: Machine) -> None:
        clusters, changes = Pool(), []
        with dry_run.enabled():
            for drill in (DRILLS.small, DRILLS.small, DRILLS.large):
                with pytest.raises(dry_run.Stopped) as stop:
                    clusters.cluster(drill)
                changes.append(stop.value.change)
            clusters.close()
        assert changes == [
            "create 1+2",
            f"run small on the cluster drill-{os.getpid()}-1, too",
            "create 3+2",
        ]
        assert machine.downs == []

    def test_a_refused_cluster_is_not_removed(self, machine: Machine) -> None:
        machine.cannot = "no room"
        clusters = Pool()
        with dry_run.enabled(), pytest.raises(KubedrillError, match="no room"):
            clusters.cluster(DRILLS.small)
        clusters.close()
        assert machine.downs == []


def test_each_cluster_is_prepared_once_even_if_its_name_was_used_before(machine: Machine) -> None:
    prepared = []

    class Installer(Extension):
        def prepare_cluster(self, cluster: Cluster, console: object) -> list[Extension]:
            prepared.append(cluster.spec.name)
            return [self]

    clusters = Pool(fresh=True)
    installer = Installer()
    for drill in (DRILLS.small, DRILLS.lasting, DRILLS.small):
        assert clusters.prepare(clusters.cluster(drill), [installer]) == [installer]
    assert prepared == [name for name, _ in machine.ups] == [prepared[0]] * 2
