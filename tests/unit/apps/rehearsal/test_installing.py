"""What a rehearsal applies and deletes, and which of a user's clusters it refuses."""

from typing import Any

import pytest
from scripted_cluster import Item, ScriptedCluster, application

from kubedrill.apps.rehearsal.install import adjustments
from kubedrill.drill.results.run import Run

WEB = application("web", 2)
VOLUME = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "disk"}}


def named(kind: str, name: str, namespace: str = "") -> Item:
    metadata = {"name": name, "namespace": namespace} if namespace else {"name": name}
    return {"apiVersion": "v1", "kind": kind, "metadata": metadata}


def custom(group: str, kind: str) -> Item:
    return {**named(kind, "a", "shop"), "apiVersion": f"{group}/v1"}


def database(**spec: Any) -> list[Item]:
    stateful_set, service = application("db", 2, "StatefulSet")
    stateful_set["spec"].update(volumeClaimTemplates=[{"metadata": {"name": "data"}}], **spec)
    return [stateful_set, service]


def rehearse(cluster: ScriptedCluster, *items: Item, name: str = "lab", **more: Any) -> Run:
    return cluster.rehearse(*items, name=name, event=("rollout",), **more).run


def kinds(cluster: ScriptedCluster) -> list[str]:
    return [item["kind"] for item in cluster.applied[0]]


def test_a_users_cluster_loses_exactly_what_the_rehearsal_brought(cluster: ScriptedCluster) -> None:
    assert rehearse(cluster, *database()).verdict == "passed"
    assert kinds(cluster) == ["Namespace", "StatefulSet", "Service"]
    assert cluster.removed == [
        "Namespace shop",
        "StatefulSet db",
        "Service db",
        "PersistentVolumeClaim data-db-0",
        "PersistentVolumeClaim data-db-1",
    ]


def test_a_users_cluster_is_confined_while_it_has_the_application(cluster: ScriptedCluster) -> None:
    cluster.blocked = "9\n8 10.244.1.5 . 192.0.2.7 . tcp . 5432\n"
    run = rehearse(cluster, *WEB)
    nodes = [node.name for node in cluster.cluster.nodes]
    assert set(cluster.firewalls) == {
        *((node, "start", 0) for node in nodes),
        *((node, "remove", len(cluster.removed)) for node in nodes),
    }
    assert run.verdict == "passed"
    assert any("the firewall blocked 192.0.2.7:5432" in note for note in run.notes)


def test_with_everything_opened_a_users_cluster_gets_no_firewall(cluster: ScriptedCluster) -> None:
    assert rehearse(cluster, *WEB, reach=("all",)).verdict == "passed"
    assert cluster.firewalls == []


def test_ctrl_c_is_acknowledged_before_the_removal(cluster: ScriptedCluster) -> None:
    def interrupt_once_installed() -> None:
        if len(cluster.applied) > len(interruptions):
            interruptions.append(cluster.now())
            raise KeyboardInterrupt

    interruptions: list[float] = []
    cluster.meanwhile = interrupt_once_installed
    removed_by_then = cluster.removed_at_message
    with pytest.raises(KeyboardInterrupt):
        rehearse(cluster, *WEB)
    assert removed_by_then["interrupted: removing what the rehearsal has installed"] == []
    assert "Service web" in cluster.removed

    removed_by_then.clear()
    with pytest.raises(KeyboardInterrupt):
        cluster.rehearse(*WEB, keep=True)
    assert not [text for text in removed_by_then if "removing" in text]


def test_the_probes_namespace_goes_beside_the_application(cluster: ScriptedCluster) -> None:
    rehearse(cluster, *WEB)
    only_ours = (
        "--selector=app.kubernetes.io/managed-by=kubedrill",
        "--field-selector=metadata.name=kubedrill",
    )
    assert cluster.early_deletions == [((*only_ours, "--wait=false"), 0)]


@pytest.mark.parametrize("in_files", [[], [named("Namespace", "shop")]])
def test_a_users_namespace_is_neither_changed_nor_deleted(
    cluster: ScriptedCluster, in_files: list[Item]
) -> None:
    cluster.existing = [named("Namespace", name) for name in ("default", "shop")]
    cluster.existing.append(named("Service", "web", "other"))
    assert rehearse(cluster, *in_files, *WEB).verdict == "passed"
    assert kinds(cluster) == ["Deployment", "Service"]
    assert cluster.removed == ["Deployment web", "Service web"]


