"""Why pods are missing: what Kubernetes wrote, as it writes it, and what helps."""

import time
from dataclasses import replace
from typing import Any, cast

import pytest
from fake_node import Call, FakeNode
from fake_provider import FakeProvider
from lab_world import Clock

from kubedrill.cluster.kube.client import (
    ApiUnavailable,
    EventSnapshot,
    Kube,
    NodeSnapshot,
    PodSnapshot,
)
from kubedrill.cluster.kube.diagnosis import refusals
from kubedrill.cluster.kube.diagnosis.missing_pods import MissingPods
from kubedrill.system.errors import Hopeless, KubedrillError
from kubedrill.system.shell import Result

NODES = ("lab-control-plane-1", "lab-worker-1")
SHOP = "ReplicaSet shop-7d4b9"
QUOTA = (
    'pods "shop-7d4b9-x" is forbidden: exceeded quota: few, requested: pods=1, used: '
    "pods=2, limited: pods=2"
)


class Api:
    """An API that tells what a test says."""

    def __init__(self) -> None:
        self.recorded_events: list[EventSnapshot] = []
        self.there: list[PodSnapshot] = []
        self.node_snapshots = [
            NodeSnapshot(name, True, "", False, False, (), "", "v1.37.2") for name in NODES
        ]
        self.objects: dict[str, list[dict[str, Any]]] = {}
        self.answers = True

    def refuse(self, message: str, *, subject: str = SHOP, at: float = 100) -> None:
        """A controller could not create a pod."""
        self.recorded_events.append(
            EventSnapshot(at, subject, "FailedCreate", f"Error creating: {message}")
        )

    def events(self, namespace: str) -> tuple[EventSnapshot, ...]:
        if not self.answers:
            raise ApiUnavailable("no response")
        return tuple(self.recorded_events)

    def pods(self, namespace: str | None = None, selector: str = "") -> tuple[PodSnapshot, ...]:
        """The pods that have the labels of a selector."""
        wanted = dict(pair.split("=") for pair in selector.split(",") if pair)
        return tuple(pod for pod in self.there if wanted.items() <= pod.labels.items())

    def nodes(self) -> tuple[NodeSnapshot, ...]:
        return tuple(self.node_snapshots)

    def items(self, path: str, **query: str) -> list[dict[str, Any]]:
        """The objects that a test has put there."""
        return self.objects.get(path.rpartition("/")[2], [])

    def why(self, *workloads: str, since: float = 90) -> KubedrillError | None:
        """Why pods of the shop are missing."""
        return MissingPods(cast(Kube, self), "lab", NODES, ["shop"], since).why(workloads)


@pytest.fixture
def api() -> Api:
    return Api()


def pod(
    name: str, why: str = "", node: str = "", *, deleting: bool = False, **labels: str
) -> PodSnapshot:
    return PodSnapshot("shop", name, node, "", "Pending", False, 0, deleting, labels, why=why)


@pytest.mark.parametrize(
    ("message", "todo"),
    [
        (QUOTA, "kubectl --namespace shop describe resourcequota few"),
        (
            'pods "a" is forbidden: failed quota: strict: must specify limits.cpu for: a; '
            "limits.memory for: a",
            "kubectl --namespace shop describe resourcequota strict",
        ),
        (
            'pods "a" is forbidden: '
            "ValidatingAdmissionPolicy 'signed' with binding 'signed-here' denied request: no",
            "kubectl describe validatingadmissionpolicybinding signed-here",
        ),
        (
            'pods "a" is forbidden: violates PodSecurity "restricted:latest": '
            "allowPrivilegeEscalation != false",
            "kubectl label --overwrite namespace shop "
            "pod-security.kubernetes.io/enforce=privileged",
        ),
        (
            'pods "a" is forbidden: maximum cpu usage per Container is 20m, but limit is 50m',
            "kubectl --namespace shop describe limitrange",
        ),
        (
            'admission webhook "sign.example.com" denied the request: unsigned image',
            "kubectl describe mutatingwebhookconfiguration signing",
        ),
        (
            'Internal error occurred: failed calling webhook "sign.example.com": '
            "failed to call webhook: Post "
            '"https://signer.tools.svc:443/pods?timeout=10s": service "signer" not found',
            "kubectl describe mutatingwebhookconfiguration signing",
        ),
        (
            'Internal error occurred: failed calling webhook "gone.example.com": '
            "failed to call webhook: Post "
            '"https://192.0.2.7/pods?timeout=10s": dial tcp 192.0.2.7:443: connect: '
            "connection refused",
            "kubectl get validatingwebhookconfigurations,mutatingwebhookconfigurations",
        ),
    ],
)
def test_a_refusal_that_stays_is_quoted_with_the_command_that_shows_its_cause(
    api: Api, message: str, todo: str
) -> None:
    api.objects["mutatingwebhookconfigurations"] = [
        {"metadata": {"name": "signing"}, "webhooks": [{"name": "sign.example.com"}]}
    ]
    api.refuse(message)
    found = api.why("shop")
    assert isinstance(found, Hopeless)
    assert (
        found.what
        == f"the API refuses pods of {SHOP}: {message.removeprefix('Internal error occurred: ')}"
    )
    assert len(found.todo) == 1
    assert found.todo[0].endswith(f": {todo}")


@pytest.mark.parametrize("starting", [True, False])
def test_a_webhook_whose_server_has_pods_may_answer_soon(api: Api, starting: bool) -> None:
    api.refuse(
        'failed calling webhook "a.b.c": failed to call webhook: '
        'Post "https://signer.tools.svc:443/": refused'
    )
    api.objects["services"] = [{"spec": {"selector": {"app": "signer"}}}]
    if starting:
        api.there = [pod("signer-1", app="signer")]
    assert isinstance(api.why("shop"), Hopeless) is not starting


