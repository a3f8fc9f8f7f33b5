"""`rehearse --from`: which rows a release has, how it is played, and who is blamed."""

import json
import os
import signal
import sys
from pathlib import Path
from typing import Any

import pytest
import yaml
from rehearsed import CART, cell, requests
from scripted_cluster import Item, ScriptedCluster, application

from kubedrill.apps.rehearsal.install import refusals
from kubedrill.apps.rehearsal.install.helm import Helm
from kubedrill.apps.rehearsal.plan import new_version, rehearsal_plan
from kubedrill.apps.rehearsal.plan.rehearsal_plan import RehearsalPlan
from kubedrill.apps.rehearsal.plan.settings import Settings, load
from kubedrill.apps.rehearsal.report.result_files import RehearsalResult
from kubedrill.cluster.manifests import readiness, workloads
from kubedrill.drill.judge.words import sentences
from kubedrill.system import locks, shell
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.wait import until

BOTH = ("release", "rollback")
WEB = application("web", 2)
CACHE = application("cache", 2)
NEVER_READY = {"conditions": [{"type": "Ready", "status": "False"}]}


def edited(items: list[Item], old: str, new: str) -> list[Item]:
    assert old in json.dumps(items)
    return json.loads(json.dumps(items).replace(old, new))


NEW_WEB = edited(WEB, '"image": "web"', '"image": "web:2"')


def save(file: Path, items: list[Item]) -> tuple[str]:
    file.write_text(yaml.safe_dump_all(items))
    return (str(file),)


def plan_of(directory: Path, old: list[Item], new: list[Item], **settings: Any) -> RehearsalPlan:
    files = save(directory / "new.yaml", new)
    return rehearsal_plan.read(
        Settings(files, from_=save(directory / "old.yaml", old), **settings), ()
    )


def release(
    cluster: ScriptedCluster, old: list[Item], new: list[Item], **settings: Any
) -> RehearsalResult:
    return cluster.rehearse(*new, from_=save(cluster.directory / "old.yaml", old), **settings)


def states(result: RehearsalResult) -> list[tuple[str, str, str]]:
    return [(cell.event, cell.service, cell.state) for cell in result.run.table.cells]


def images_of(applied: list[Item]) -> list[str]:
    workloads = [item for item in applied if item["kind"] == "Deployment"]
    return [item["spec"]["template"]["spec"]["containers"][0]["image"] for item in workloads]


def test_the_release_comes_first_and_the_other_events_play_on_the_new_version(
    cluster: ScriptedCluster,
) -> None:
    result = release(cluster, WEB, NEW_WEB, event=("drain", "rollback"))
    assert states(result) == [(event, "shop/web", "ok") for event in (*BOTH, "drain")]
    applied = [images for images in map(images_of, cluster.applied) if images]
    assert applied == [["web"], ["web:2"], ["web"], ["web:2"]]


def test_objects_of_only_one_version_are_pruned_and_cleaned_up(cluster: ScriptedCluster) -> None:
    result = release(
        cluster, [*WEB, *CACHE], [*WEB, *application("queue", 1)], event=BOTH, name="lab"
    )
    assert cluster.pruned == [
        "Deployment cache",
        "Service cache",
        "Deployment queue",
        "Service queue",
    ]
    assert {"Deployment cache", "Deployment queue", "Deployment web"} <= set(cluster.removed)
    assert "shop/cache is not measured: the new version lacks its pods" in result.run.notes
    assert result.run.verdict == "passed"


def test_a_release_deletes_no_namespace(cluster: ScriptedCluster) -> None:
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "extra"}}
    release(cluster, [namespace, *WEB], NEW_WEB, event=BOTH)
    assert cluster.pruned == []


def test_a_release_whose_requests_go_on_failing_is_rolled_back(cluster: ScriptedCluster) -> None:
    cluster.needs = {"web": "cache"}
    result = release(cluster, [*WEB, *CACHE], NEW_WEB, event=BOTH)
    failed, ended, back = result.run.table.cells
    assert (failed.state, ended.problem, back.event) == ("failed", "still-failing", "rollback")
    assert ended.notes[0] == "all pods are ready, but requests still fail: shop/web"


@pytest.mark.parametrize(("is_new", "verdict"), [(False, "failed"), (True, "inconclusive")])
def test_only_a_new_object_without_its_crd_excuses_a_release(
    cluster: ScriptedCluster, is_new: bool, verdict: str
) -> None:
    custom = {"apiVersion": "a.example/v1", "kind": "Bucket", "metadata": WEB[0]["metadata"]}
    cluster.statuses["queue"] = NEVER_READY
    old, new = [*WEB, *([] if is_new else [custom])], [*WEB, custom, *application("queue", 1)]
    assert release(cluster, old, new, event=BOTH, timeout="20s").run.verdict == verdict


