"""The order of an installation, and who is to blame if an application does not start."""

from typing import Any

import pytest
import yaml
from scripted_cluster import Item, ScriptedCluster, application

from kubedrill.apps.rehearsal.install import start_problems
from kubedrill.drill.judge import failures
from kubedrill.drill.judge.verdict import Inconclusive
from kubedrill.drill.results.doubts import Wait
from kubedrill.drill.results.run import Run

WEB = application("web", 2)
FAILED = {"conditions": [{"type": "Failed", "status": "True", "message": "too many attempts"}]}
CRD = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "dbs.db.example"},
    "spec": {"group": "db.example"},
}
DB = {"apiVersion": "db.example/v1", "kind": "Db", "metadata": {"name": "db", "namespace": "shop"}}


def job(name: str, hook: str = "", weight: str = "0", kind: str = "Job") -> Item:
    annotations = {"helm.sh/hook": hook, "helm.sh/hook-weight": weight} if hook else {}
    metadata = {"name": name, "namespace": "shop", "annotations": annotations}
    spec = {"ttlSecondsAfterFinished": 0, "template": {"spec": {"containers": []}}}
    return {"apiVersion": "batch/v1", "kind": kind, "metadata": metadata, "spec": spec}


def waiting(reason: str, message: str = "why") -> Item:
    state = {"waiting": {"reason": reason, "message": message}}
    return {"phase": "Pending", "containerStatuses": [{"name": "web", "state": state}]}


def crashing(restarts: int) -> Item:
    return {"phase": "Running", "containerStatuses": [{"name": "web", "restartCount": restarts}]}


def rehearse(cluster: ScriptedCluster, *items: Item, **more: Any) -> Run:
    return cluster.rehearse(*items, event=("rollout",), **more).run


def test_a_failed_job_fails_the_run(cluster: ScriptedCluster) -> None:
    cluster.statuses["migrate"] = FAILED
    run = rehearse(cluster, *WEB, job("migrate"))
    assert (run.verdict, run.reason) == ("failed", "the Job shop/migrate failed: too many attempts")
    assert (len(cluster.applied), cluster.did) == (1, [])
    assert "ttlSecondsAfterFinished" not in cluster.applied[-1][-1]["spec"]


@pytest.mark.parametrize(("retries", "has_failed"), [(0, True), (1, False)])
def test_a_job_has_failed_with_its_last_pod(retries: int, has_failed: bool) -> None:
    migrate = job("migrate", "pre-install")
    migrate["spec"]["backoffLimit"] = retries
    last = pod("a", ("Job", "migrate"), {"phase": "Failed"})
    last["spec"] = {"containers": []}
    found = start_problems.find_problems([migrate, last], [], (), start_problems.StartOutlook())
    assert [item.pods for item in found] == [(last,)] * has_failed


def test_a_failed_pod_that_is_a_hook_is_named_with_its_log() -> None:
    hook = {**job("check", "post-install", kind="Pod"), "spec": {"containers": []}}
    hook["status"] = {"phase": "Failed"}
    (found,) = start_problems.find_problems([hook], [], (), start_problems.StartOutlook())
    assert (found.text, found.is_own_fault) == ("the hook Pod shop/check failed", True)
    assert found.pods == (hook,)


def test_crds_are_applied_before_all_else(cluster: ScriptedCluster) -> None:
    rehearse(cluster, *WEB, CRD)
    kinds = [{item["kind"] for item in items} for items in cluster.applied[:2]]
    assert kinds == [{"Namespace", "CustomResourceDefinition"}, {"Deployment", "Service"}]


