"""The rows of controllers follow from an audit log."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

import pytest

from kubedrill.kube.client import PodSnapshot
from kubedrill.results import controllers
from kubedrill.results.controllers import ControllerRow, DeafPod, ReactionTime, RestartCount
from kubedrill.scenario.controllers import audit_log, leaders, watches
from kubedrill.scenario.controllers.audit_log import ApiRequest
from kubedrill.scenario.controllers.watches import Interruption, WatchComparison

FIRST, SECOND = "shop/mirror-1", "shop/mirror-2"
WORKLOADS = {FIRST: "shop/mirror", SECOND: "shop/mirror"}
FAULT = Interruption(since=100, zero=160)


def watch(client: str, start: float, end: float | None = None, **fields: Any) -> ApiRequest:
    return replace(ApiRequest(client, "kopf/1.43.0", "watch", "configmaps", "", "", 500, start, end), **fields)


def judge(
    before: list[ApiRequest], after: list[ApiRequest], fault: Interruption = FAULT, pods: dict[str, str] = WORKLOADS
) -> list[ControllerRow]:
    comparison = WatchComparison(before, WORKLOADS, {"configmaps": "ConfigMaps"})
    return comparison.list_rows([*before, *after], pods, fault, now=300, limit=90)


def test_a_row_has_the_time_of_its_last_watch() -> None:
    before = [watch(FIRST, 1), watch(FIRST, 1, resource="pods")]
    (row,) = judge(before, [watch(FIRST, 165), watch(FIRST, 205, resource="pods")])
    assert row.list_cells() == ("shop/mirror", "ConfigMaps and 1 more", "45 s", "")


@pytest.mark.parametrize(
    "after",
    [
        pytest.param([], id="nothing"),
        pytest.param([watch(FIRST, 99)], id="opened before the fault"),
        pytest.param([watch(FIRST, 170, 170.1)], id="ended at once with an error"),
        pytest.param([watch(FIRST, 299)], id="not shown to last"),
        pytest.param([watch(FIRST, 170, verb="list")], id="a list"),
        pytest.param([watch(FIRST, 170, resource="pods")], id="another resource"),
        pytest.param([watch(FIRST, 170, namespace="other")], id="another namespace"),
    ],
)
def test_these_are_no_watch_again(after: list[ApiRequest]) -> None:
    (row,) = judge([watch(FIRST, 1)], after)
    assert row.list_cells()[2] == "never: FAIL"
    assert row.describe().startswith("shop/mirror-1 no longer watches ConfigMaps (waited: 90 s); fix: upgrade kopf")


def test_a_late_watch_fails() -> None:
    (row,) = judge([watch(FIRST, 1)], [watch(FIRST, 251)])
    assert row.list_cells()[2] == "91 s: FAIL"


def test_a_replica_that_always_watched_does_not_speak_for_a_deaf_one() -> None:
    (row,) = judge([watch(FIRST, 1), watch(SECOND, 1)], [watch(SECOND, 170)])
    assert [pod.name for pod in row.deaf] == [FIRST]


def test_a_new_leader_speaks_for_the_old_one() -> None:
    assert judge([watch(FIRST, 1)], [watch(SECOND, 170)])[0].after == 10


def test_a_pod_that_is_gone_need_not_watch() -> None:
    before = [watch(FIRST, 1), watch(SECOND, 1)]
    assert judge(before, [watch(SECOND, 170)], pods={SECOND: "shop/mirror"})[0].is_ok
    assert judge(before, [], pods={}) == []


def test_a_standby_that_watches_already_has_taken_over_from_a_frozen_leader() -> None:
    frozen = replace(FAULT, frozen=(FIRST,))
    assert judge([watch(FIRST, 1), watch(SECOND, 1)], [], frozen)[0].after == 0
    assert not judge([watch(FIRST, 1)], [], frozen)[0].is_ok


@pytest.mark.parametrize(
    ("after", "is_ok"),
    [
        pytest.param([watch(FIRST, 170)], False, id="it goes on from the lost history"),
        pytest.param([watch(FIRST, 170), watch(FIRST, 180, 180, verb="list")], False, id="it lists only later"),
        pytest.param([watch(FIRST, 169, 169, verb="list"), watch(FIRST, 170)], True, id="it lists first"),
        pytest.param([watch(FIRST, 170, revision=0)], True, id="its watch begins with all objects"),
        pytest.param([watch(FIRST, 170, revision=400)], True, id="it knows nothing after the snapshot"),
    ],
)
def test_after_a_restore_a_cache_must_be_new(after: list[ApiRequest], is_ok: bool) -> None:
    (row,) = judge([watch(FIRST, 1)], after, replace(FAULT, restored=400))
    assert row.is_ok == is_ok
    assert is_ok or "kept its cache of ConfigMaps from before the restore; fix: restore etcd with" in row.describe()


def entry(user: str, stage: str = "ResponseStarted", *, pod: str = "", code: int = 200, agent: str = "x") -> str:
    return json.dumps(
        {
            "auditID": user,
            "stage": stage,
            "requestURI": "/apis/apps/v1/deployments?resourceVersion=7&watch=true",
            "verb": "watch",
            "user": {"username": user, "extra": {"authentication.kubernetes.io/pod-name": [pod]} if pod else {}},
            "userAgent": agent,
            "objectRef": {"resource": "deployments", "apiGroup": "apps"},
            "responseStatus": {"code": code},
            "requestReceivedTimestamp": "1970-01-01T00:01:50.000000Z",
            "stageTimestamp": "1970-01-01T00:02:00.000000Z",
        }
    )


def test_the_log_names_pods_kubelets_and_static_pods() -> None:
    lines = [
        entry("system:serviceaccount:shop:mirror", pod="mirror-1"),
        entry("system:node:w1"),
        entry("system:node:w1", "ResponseComplete"),
        entry("system:kube-scheduler", agent="kube-scheduler/v1.34.3"),
        entry("system:serviceaccount:shop:refused", pod="refused", code=403),
        entry("system:serviceaccount:kubedrill:probe", pod="probe"),
        entry("alice"),
        '{"cut off',
    ]
    requests = list(audit_log.parse(lines, "cp1", zero=100).values())
    assert [(request.client, request.end) for request in requests] == [
        (FIRST, None),
        ("kubelet of w1", 20),
        ("kube-system/kube-scheduler-cp1", None),
    ]
    assert requests[0] == ApiRequest(FIRST, "x", "watch", "deployments.apps", "", "", 7, 10)


def test_pods_are_named_by_their_workloads() -> None:
    def pod(name: str, owner: str, phase: str = "Running") -> PodSnapshot:
        return PodSnapshot("a", name, "n", "", phase, True, 0, False, {"pod-template-hash": "5f"}, owner=owner)

    pods = [pod("web-5f-x", "ReplicaSet/web-5f"), pod("etcd-n", "Node/n"), pod("db-0", "StatefulSet/db")]
    pods += [pod("alone", ""), pod("done", "Job/once", "Succeeded")]
    assert list(watches.name_workloads(pods).values()) == ["a/web", "a/etcd", "a/db", "a/alone"]


def test_kinds_are_spelled_as_in_manifests() -> None:
    listed = "networkpolicies netpol networking.k8s.io/v1 true NetworkPolicy\nendpoints ep v1 true Endpoints\n"
    kinds = {"networkpolicies.networking.k8s.io": "NetworkPolicies", "endpoints": "Endpoints"}
    assert watches.read_kinds(listed) == kinds


def test_the_leader_is_the_last_pod_that_wrote_the_lease() -> None:
    about = {"namespace": "shop", "name": "mirror"}
    lease = {"metadata": about, "spec": {"holderIdentity": "4f1c", "leaseDurationSeconds": 15}}
    writes = [watch(pod, 1, 1, verb="update", resource="leases.coordination.k8s.io", **about) for pod in WORKLOADS]
    assert leaders.match_leaders([lease], writes, WORKLOADS) == [
        leaders.Leader("shop/mirror", SECOND, "4f1c", 15, (FIRST,))
    ]
    assert leaders.match_leaders([lease], [], WORKLOADS) == []


@pytest.mark.parametrize(
    ("agent", "word"),
    [
        ("kopf/1.43.0", "upgrade kopf"),
        ("kopf/1.9.1", "upgrade kopf"),
        ("kopf/1.45.2", "inactivity_timeout"),
        ("OpenAPI-Generator/31.0.0/python", "_request_timeout"),
        ("manager/v0.0.0 (linux/amd64) kubernetes/$Format", "client-go"),
        ("curl/8.0", "a timeout in the client"),
    ],
)
def test_the_remedy_is_that_of_the_library(agent: str, word: str) -> None:
    assert word in controllers.find_remedy(agent)


def test_an_open_watch_alone_does_not_prove_that_a_controller_acts() -> None:
    rows = [ControllerRow("a/b", ("Pods",), 9, 150)]
    assert "no reaction of a/b was tested" in controllers.describe_unproven(rows, [])
    assert "every request a timeout" in controllers.describe_unproven(rows, [ReactionTime("c", 1, None, 150)])
    assert controllers.describe_unproven(rows, [ReactionTime("c", 1, 9, 150)]) == ""


def test_a_report_stores_the_values() -> None:
    observations = [
        ControllerRow("a/b", ("Pods",), None, 90, 2, (DeafPod("a/b-1", ("Pods",), "x"),)),
        RestartCount("a/b", 2, 0),
        ReactionTime("c", 1.0, 95.0, 90),
    ]
    requirements = [controllers.as_requirement(observation) for observation in observations]
    assert not any(requirement.ok for requirement in requirements)
    stored = [replace(requirement, rule=json.loads(json.dumps(requirement.rule))) for requirement in requirements]
    assert stored == requirements
    assert controllers.read(stored) == observations