def test_large_requests_are_lowered_alike_in_both_versions(cluster: ScriptedCluster) -> None:
    """Otherwise the database would restart, although the release does not touch it."""
    request = '"resources": {"requests": {"cpu": "8"}}, "ports": [{"containerPort"'
    large = edited([*WEB, *CACHE], '"ports": [{"containerPort"', request)
    new = [*edited(large[:2], '"replicas": 2', '"replicas": 3'), *large[2:]]
    release(cluster, large, new, event=("release",))
    caches = [item for items in cluster.applied for item in items if images_of([item]) == ["cache"]]
    assert caches[0] == caches[1] != large[2]


def test_a_new_version_that_never_gets_ready_fails(cluster: ScriptedCluster) -> None:
    cluster.statuses["queue"] = NEVER_READY
    cluster.log = ""
    result = release(cluster, WEB, [*WEB, *application("queue", 1)], event=BOTH, timeout="20s")
    assert states(result) == [
        ("release", "shop/web", "ok"),
        ("release", "the event ends", "failed"),
        ("rollback", "shop/web", "not played"),
    ]
    why = "after 20 s, shop/queue: 0 of 1 pods ready; to wait longer: --timeout"
    sentence = f"the release did not complete: {why}; no request failed meanwhile"
    assert sentences.describe_verdict(result.run) == sentence


@pytest.mark.parametrize(("events", "verdict"), [(BOTH, "inconclusive"), ((), "inconclusive")])
def test_an_old_version_that_does_not_run_blames_nobody(
    cluster: ScriptedCluster, events: tuple[str, ...], verdict: str
) -> None:
    cluster.statuses["cache"] = NEVER_READY
    run = release(cluster, [*WEB, *CACHE], WEB, event=events, timeout="20s").run
    assert run.verdict == verdict
    assert new_version.OLD_VERSION_FAILED_NOTE in " ".join([run.reason, *run.notes])
    assert not [cell for cell in run.table.cells if cell.event in BOTH]


def test_only_an_old_version_that_crashes_is_passed_over(cluster: ScriptedCluster) -> None:
    cluster.statuses["cache"] = NEVER_READY
    run = release(cluster, [*WEB, *CACHE], WEB, event=(), timeout="20s", accept=("release",)).run
    assert sentences.headline(run).endswith("(accepted: release)")
    cluster.statuses["cache"] = {"containerStatuses": [{"name": "cache", "restartCount": 9}]}
    run = release(cluster, [*WEB, *CACHE], WEB, event=(), timeout="20s").run
    assert run.verdict == "passed"
    assert new_version.OLD_VERSION_FAILED_NOTE in run.reason


def list_omitted(plan: rehearsal_plan.RehearsalPlan) -> list[str]:
    return [omission.text for omission in plan.omissions]


def test_the_same_manifests_and_tags_are_no_release(tmp_path: Path) -> None:
    plan = plan_of(tmp_path, WEB, WEB[::-1])
    assert (plan.release, list_omitted(plan)) == (None, [new_version.UNCHANGED_NOTE])
    with pytest.raises(new_version.NothingToRelease):
        plan_of(tmp_path, WEB, WEB, event=BOTH)


@pytest.mark.parametrize(("new", "is_reported"), [(NEW_WEB, False), (application("web", 3), True)])
def test_one_tag_for_both_versions_is_reported(
    tmp_path: Path, new: list[Item], is_reported: bool
) -> None:
    assert (
        new_version.SAME_IMAGES_NOTE in list_omitted(plan_of(tmp_path, WEB, new).release)
    ) == is_reported


def test_a_renamed_service_keeps_its_row_but_is_not_awaited(tmp_path: Path) -> None:
    renamed = [WEB[0], *edited(WEB[1:], '"name": "web"', '"name": "www"')]
    flags = {"service": ("shop/www:80/cart",), "within": ("shop/web 10m",)}
    plan = plan_of(tmp_path, WEB, renamed, **flags).release
    assert [limit.row for limit in plan.limits.given] == ["shop/web"]
    assert [row.name for row in plan.rows.all] == ["shop/web"]
    assert plan.upgrade.list_retired(plan.rows, plan.manifests.inventory) == ["shop/web"]
    assert "early-switch" in [item.rule for item in plan.advice]