@pytest.mark.parametrize(
    ("hook", "is_applying", "why"),
    [
        ("pre-upgrade", True, "Helm creates it only after that hook"),
        ("", False, "Helm has deleted it as a hook"),
        ("", True, ""),
    ],
)
def test_the_order_is_at_fault_if_the_files_have_what_a_pod_lacks(
    hook: str, is_applying: bool, why: str
) -> None:
    waiting = pod("a", ("Job", "migrate"), {"phase": "Pending"})
    waiting["spec"] = {"containers": [{"envFrom": [{"secretRef": {"name": "login"}}]}]}
    lacking = {("Secret", "shop", "login")}
    prospects = start_problems.StartOutlook(lacking, is_applying, has_creator=True)
    found = list(
        start_problems.find_problems([job("migrate", hook), waiting], [], lacking, prospects)
    )
    assert [(item.is_own_fault, item.patience) for item in found] == [(True, 2)] * bool(why)
    assert all(f"the Secret login, although your files have it: {why}" in it.text for it in found)


@pytest.mark.parametrize(
    ("failure", "verdict"),
    [
        ("500", "failed"),
        ("refused", "failed"),
        ("timeout", "inconclusive"),
        ("404", "inconclusive"),
    ],
)
def test_only_a_broken_server_is_blamed_before_any_fault(
    cluster: ScriptedCluster, failure: str, verdict: str
) -> None:
    cluster.needs = {"web": "nothing"}
    cluster.failure = failure
    run = rehearse(cluster, *WEB, timeout="5s")
    how = failures.describe({failure: 10})
    assert (run.verdict, run.reason) == (verdict, f"after 5 s, requests fail: shop/web ({how})")


@pytest.mark.parametrize(("kind", "verdict"), [("PodMonitor", "failed"), ("Db", "inconclusive")])
def test_a_monitor_without_its_crd_excuses_no_crash(
    cluster: ScriptedCluster, kind: str, verdict: str
) -> None:
    cluster.statuses["web"] = crashing(1)
    assert rehearse(cluster, *WEB, {**DB, "kind": kind}, timeout="5s").verdict == verdict


@pytest.mark.parametrize(
    ("log", "quoted"),
    [
        ("GET /cart?token=opensesame\n", "logged: GET /cart?token=<secret>"),
        ("unable to retrieve container logs for containerd://1", ""),
    ],
)
def test_a_quote_has_no_token_and_no_error_of_the_kubelet(
    cluster: ScriptedCluster, log: str, quoted: str
) -> None:
    cluster.statuses["web"] = crashing(1)
    cluster.log = log
    run = rehearse(cluster, *WEB, service=("shop/web:80/cart?token=opensesame",), timeout="5s")
    output = " ".join([run.reason, *cluster.messages])
    assert (quoted in output, "logged" in output, "opensesame" in output) == (
        True,
        bool(quoted),
        False,
    )


def test_a_busy_host_excuses_a_late_start_even_with_crashes(cluster: ScriptedCluster) -> None:
    cluster.statuses["web"] = crashing(1)
    cluster.expect_error = Inconclusive("not ready", Wait(0, 60))
    run = rehearse(cluster, *WEB)
    assert (run.verdict, run.cause) == ("inconclusive", "busy")


def test_an_accepted_job_may_go_on(cluster: ScriptedCluster) -> None:
    cluster.statuses |= {"load": {}, "later": {}}
    suspended = job("later")
    suspended["spec"]["suspend"] = True
    run = rehearse(cluster, *WEB, job("load"), suspended, job("done"), accept=("job:shop/load",))
    assert (run.verdict, run.notes) == ("passed", ())
    assert run.duration < 60


@pytest.mark.parametrize(("more", "seconds"), [([], 5), ([job("creates")], 60)])
def test_a_missing_secret_is_named_and_blames_nobody(
    cluster: ScriptedCluster, more: list[Item], seconds: int
) -> None:
    cluster.statuses["web"] = {"phase": "Pending"}
    web = application("web", 1, volumes=[{"name": "a", "secret": {"secretName": "vault"}}])
    run = rehearse(cluster, *web, *more)
    assert (run.verdict, run.duration) == ("inconclusive", seconds)
    assert run.reason.endswith("your files have no Secret vault; to install it first: --needs PATH")


