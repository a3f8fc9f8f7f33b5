"""A lab on a cluster that others use: what it creates, and what it removes."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, cast

import fake_shell
import pytest
import yaml
from lab_world import Clock, FakeKube, FakeMonitor, fake_environment, snapshot_nodes
from remote_world import FakeLogin, foreign

from kubedrill.cluster.kube.client import ApiUnavailable, EventSnapshot, NodeSnapshot, PodSnapshot
from kubedrill.drill.faults.errors import FaultRefused
from kubedrill.drill.faults.model import Command
from kubedrill.drill.faults.node.scheduling import Drain
from kubedrill.drill.faults.undo.journal import Journal
from kubedrill.drill.judge.verdict import Inconclusive
from kubedrill.drill.run import lab, workload
from kubedrill.drill.run.output.narrator import Narrator
from kubedrill.drill.run.sampling.monitor import Monitor
from kubedrill.production.shared import rights
from kubedrill.production.shared.cluster import ForeignNode
from kubedrill.production.shared.drills.remote_lab import RemoteCaretaker, RemoteLab
from kubedrill.system.errors import Hopeless, KubedrillError
from kubedrill.system.shell import Result
from kubedrill.system.terminal.console import Console

GET = "get namespace kubedrill --ignore-not-found"
NAME, JSON = f"{GET} --output=name", f"{GET} --output=json"
FORBIDDEN = Result(1, "", "Error from server (Forbidden): namespaces is forbidden")
Make = Callable[..., tuple[RemoteLab, FakeLogin]]


@pytest.fixture
def make(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Make:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))

    def made(
        answers: dict[str, Result],
        api: Callable[..., FakeKube] = FakeKube,
        clock: Clock | None = None,
        tell: Callable[[str], None] = lambda _: None,
    ) -> tuple[RemoteLab, FakeLogin]:
        login = FakeLogin(lambda line: answers.get(line))
        monitor = cast(Monitor, FakeMonitor())
        cluster = foreign(login, environment=fake_environment(api, clock))
        now = cluster.clock.monotonic
        return RemoteLab(cluster, monitor, Journal.of("shop"), Narrator(now, tell), now), login

    return made


def api_of(there: RemoteLab) -> FakeKube:
    return cast(FakeKube, there.api)


def test_objects_get_a_namespace_that_is_created_if_it_is_missing(make: Make) -> None:
    there, login = make({})
    there.apply(workload.deployment("hello", 2))
    assert login.lines() == [NAME, "create -f -", "apply -f -"]
    (namespace,) = yaml.safe_load_all(login.given("create -f -"))
    assert namespace["metadata"] == {
        "name": "kubedrill",
        "labels": {"app.kubernetes.io/managed-by": "kubedrill"},
    }
    (made,) = yaml.safe_load_all(login.given("apply -f -"))
    assert (made["kind"], made["metadata"]["namespace"]) == ("Deployment", "kubedrill")


@pytest.mark.parametrize("result", [Result(0, "namespace/kubedrill\n", ""), FORBIDDEN])
def test_a_namespace_of_the_administrator_is_used(make: Make, result: Result) -> None:
    there, login = make({NAME: result})
    there.apply(workload.service("hello"))
    assert login.lines() == [NAME, "apply -f -"]


def test_who_may_not_create_it_learns_what_an_administrator_has_to_do(make: Make) -> None:
    there, _ = make({"create -f -": FORBIDDEN})
    with pytest.raises(KubedrillError) as caught:
        there.apply(workload.service("hello"))
    assert "kubectl create namespace kubedrill" in str(caught.value)


@pytest.mark.parametrize(
    ("result", "deleted"),
    [
        (Result(0, "", ""), []),
        (
            Result(
                0, '{"metadata": {"labels": {"app.kubernetes.io/managed-by": "kubedrill"}}}', ""
            ),
            ["s", "o", "w", "n"],
        ),
        (Result(0, '{"metadata": {"labels": {"team": "web"}}}', ""), ["s", "o", "w"]),
        (Result(0, '{"metadata": {}}', ""), ["s", "o", "w"]),
        (FORBIDDEN, ["s", "o", "w"]),
    ],
    ids=["there is none", "kubedrill's own", "another's", "without labels", "unknown"],
)
def test_only_what_kubedrill_created_is_removed(
    make: Make, result: Result, deleted: list[str]
) -> None:
    there, login = make({JSON: result})
    RemoteCaretaker(foreign(login), Console()).clear(there)
    lines = {
        "s": "delete secret probe-requests --namespace kubedrill --ignore-not-found --wait=false",
        "o": "delete deployments,poddisruptionbudgets,services,pods,configmaps "
        "--namespace kubedrill --selector=app.kubernetes.io/managed-by=kubedrill "
        "--cascade=foreground --timeout=60s",
        "w": "delete configmaps --namespace kubedrill --selector=kubedrill/run --timeout=60s",
        "n": "delete namespace kubedrill --ignore-not-found --timeout=8s",
    }
    assert login.lines() == [JSON, *(lines[one] for one in deleted)]


def test_each_kind_that_a_drill_may_create_is_removed(make: Make) -> None:
    lab, login = make({JSON: FORBIDDEN})
    RemoteCaretaker(foreign(login), Console()).clear(lab)
    deletion = next(line for line in login.lines() if "managed-by=kubedrill" in line)
    removed_kinds = deletion.split()[1].split(",")
    for rule in rights.API_DRILL_RULES["drain"]:
        if rule.namespace == "kubedrill" and "delete" in rule.verbs:
            assert set(rule.resources) <= {*removed_kinds, "secrets"}


def test_what_cannot_be_removed_is_reported(make: Make, capsys: pytest.CaptureFixture[str]) -> None:
    there, login = make({JSON: FORBIDDEN})
    login.__dict__["answer"] = lambda line: FORBIDDEN
    RemoteCaretaker(foreign(login), Console()).clear(there)
    assert "kubectl --context shop delete namespace kubedrill" in " ".join(
        capsys.readouterr().out.split()
    )


def test_the_report_names_the_context_not_settings_that_nobody_knows(make: Make) -> None:
    settings: Any = RemoteCaretaker(foreign(FakeLogin()), Console()).settings()
    assert settings == {
        "context": "shop",
        "server": "https://shop.example",
        "controlPlanes": 0,
        "workers": 2,
    }


def test_an_image_that_no_node_can_pull_is_reported_once_with_what_helps(make: Make) -> None:
    there, _ = make({})
    pod = PodSnapshot(
        there.namespace,
        "hello-1",
        "",
        "",
        "Pending",
        False,
        0,
        False,
        {},
        why="ErrImagePull: no such",
    )
    api_of(there).state.pods = [pod]
    assert [there.pods("hello") for _ in range(3)] == [(pod,)] * 3
    (step,) = there._narrator.steps
    assert "nodes cannot pull registry.example/hello:1" in step.text
    assert "kubedrill build --probe-image" in step.text


def test_nobody_is_advised_to_remove_what_others_need(make: Make) -> None:
    """Whatever keeps pods away: taints, cordons, quotas, webhooks."""
    there, _ = make({})
    pod = PodSnapshot(
        there.namespace,
        "hello-1",
        "",
        "",
        "Pending",
        False,
        0,
        False,
        {},
        why="0/1: untolerated taint(s)",
    )
    tainted = NodeSnapshot("gpu", True, "", False, True, ("team=gpu:NoSchedule",), "", "")
    api_of(there).listed_nodes = [tainted]
    api_of(there).state.pods = [pod]
    there.pods("hello")
    found = there._waiter._explain_missing_pods(0, is_before_faults=True)
    assert type(found) is KubedrillError, "an autoscaler may still announce another node"
    assert (
        found.what
        == "no node takes the pod hello-1: 0/1: untolerated taint(s) (taints: team=gpu:NoSchedule)"
    )
    assert found.todo == ("others may need it this way: ask the administrator of the cluster",)
    denied = 'Error creating: admission webhook "sign.example.com" denied the request: unsigned'
    api_of(there).state.events = [EventSnapshot(1, "ReplicaSet hello-7", "FailedCreate", denied)]
    found = there._waiter._explain_missing_pods(0, is_before_faults=True)
    assert isinstance(found, Hopeless)
    assert "unsigned" in found.what
    assert "delete" not in str(found)


def test_hints_that_change_nothing_are_kept(make: Make) -> None:
    there, _ = make({})
    pod = PodSnapshot(
        there.namespace, "hello-1", "a", "", "Pending", False, 0, False, {}, why="Error"
    )
    api_of(there).state.pods = [pod]
    there.pods("hello")
    assert (
        there._waiter._explain_missing_pods(0, is_before_faults=True)
        .todo[0]
        .endswith("describe pod hello-1")
    )

    message = "maximum cpu usage per Container is 10m"
    refusal = EventSnapshot(1, "ReplicaSet hello-7", "FailedCreate", message)
    api_of(there).state.events = [refusal]
    assert (
        there._waiter._explain_missing_pods(0, is_before_faults=True)
        .todo[0]
        .endswith("describe limitrange")
    )


class Nodes(FakeKube):
    """An API with three nodes."""

    def __init__(
        self,
        text: str,
        *,
        timeout: float,
        is_shared: bool = False,
        unready: str = "",
        cordoned: str = "",
    ) -> None:
        super().__init__(text, timeout=timeout)
        self.unready = unready
        self.cordoned = cordoned

    def nodes(self) -> tuple[NodeSnapshot, ...]:
        """A control plane and two workers."""
        taints = {"plane": ("node-role.kubernetes.io/control-plane:NoSchedule",)}
        return tuple(
            NodeSnapshot(
                name,
                name != self.unready,
                "",
                name in taints,
                name == self.cordoned,
                taint,
                "",
                "v1.33.4",
            )
            for name in ("plane", "ip-10-0-0-1", "ip-10-0-0-2")
            for taint in (taints.get(name, ()),)
        )


def test_no_image_is_loaded_into_the_nodes_of_others(make: Make) -> None:
    there, _ = make({})
    with pytest.raises(KubedrillError, match="shop:dev cannot be loaded"):
        there.load_image("shop:dev")


def test_a_control_plane_that_takes_pods_is_no_target(make: Make) -> None:
    cluster = foreign(FakeLogin())
    cluster = replace(cluster, nodes=(ForeignNode("plane", "control-plane", ""), *cluster.nodes))
    monitor = cast(Monitor, FakeMonitor())
    there = RemoteLab(cluster, monitor, Journal.of("shop"), Narrator(float, print), float)
    cast(FakeKube, there.api).listed_nodes = snapshot_nodes(cluster)
    nodes = cast(FakeKube, there.api).listed_nodes
    nodes[0] = replace(nodes[0], taints=())
    nodes[1] = replace(nodes[1], machine="linux/s390x")
    assert lab.names(there.pod_nodes()) == ["ip-10-0-0-2", "plane"]
    assert lab.names(there.target_nodes()) == ["ip-10-0-0-2"]


def test_a_drain_evicts_the_drills_own_pods_and_can_be_undone_by_another_process(
    make: Make, monkeypatch: pytest.MonkeyPatch
) -> None:
    there, login = make({}, Nodes)
    fake_shell.answer(monkeypatch, {"sh -c": Result(0, "", "")})  # shell scripts that call kubectl
    with there.fault(Drain("ip-10-0-0-1")):
        (entry,) = Journal.of("shop").read()[0]
        (undo,) = entry.undo
        assert isinstance(undo, Command)
        assert "uncordon ip-10-0-0-1 && " in undo.argv[-1]
    selector = "app=hello,app.kubernetes.io/managed-by=kubedrill"
    drain = f"drain ip-10-0-0-1 --ignore-daemonsets --pod-selector={selector}"
    assert login.lines() == [f"{drain} --dry-run=client", f"{drain} --timeout=120s"]
    assert Journal.of("shop").is_empty()


@pytest.mark.parametrize(
    ("unready", "cordoned", "why"),
    [("plane", "", "plane not Ready"), ("", "ip-10-0-0-2", "no other node takes pods")],
)
def test_a_cluster_that_needs_all_its_nodes_is_left_alone(
    make: Make, unready: str, cordoned: str, why: str
) -> None:
    there, login = make({}, partial(Nodes, unready=unready, cordoned=cordoned))
    with pytest.raises(FaultRefused, match=why), there.fault(Drain("ip-10-0-0-1")):
        raise AssertionError
    assert login.lines() == []


def test_a_lane_that_needs_nodes_is_left_out_and_the_report_says_so(make: Make) -> None:
    there, _ = make({})
    there.monitor.__dict__["list_probes"] = lambda: [there.monitor.find_probe("api-read")]
    there.require_no_failure("service")
    there.require_downtime("service", 5)
    there.require_no_failure("api-read")
    assert [one.text for one in there.requirements] == ["The api-read: no failed request"]
    assert there.record.facts == {
        "not measured on this cluster: service": "it needs the addresses of nodes"
    }


@pytest.mark.parametrize(
    ("node", "why", "event", "ends"),
    [
        ("", "0/2 nodes are available: 2 node(s) had untolerated taint(s).", "", True),
        ("", "0/2 nodes are available: 2 Insufficient cpu.", "", True),
        ("", "0/2 nodes are available: 2 Insufficient cpu.", "TriggeredScaleUp", False),
        ("ip-10-0-0-1", "ImagePullBackOff: not found", "", True),
        ("ip-10-0-0-1", "", "FailedCreatePodSandBox", False),
    ],
)
def test_what_the_scheduler_or_a_kubelet_knows_is_reported_at_once(
    make: Make, node: str, why: str, event: str, ends: bool
) -> None:
    """Also to a user with one Role, who may not list nodes."""

    class WithoutNodes(FakeKube):
        def nodes(self) -> tuple[NodeSnapshot, ...]:
            raise ApiUnavailable("/api/v1/nodes returned 403")

    clock, times = Clock(), dict[str, float]()
    there, _ = make({}, WithoutNodes, clock, lambda line: times.setdefault(line, clock.time))
    lacks = "image" if why.startswith("ImagePullBackOff") else ""
    pod = PodSnapshot(
        there.namespace, "hello-1", node, "", "Pending", False, 0, False, {}, why=why, lacks=lacks
    )
    api_of(there).state.pods = [pod]
    api_of(there).state.events = [EventSnapshot(1, "Pod hello-1", event, "said")]
    with pytest.raises(Inconclusive):
        workload.await_hello(there, 2, within=300)
    assert (
        min(
            at for line, at in times.items() if "the pod hello-1" in line and (why or event) in line
        )
        < 6
    )
    assert (clock.time < 25) == ends
