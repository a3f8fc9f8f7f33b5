"""A drill stops before it evicts a pod that has the user's data."""

import math
from types import SimpleNamespace

import pytest
from stored_data import Item, in_empty_dir, pod
from surveyed import WORKER
from surveyed import cluster as cluster

from kubedrill.cli.drill_runs.request import DrillRequest
from kubedrill.drill.faults import user_data
from kubedrill.drill.faults.errors import FaultRefused
from kubedrill.drill.judge.verdict import Inconclusive
from kubedrill.drill.run.safeguards import bystanders
from kubedrill.drill.run.user_services.watching import Watching

UNREACHABLE = "node.kubernetes.io/unreachable"


def tolerating(name: str, *tolerations: Item, owner: str = "ReplicaSet") -> Item:
    item = pod(name, WORKER, {"emptyDir": {}}, owner=owner)
    item["spec"]["tolerations"] = list(tolerations)
    return item


@pytest.fixture
def lab(cluster: SimpleNamespace) -> SimpleNamespace:
    """On an unreachable node, shop/db stays for 30 s, and the bare pod shop/debug for 300 s."""
    cluster.objects += [
        tolerating("shop/db", {"key": UNREACHABLE, "tolerationSeconds": 30}),
        tolerating("shop/debug", {"key": UNREACHABLE, "tolerationSeconds": 300}, owner=""),
        tolerating("drill/own", owner=""),
    ]
    cluster.worker.paths += [in_empty_dir("db"), in_empty_dir("own")]

    def items(path: str, **query: str) -> list[Item]:
        assert (path, query) == ("/api/v1/pods", {"fieldSelector": f"spec.nodeName={WORKER}"})
        return cluster.objects

    def assume_true(what: str, holds: bool, seen: str) -> None:
        if not holds:
            raise Inconclusive(f"{what}: {seen}")

    api = SimpleNamespace(items=items)
    lab = SimpleNamespace(
        cluster=cluster, shared=False, api=api, read=lambda read: read(), assume_true=assume_true
    )
    lab.services = SimpleNamespace(is_data_expendable=False)
    return lab


def test_a_rehearsal_may_evict_its_own_application_from_workers(lab: SimpleNamespace) -> None:
    lab.services.is_data_expendable = True
    lab.cluster.worker.role = "worker"
    bystanders.assume_drainable(lab, WORKER)
    bystanders.assume_killable(lab, WORKER, 301)
    lab.cluster.worker.role = "control-plane"
    with pytest.raises(Inconclusive, match="would delete data"):
        bystanders.assume_drainable(lab, WORKER)


def test_a_node_may_be_dead_until_pods_with_data_are_evicted(lab: SimpleNamespace) -> None:
    bystanders.assume_killable(lab, WORKER, 30)
    with pytest.raises(
        Inconclusive, match=f"loss of {WORKER}.*: emptyDir 'data' of pod shop/db; run"
    ):
        bystanders.assume_killable(lab, WORKER, 31)
    with pytest.raises(Inconclusive, match="shop/db; pod shop/debug"):
        bystanders.assume_killable(lab, WORKER, 301)
    lab.shared = True
    bystanders.assume_killable(lab, WORKER, 301)


def test_a_drain_evicts_all_pods(lab: SimpleNamespace) -> None:
    with pytest.raises(Inconclusive, match=f"a drain of {WORKER}.*shop/db; pod shop/debug"):
        bystanders.assume_drainable(lab, WORKER)
    with pytest.raises(FaultRefused, match=r"(?s)other pods: drain.*shop/db.*--fresh"):
        user_data.require_evictable(lab.cluster, WORKER, "drain")
    del lab.cluster.objects[:2]
    bystanders.assume_drainable(lab, WORKER)
    user_data.require_evictable(lab.cluster, WORKER, "drain")


def test_consent_covers_only_the_files_of_an_empty_dir(lab: SimpleNamespace) -> None:
    with user_data.applying(DrillRequest(delete_emptydir_data=True).data_policy):
        bystanders.assume_killable(lab, WORKER, 31)
        with pytest.raises(Inconclusive, match="other pods: pod shop/debug") as refused:
            bystanders.assume_drainable(lab, WORKER)
        assert "--delete-emptydir-data" not in str(refused.value)
        assert not bystanders.may_drain(lab, WORKER)
        del lab.cluster.objects[1]
        assert bystanders.may_drain(lab, WORKER)
        user_data.require_evictable(lab.cluster, WORKER, "drain")
        assert user_data.stored(lab.cluster), "a restore is still refused"
    assert not bystanders.may_drain(lab, WORKER)


def test_files_in_a_new_cluster_need_no_consent(lab: SimpleNamespace) -> None:
    with user_data.applying(user_data.DataPolicy(is_cluster_new=True)):
        bystanders.assume_killable(lab, WORKER, 31)
        assert not user_data.stored(lab.cluster)
        with pytest.raises(Inconclusive, match="other pods: pod shop/debug"):
            bystanders.assume_drainable(lab, WORKER)


def test_a_drill_that_drains_every_node_leaves_a_cordon_alone(lab: SimpleNamespace) -> None:
    lab.api.nodes = lambda: [SimpleNamespace(name=WORKER, unschedulable=True)]
    with pytest.raises(Inconclusive, match=f"kubectl uncordon {WORKER}"):
        bystanders.assume_no_cordons(lab)


@pytest.mark.parametrize(
    ("flags", "ending"),
    [
        (DrillRequest(), "; or run the drill on a new cluster: add --fresh"),
        (
            DrillRequest(cluster="lab"),
            "; or run the drill on a new cluster: use --fresh instead of --name",
        ),
        (DrillRequest(fresh=True), ""),
        (DrillRequest(cluster="lab", checkpoint="before"), ""),
        (DrillRequest(watching=Watching.of([], ["shop/db:80/"])), ""),
    ],
)
def test_the_advice_fits_the_flags(lab: SimpleNamespace, flags: DrillRequest, ending: str) -> None:
    with user_data.applying(flags.data_policy), pytest.raises(Inconclusive) as refused:
        bystanders.assume_killable(lab, WORKER, 31)
    assert str(refused.value).endswith(f"add --delete-emptydir-data{ending}")


@pytest.mark.parametrize(
    ("tolerations", "seconds"),
    [
        ([], 0),
        ([{"operator": "Exists"}], math.inf),
        ([{"key": "other"}, {"effect": "NoSchedule"}], 0),
        ([{}, {"key": UNREACHABLE, "effect": "NoExecute", "tolerationSeconds": 7}], 7),
    ],
)
def test_the_shortest_fitting_toleration_counts(tolerations: list[Item], seconds: float) -> None:
    assert bystanders.unreachable_for(tolerating("shop/db", *tolerations)) == seconds