UNSCHEDULABLE = {
    "type": "PodScheduled",
    "status": "False",
    "reason": "Unschedulable",
    "message": "no GPU. preemption: not helpful",
}


@pytest.mark.parametrize(
    ("status", "more", "seconds", "words"),
    [
        (
            waiting("ErrImagePull"),
            [job("a")],
            15,
            "why; load an image of your own with --image NAME",
        ),
        ({"conditions": [UNSCHEDULABLE]}, [], 15, "no GPU; if it needs more nodes: --workers N"),
        (waiting("CreateContainerConfigError"), [job("a")], 60, "why; correct the pod's settings"),
        ({}, [], 181, "to wait longer: --timeout"),
    ],
)
def test_what_the_cluster_lacks_blames_nobody(
    cluster: ScriptedCluster, status: Item, more: list[Item], seconds: int, words: str
) -> None:
    cluster.statuses["web"] = status
    run = rehearse(cluster, *WEB, *more)
    assert (run.verdict, run.duration, run.reason.endswith(words)) == (
        "inconclusive",
        seconds,
        True,
    )


def test_a_pod_that_crashes_alone_fails_at_once_with_its_log(cluster: ScriptedCluster) -> None:
    cluster.statuses["web"] = crashing(2)
    run = rehearse(cluster, *application("web", 1))
    assert (run.verdict, run.duration) == ("failed", 0)
    assert "has crashed 2 times; web-3 logged: starting | no database" in run.reason
    assert sum("has crashed; web-3 logged" in line for line in cluster.messages) == 1


@pytest.mark.parametrize(("restarts", "others"), [(1, []), (9, application("db", 1))])
def test_a_crash_may_be_a_wait_for_another_pod(
    cluster: ScriptedCluster, restarts: int, others: list[Item]
) -> None:
    cluster.statuses["web"] = crashing(restarts)
    run = rehearse(cluster, *application("web", 1), *others, timeout="20s")
    assert (run.verdict, run.duration, "logged: starting" in run.reason) == ("failed", 21, True)


@pytest.mark.parametrize(("database", "seconds"), [(None, 4), ({}, 21)])
def test_crashes_count_once_all_other_pods_work(
    cluster: ScriptedCluster, database: Item | None, seconds: int
) -> None:
    status = cluster.statuses["web"] = crashing(3)
    if database is not None:
        cluster.statuses["db"] = database

    def crash() -> None:
        status["containerStatuses"][0]["restartCount"] += 1

    cluster.meanwhile = crash
    run = rehearse(cluster, *application("web", 1), *application("db", 1), timeout="20s")
    assert (run.verdict, run.duration) == ("failed", seconds)


def test_a_crash_beside_a_left_out_object_blames_nobody(cluster: ScriptedCluster) -> None:
    cluster.statuses["web"] = crashing(2)
    run = rehearse(cluster, *WEB, DB)
    assert run.verdict == "inconclusive"
    assert "no database; it may need the objects that were left out" in run.reason


def test_left_out_pods_leave_no_verdict(cluster: ScriptedCluster) -> None:
    rollout, service = application("cart", 1, "Rollout")
    run = rehearse(cluster, *WEB, {**rollout, "apiVersion": "argoproj.io/v1alpha1"}, service)
    assert (run.verdict, cluster.applied) == ("inconclusive", [])
    assert run.reason.startswith("these objects have pods, but no CRD: Rollout cart;")