@pytest.mark.parametrize(
    ("existing", "words"),
    [
        ([named("Service", "db", "shop")], "has Service db already"),
        ([named("PersistentVolume", "disk")], "has PersistentVolume disk already"),
        ([named("PersistentVolumeClaim", "data-db-6", "shop")], "Claim data-db-6 already"),
        (
            [
                named("StatefulSet", "db", "shop"),
                named("Namespace", "shop"),
                named("Service", "db", "shop"),
            ],
            "has Service db, StatefulSet db already",
        ),
    ],
)
def test_a_cluster_with_the_users_objects_is_refused(
    cluster: ScriptedCluster, existing: list[Item], words: str
) -> None:
    cluster.existing = existing
    run = rehearse(cluster, *database(ordinals={"start": 5}), VOLUME)
    assert (run.verdict, words in run.reason) == ("inconclusive", True)
    assert (cluster.applied, cluster.removed, cluster.did) == ([], [], [])


def test_a_cluster_with_data_that_a_drain_deletes_is_refused(cluster: ScriptedCluster) -> None:
    cluster.lone_pods = {"worker-1": "a", "worker-3": "b"}
    run = cluster.rehearse(*WEB, name="lab", event=("drain",)).run
    assert run.verdict == "inconclusive"
    losses = [f"pod other/{name}, which no controller creates again" for name in "ab"]
    assert f"would delete data of other pods: {'; '.join(losses)};" in run.reason
    assert (cluster.applied, cluster.did) == ([], [])


def test_a_new_cluster_is_not_guarded_and_keeps_the_application(cluster: ScriptedCluster) -> None:
    cluster.existing = [named("Service", "web", "shop")]
    cluster.lone_pods = {"worker-1": "a"}
    assert rehearse(cluster, *WEB, name="").verdict == "passed"
    assert (kinds(cluster), cluster.removed) == (["Namespace", "Deployment", "Service"], [])


def test_objects_without_their_crd_are_left_out_with_a_note(cluster: ScriptedCluster) -> None:
    crd = {**custom("apiextensions.k8s.io", "CustomResourceDefinition"), "spec": {"group": "my.io"}}
    lacking = [custom("other.io", "Monitor"), custom("other.io", "Alert")]
    kept = [crd, custom("my.io", "Mine"), custom("aps", "Typo"), custom("networking.k8s.io", "Net")]
    run = rehearse(cluster, *WEB, *lacking, *kept)
    assert run.notes == ("left out, since the cluster lacks their CRDs: Alert, Monitor",)
    first, second = ([item["kind"] for item in stage] for stage in cluster.applied)
    assert first == ["Namespace", "CustomResourceDefinition"]
    assert second == ["Deployment", "Service", "Mine", "Typo", "Net"]
    assert cluster.removed[3:] == ["CustomResourceDefinition a", "Net a"]


def test_a_refused_object_fails_the_run_and_the_rest_is_removed(cluster: ScriptedCluster) -> None:
    cluster.refusals = ["bad port", "bad name"]
    run = rehearse(cluster, *WEB)
    assert (run.verdict, run.table.cells) == ("failed", ())
    assert run.reason == "the API refuses the manifests: bad port; bad name"
    assert cluster.removed == ["Namespace shop", "Deployment web", "Service web"]


def test_nothing_is_applied_if_the_cluster_cannot_be_examined(cluster: ScriptedCluster) -> None:
    cluster.lookup_error = "no such kind\nat all\n"
    run = rehearse(cluster, *WEB)
    assert run.reason == "the API refuses the manifests: no such kind; at all"
    assert (cluster.applied, cluster.removed) == ([], [])


def test_the_removal_applies_nothing_itself() -> None:
    """Its stubs would replace the objects."""
    (plan,) = adjustments._Removal("kind: Service").plans(None, "")
    assert plan.inject == ()
    assert plan.undo[0].stdin == "kind: Service"


def test_a_hook_for_deletion_is_left_out_with_a_note(cluster: ScriptedCluster) -> None:
    hook = named("ConfigMap", "last", "shop")
    hook["metadata"]["annotations"] = {"helm.sh/hook": "pre-delete"}
    run = rehearse(cluster, *WEB, hook)
    assert run.notes == ("left out, hooks that `helm install` does not run: ConfigMap last",)
    assert "ConfigMap" not in kinds(cluster)