def test_a_health_path_that_changes_is_not_held_against_the_new_pods(tmp_path: Path) -> None:
    plan = plan_of(tmp_path, WEB, edited(WEB, '"path": "/"', '"path": "/ready"')).release
    assert [row.request for row in plan.rows.all] == ["only connects"]


def test_a_release_needs_the_old_version(cluster: ScriptedCluster) -> None:
    with pytest.raises(InvalidSpec, match="the event rollback needs the old version"):
        cluster.rehearse(*WEB, event=("rollback",))


def test_the_file_of_settings_takes_a_revision_or_a_path(tmp_path: Path) -> None:
    (tmp_path / "old").mkdir()
    (tmp_path / "a.yaml").write_text("{filename: new, from: [old, origin/main]}")
    assert load(str(tmp_path / "a.yaml"), {}).from_ == (str(tmp_path / "old"), "origin/main")


def test_an_old_pod_that_is_ready_does_not_hide_the_new_one(cluster: ScriptedCluster) -> None:
    cluster.rehearse(*WEB, event=("rollout",))
    old, *others = cluster.api.items("/pods")
    new = {**old, "metadata": {**old["metadata"], "name": "web-new"}, "status": NEVER_READY}
    items = [*cluster.api.items("/deployments"), old, *others, new]
    waiting = readiness.all_ready(workloads.inventory(items))
    assert waiting == (False, "shop/web: its new pod web-new is not ready")


def test_a_refusal_has_the_reason_and_not_the_patch() -> None:
    lines = [
        "Error from server (Invalid): error when applying patch:",
        '{"data":{"password":"c2VzYW1l"}}',
        "to:",
        'Resource: "/v1, Resource=secrets"',
        'Name: "login", Namespace: "shop"',
        'for: "a.yaml": error when patching "a.yaml": Secret "login" is invalid: data: Forbidden',
        'The Deployment "web" is invalid: spec.selector: Invalid value: {}: field is immutable',
    ]
    assert refusals.describe(lines) == (
        'Secret "login" is invalid: data: Forbidden; '
        'Deployment "web" is invalid: spec.selector: field is immutable'
    )


def test_helm_reaches_no_other_cluster_and_ends_with_its_block(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    script = '#!/bin/sh\necho "$HELM_KUBEAPISERVER$HELM_KUBECONTEXT$*"\n'
    script += "[ $1 != rollback ] || exec sleep 60\n"
    (tmp_path / "helm").write_text(script)
    (tmp_path / "helm").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setenv("HELM_KUBEAPISERVER", "https://production.example")
    monkeypatch.setenv("HELM_KUBECONTEXT", "production")
    helm = Helm("shop", "shop", "the kubeconfig", tmp_path, 60)
    with helm.running(["install", *helm.use_objects(WEB)]) as running:
        called = running.result().stdout
    assert called.startswith(f"install --namespace=shop --timeout=60s --kubeconfig={tmp_path}/")
    with helm.running(["rollback"]) as running:
        pass
    assert running.result().status == -signal.SIGKILL


@pytest.mark.thorough
def test_helm_ends_when_kubedrill_is_killed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "helm").write_text("#!/bin/sh\nkill -9 $PPID\nexec sleep 300\n")
    (tmp_path / "helm").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    program = (
        "import pathlib, sys; from kubedrill.apps.rehearsal.install.helm import Helm\n"
        "with Helm('a', 'a', '', pathlib.Path(sys.argv[1]), 60).running(['rollback']) as helm:\n"
        "    helm.result()"
    )
    killed = shell.run([sys.executable, "-c", program, str(tmp_path)], check=False)
    assert killed.status == -signal.SIGKILL
    helm = int((tmp_path / "pid").read_text())
    until(lambda: locks.is_running(helm), lambda runs: (not runs, ""), within=60, what="Helm's end")


def test_an_old_version_that_no_event_uses_is_named(tmp_path: Path) -> None:
    unused = "--from is not used: it is for --event release and --event rollback"
    assert unused in list_omitted(plan_of(tmp_path, WEB, NEW_WEB, event=("drain",)))
    assert unused not in list_omitted(plan_of(tmp_path, WEB, NEW_WEB))


def test_a_long_limit_accepts_a_service_that_is_gone_for_good() -> None:
    gone = requests(range(200, 600), failure="refused")
    assert cell(gone, "release").state == "failed"
    assert cell(gone, "release", within=[f"{CART} 10m"]).state == "ok"