def test_adaptations_are_reported_and_undone_in_a_users_cluster(cluster: ScriptedCluster) -> None:
    web = application("web", 2, nodeSelector={"pool": "web"}, priorityClassName="gold")
    run = rehearse(cluster, *web, name="lab")
    assert (run.verdict, len(run.background)) == ("passed", 2)
    assert run.notes[-1].startswith("2 settings were adapted")
    assert run.notes[0] == "adapted: all workers get the label pool=web"
    assert "PriorityClass gold" in cluster.removed
    command = "kubectl label nodes -- worker-1 worker-2 worker-3"
    ours = "pool=web,kubernetes.io/hostname in (worker-1,worker-2,worker-3)"
    undo = f"kubectl label nodes '--selector={ours}' -- pool-"
    assert (f"{command} pool=web", undo) in cluster.scripts
    rehearse(cluster, *web)
    assert "label nodes -- worker-1 worker-2 worker-3 pool=web" in cluster.did


class TestNeeds:
    @pytest.fixture
    def needs(self, cluster: ScriptedCluster) -> tuple[str]:
        file = cluster.directory / "operator.yaml"
        file.write_text(yaml.safe_dump_all([CRD, *application("operator", 1)]))
        return (str(file),)

    def test_only_what_the_operator_creates_is_played(
        self, cluster: ScriptedCluster, needs: tuple
    ) -> None:
        cluster.operator = lambda item: application("db", 2) if item["kind"] == "Db" else []
        run = rehearse(cluster, DB, needs=needs, name="lab", within=("shop/db 7s",))
        assert [(cell.service, cell.allowed) for cell in run.table.cells] == [
            ("shop/db", "no outage longer than 7 s")
        ]
        assert cluster.did == ["rollout restart --namespace=shop deployment/db"]
        assert cluster.removed.index("Db db") < cluster.removed.index("Deployment operator")
        assert len(cluster.scripts) == 1, "conntrack is changed once, so that its undo holds"
        assert "tolerations" in cluster.applied[1][0]["spec"]["template"]["spec"]

    def test_an_operator_that_creates_nothing(self, cluster: ScriptedCluster, needs: tuple) -> None:
        run = rehearse(cluster, DB, needs=needs, timeout="20s")
        assert (run.verdict, "no operator has created a pod" in run.reason) == (
            "inconclusive",
            True,
        )

    def test_an_object_that_its_operator_calls_unready(
        self, cluster: ScriptedCluster, needs: tuple
    ) -> None:
        status = {"conditions": [{"type": "Ready", "status": "False", "message": "no primary"}]}
        run = rehearse(cluster, *WEB, {**DB, "status": status}, needs=needs, timeout="20s")
        assert run.verdict == "inconclusive"
        assert "the Db db is not ready (no primary)" in run.reason

    def test_a_limit_for_a_service_that_never_appears(
        self, cluster: ScriptedCluster, needs: tuple
    ) -> None:
        run = rehearse(cluster, *WEB, DB, needs=needs, within=("shop/db 7s",))
        assert (run.verdict, "no Service or event 'shop/db'" in run.reason) == (
            "inconclusive",
            True,
        )

    def test_their_failure_is_not_the_applications(
        self, cluster: ScriptedCluster, needs: tuple
    ) -> None:
        cluster.statuses["operator"] = crashing(2)
        run = rehearse(cluster, *WEB, needs=needs)
        assert (run.verdict, len(cluster.applied)) == ("inconclusive", 2)
        assert run.reason.endswith("this belongs to --needs, so your application was not installed")


def pod(name: str, owner: tuple[str, str], status: Item, created: str = "") -> Item:
    owners = [{"kind": owner[0], "name": owner[1]}]
    metadata = {"name": name, "namespace": "shop", "ownerReferences": owners}
    return {
        "kind": "Pod",
        "metadata": {**metadata, "creationTimestamp": created},
        "spec": {},
        "status": status,
    }


def refusal(kind: str, name: str, why: str, second: int = 0, namespace: str = "shop") -> Item:
    return {
        "involvedObject": {"kind": kind, "name": name, "namespace": namespace},
        "message": f'Error creating: pods "web-" is forbidden: {why}',
        "lastTimestamp": f"2026-01-01T00:00:0{second}Z",
    }