def test_an_unknown_refusal_is_quoted_but_may_end(api: Api) -> None:
    api.refuse(
        'pods "a" is forbidden: error looking up service account a/default: '
        'serviceaccount "default" not found'
    )
    found = api.why()
    assert found is not None
    assert not isinstance(found, Hopeless)
    assert 'serviceaccount "default" not found' in found.what


def test_what_is_over_does_not_count(api: Api) -> None:
    api.refuse(QUOTA, at=89)
    assert api.why() is None, "it was before the wait"
    assert api.why("other", since=0) is None, "it is another workload's"
    api.refuse(QUOTA, at=95)
    assert api.why() is not None
    api.recorded_events.append(
        EventSnapshot(96, SHOP, "SuccessfulCreate", "Created pod: shop-7d4b9-y")
    )
    assert api.why() is None, "a later attempt succeeded"


def test_no_room_on_nodes_that_are_all_there(api: Api) -> None:
    api.there = [
        pod(
            "shop-1",
            "0/2 nodes are available: 1 Insufficient cpu, 1 node(s) were unschedulable. "
            "preemption: none",
        )
    ]
    api.node_snapshots[1] = NodeSnapshot(
        "lab-worker-1",
        True,
        "",
        False,
        True,
        ("node.kubernetes.io/unschedulable:NoSchedule", "team=a:NoExecute"),
        "",
        "",
    )
    found = api.why("shop")
    assert isinstance(found, Hopeless)
    assert found.what == (
        "no node takes the pod shop-1: 0/2 nodes are available: "
        "1 Insufficient cpu, 1 node(s) were unschedulable."
    )
    assert [todo.rpartition(": ")[2] for todo in found.todo] == [
        "kubectl uncordon lab-worker-1",
        "kubectl taint node lab-worker-1 team=a:NoExecute-",
        "kubedrill add-node",
    ]


def test_room_that_may_come(api: Api) -> None:
    api.there = [
        pod("shop-1", "0/1 nodes are available: 1 Insufficient memory."),
        pod("old", deleting=True),
    ]
    assert type(api.why()) is KubedrillError, "a pod that ends makes room"
    api.there.pop()
    assert type(api.why()) is Hopeless
    del api.node_snapshots[1]
    assert type(api.why()) is KubedrillError, "a node is still missing"


def test_a_scheduler_that_starts_may_find_room(api: Api) -> None:
    api.there = [pod("shop-1", "0/2 nodes are available: 2 node(s) had untolerated taint(s).")]
    for began, kind in ((time.time() - 50, KubedrillError), (time.time() - 70, Hopeless)):
        search = MissingPods(cast(Kube, api), "lab", NODES, ["shop"], began, starting=60)
        assert type(search.why()) is kind


def test_a_container_that_does_not_start(api: Api) -> None:
    api.there = [
        pod(
            "shop-1",
            'Container image "x:1" is not present with pull policy of Never',
            "lab-worker-1",
        )
    ]
    found = api.why("shop")
    assert type(found) is KubedrillError
    assert found.what.startswith(
        'the pod shop-1 does not start: Container image "x:1" is not present'
    )


def test_a_missing_image_is_named_as_the_cause(api: Api) -> None:
    waiting = pod("shop-1", "ErrImagePull: no such host", "lab-worker-1")
    api.there = [replace(waiting, lacks="image")]
    assert "lab.load_image" in api.why("shop").todo[0]


def test_an_api_that_does_not_answer_gives_no_reason(api: Api) -> None:
    api.refuse(QUOTA)
    api.answers = False
    assert api.why() is None


def test_a_rollout_whose_pods_are_refused_ends_early(api: Api) -> None:
    clock = Clock()

    def answer(_node: FakeNode, call: Call) -> Result:
        assert call.line.startswith(
            "kubectl --namespace kube-system rollout status daemonset kube-proxy "
        )
        clock.sleep(5)
        return Result(1, "", "error: timed out waiting for the condition")

    (node,) = FakeProvider(script=answer).lab(planes=1).nodes
    api.refuse(QUOTA, subject="DaemonSet kube-proxy")
    search = MissingPods(cast(Kube, api), "lab", NODES, ["kube-system"], since=0, clock=clock)
    with pytest.raises(
        Hopeless, match=r"the API refuses pods of DaemonSet kube-proxy: .* exceeded quota: few"
    ):
        search.until_rolled_out(node, "daemonset", "kube-proxy", within=180)
    assert clock.time < 25


@pytest.mark.parametrize(
    "message",
    [
        QUOTA,
        "failed quota: strict: must specify limits.cpu",
        "ValidatingAdmissionPolicy 'limits' with binding 'all' denied request: no",
        'admission webhook "validate.kyverno.svc" denied the request: no',
        "maximum cpu usage per Container is 20m, but limit is 500m",
    ],
)
@pytest.mark.parametrize(
    ("is_shared", "exempted"),
    [(False, "namespaces drill and kubedrill"), (True, "namespace kubedrill")],
)
def test_advice_on_our_pods_names_the_namespaces_to_exempt(
    message: str, is_shared: bool, exempted: str
) -> None:
    (hint,) = refusals.suggest_fixes(None, message, "kubedrill", is_shared=is_shared)
    assert f"exempt the {exempted} from" in hint
    assert "delete" not in hint