@pytest.mark.parametrize(
    ("why", "is_own_fault", "patience"),
    [
        ("violates PodSecurity", True, 5),
        ("account not found", False, 60),
        ("failed calling webhook", False, 60),
    ],
)
def test_the_newest_refusal_of_a_workload_without_pods(
    why: str, is_own_fault: bool, patience: int
) -> None:
    events = [
        refusal("ReplicaSet", "web-abc", why, 2),
        refusal("ReplicaSet", "web-abc", "older", 1),
        refusal("StatefulSet", "web", "of another kind", 3),
        refusal("ReplicaSet", "web-abc", "elsewhere", 3, "other"),
    ]
    (found,) = start_problems.find_problems(
        WEB[:1], events, (), start_problems.StartOutlook(has_creator=True)
    )
    assert found.text.startswith(f"the API refuses the pods of the Deployment shop/web: {why}")
    assert (found.subject, found.is_own_fault, found.patience) == (
        "shop/web",
        is_own_fault,
        patience,
    )
    for items in ([WEB[0], pod("a", ("ReplicaSet", "web-abc"), {})], application("web", 0)[:1]):
        assert (
            list(
                start_problems.find_problems(
                    items, events, (), start_problems.StartOutlook(has_creator=True)
                )
            )
            == []
        )


def test_a_job_has_the_log_of_its_newest_attempt() -> None:
    new, old = (pod(day, ("Job", "migrate"), {"phase": "Failed"}, day) for day in "21")
    running = pod("3", ("Job", "migrate"), {"phase": "Running"})
    items = [new, old, running, pod("4", ("Job", "other"), {"phase": "Failed"}, "4")]
    retried = {**job("migrate"), "status": {}}
    assert list(start_problems.find_crashes([retried, *items])) == [
        start_problems.StartupCrash("the Job shop/migrate", 2, new)
    ]
    complete = {**retried, "status": {"conditions": [{"type": "Complete", "status": "True"}]}}
    assert list(start_problems.find_crashes([complete, *items])) == []
    ending = {"conditions": [{"type": "FailureTarget", "status": "True", "reason": "Deadline"}]}
    (found,) = start_problems.find_problems(
        [{**retried, "status": ending}, *items], [], (), start_problems.StartOutlook()
    )
    assert (found.text, found.pods) == ("the Job shop/migrate failed: Deadline", (new,))


@pytest.mark.parametrize(
    ("status", "counts"),
    [
        ({"initContainerStatuses": [{"restartCount": 3}], "containerStatuses": [{}]}, [3]),
        ({**crashing(3), "conditions": [{"type": "Ready", "status": "True"}]}, []),
        ({**crashing(3), "phase": "Succeeded"}, []),
        (crashing(0), []),
    ],
)
def test_a_pod_has_crashed_while_it_is_down_after_a_restart(
    status: Item, counts: list[int]
) -> None:
    crashes = start_problems.find_crashes([pod("a", ("ReplicaSet", "web-abc"), status)])
    assert [crash.count for crash in crashes] == counts


def test_a_pod_needs_all_that_it_names_unless_that_is_optional() -> None:
    variables = [{"valueFrom": {key: {"name": "a"}}} for key in ("secretKeyRef", "configMapKeyRef")]
    sources = [{key: {"name": "b"}} for key in ("secretRef", "configMapRef")]
    spec = {
        "volumes": [
            {"configMap": {"name": "c"}},
            {"secret": {"secretName": "d", "optional": True}},
        ],
        "containers": [{"env": [{"value": "x"}, *variables]}],
        "initContainers": [{"envFrom": sources}],
    }
    references = start_problems.list_references({"metadata": {"namespace": "shop"}, "spec": spec})
    names = " ".join(f"{kind}/{name}" for kind, _, name in references)
    assert names == "ConfigMap/c Secret/a ConfigMap/a Secret/b ConfigMap/b"
