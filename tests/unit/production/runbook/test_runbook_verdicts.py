"""The verdict of `maintenance`, from what the nodes and the runbook have logged."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any

import pytest
import run_world
import runbook_world as worlds
from runbook_world import CONTROL_PLANE, NEW, OLD, RUN_START, RunbookWorld, build_pod

from kubedrill.api import Lab, RunbookCheck
from kubedrill.cluster.kube.namespaces import PROBE_APP_NAME
from kubedrill.drill.judge.findings import flaws
from kubedrill.drill.judge.requirements import CLUSTER_INTACT
from kubedrill.drill.probes import manifest
from kubedrill.drill.report.summary import compose
from kubedrill.drill.report.summary.stored import RunContext
from kubedrill.drill.results.doubts import Doubt
from kubedrill.drill.results.run import Run
from kubedrill.production.runbook.upgrades import repository

world = run_world.world  # a fixture
runbook_world = worlds.runbook_world  # a fixture

SECRET = "s3same"
SCHEDULER = "kube-scheduler"
ADDRESS = "10.20.0.11:22"
Effect = Callable[[], object]
NO_LIBRARY = "./mine.sh: line 1: /opt/site/lib.sh: No such file or directory\n"


class Drill:
    """Plays the steps of `maintenance`. Its runbook has the tasks Drain and Reboot."""

    def __init__(self, cluster: RunbookWorld) -> None:
        self.cluster = cluster
        self.prepare: Callable[[Lab], object] = lambda _lab: None

    def __call__(self, *effects: Effect, **options: Any) -> Run:
        cluster = self.cluster
        for number in "12":
            pod = build_pod(manifest.NAMESPACE, f"probe-{number}", "worker-1", app=PROBE_APP_NAME)
            cluster.pods.append(pod)

        def drill(lab: Lab) -> None:
            with RunbookCheck(lab, cluster.script(**options), cluster.tools) as check:
                check.measure_baseline()
                check.run_runbook()
                self.prepare(lab)
                check.await_whole_cluster()
            lab.verify()
            check.require_quorum()
            check.require_evidence()
            check.sum_up()

        def run_runbook() -> None:
            cluster.task(6, "Drain")
            cluster.task(10, "Reboot")
            for effect in effects:
                effect()

        return cluster.play(drill, run_runbook)


@pytest.fixture
def cluster(runbook_world: RunbookWorld) -> RunbookWorld:
    return runbook_world


@pytest.fixture
def play(cluster: RunbookWorld) -> Drill:
    return Drill(cluster)


def reboots(cluster: RunbookWorld, number: int, start: float, end: float | None) -> Effect:
    return partial(cluster.reboot, f"control-plane-{number}", start, end)


def restarts_a_kubelet(cluster: RunbookWorld) -> Effect:
    return partial(cluster.start, "worker-1", "kubelet", 20)


def removes_a_scheduler(cluster: RunbookWorld, node: str = "control-plane-2") -> Effect:
    def remove() -> None:
        cluster.remove_manifest(node, SCHEDULER)
        cluster.stop(node, SCHEDULER, 50)

    return remove


def list_cures(run: Run) -> list[str]:
    missed = flaws.find_missed(run)
    assert missed
    return list(missed.found["cures"])


# Outages and damage


def test_reboots_in_turn_pass(play: Drill, cluster: RunbookWorld) -> None:
    run = play(reboots(cluster, 1, 11, 31), reboots(cluster, 2, 35, 55))
    assert run.verdict == "passed"
    assert run.recorded.summary.startswith("mine.sh rebooted 2 nodes; ")
    assert [(fault.injected, fault.healed) for fault in run.faults] == [(11, 34), (35, 58)]
    assert [task.name for task in run.recorded.tasks] == ["Drain", "Reboot"]
    assert run.facts["runbook"] == "mine.sh"
    assert (run.notes, run.recorded.omissions) == ((), ())


@pytest.mark.parametrize(
    ("output", "accepted", "verdict"),
    [
        (NO_LIBRARY, [], "inconclusive"),
        (NO_LIBRARY, ["sourced"], "passed"),
        ("", [], "inconclusive"),  # the script has discarded the error
    ],
)
def test_a_script_that_went_on_without_its_library_cannot_pass(
    play: Drill, cluster: RunbookWorld, output: str, accepted: list[str], verdict: str
) -> None:
    cluster.output, cluster.accepted = output, accepted
    run = play(reboots(cluster, 1, 11, 31), text=". /opt/site/lib.sh\n")
    assert run.verdict == verdict


def test_a_runbook_that_calls_apt_learns_that_nothing_changed(
    play: Drill, cluster: RunbookWorld
) -> None:
    upgrade = partial(cluster.run_command, "worker-1", "apt-get dist-upgrade")
    run = play(upgrade, reboots(cluster, 1, 11, 31))
    assert run.notes == ("no package was really changed: apt has no sources here",)


def test_a_reboot_before_the_last_etcd_is_back_fails(play: Drill, cluster: RunbookWorld) -> None:
    run = play(reboots(cluster, 1, 11, 31), reboots(cluster, 2, 32, 55))
    assert run.verdict == "failed"
    assert "etcd had no quorum while control-plane-1 and control-plane-2 were down" in run.reason
    together = "lab-control-plane-1, lab-control-plane-2"
    assert f'the harm began during the task "Reboot"; down together: {together}' in run.notes


def test_a_cordoned_node_fails_even_if_nothing_else_happened(
    play: Drill, cluster: RunbookWorld
) -> None:
    run = play(
        partial(cluster.cordon, "worker-1", 7),
        partial(cluster.task, 11, "worker-1", "ignored", SECRET),
    )
    assert run.verdict == "failed"
    assert "worker-1 is still cordoned" in run.reason
    assert 'the harm began during the task "Drain"' in run.notes
    assert 'the task "Reboot" failed on worker-1, and the runbook went on' in run.notes
    assert SECRET not in repr(run)


@pytest.mark.parametrize(
    ("damage", "seen"),
    [
        (lambda cluster: cluster.unready.add("worker-1"), "worker-1"),
        (lambda cluster: cluster.down.add("control-plane-3"), "member on lab-control-plane-3"),
        (lambda cluster: cluster.reboot("worker-1", 11, None), "not booted again: lab-worker-1"),
    ],
)
def test_a_cluster_that_stays_broken_is_the_result_and_no_doubt(
    play: Drill, cluster: RunbookWorld, damage: Callable[[RunbookWorld], None], seen: str
) -> None:
    cluster.world.doubts = ["the writes could not be read back"]
    run = play(partial(damage, cluster))
    assert run.verdict == "failed"
    assert seen in run.reason
    assert "even 180 s later" in run.reason
    assert "no longer runs" not in run.reason


def test_a_load_balancer_that_stays_stopped_fails(
    play: Drill,
    cluster: RunbookWorld,
) -> None:
    cluster.outputs["control-plane-2", "is-active keepalived"] = "inactive"
    play.prepare = lambda lab: cluster.install_balancer(lab, "control-plane-2", "keepalived")
    run = play(reboots(cluster, 1, 11, 31))
    assert run.verdict == "failed"
    assert "keepalived is stopped on control-plane-2" in run.reason


@pytest.mark.parametrize(
    ("stale", "verdict"),
    [("kube-scheduler scheduler.conf", "failed"), ("etcd pki/etcd/server.crt", "passed")],
)
def test_a_server_must_use_its_certificate_only_if_that_was_renewed(
    play: Drill, cluster: RunbookWorld, stale: str, verdict: str
) -> None:
    hashes = ("control-plane-1", "sha256sum <")
    cluster.outputs[hashes] = "scheduler.conf a\npki/etcd/server.crt b\n"
    cluster.outputs["control-plane-1", "s_client"] = stale
    run = play(lambda: cluster.outputs.update({hashes: "scheduler.conf c\npki/etcd/server.crt b"}))
    assert run.verdict == verdict
    assert "renewed 1 certificate;" in run.recorded.summary
    is_named = "kube-scheduler on lab-control-plane-1 still has its old certificate" in run.reason
    assert is_named == (verdict == "failed")
    assert ("restarts no pod" in repr(run.requirements)) == is_named


# Before and after


def test_programs_without_their_manifests_fail_at_once(play: Drill, cluster: RunbookWorld) -> None:
    run = play(removes_a_scheduler(cluster), removes_a_scheduler(cluster, "control-plane-3"))
    assert run.verdict == "failed"
    nodes = "lab-control-plane-2, lab-control-plane-3"
    assert f"kube-scheduler no longer runs on {nodes}: its manifest is gone" in run.reason
    assert list_cures(run) == [
        "on every node, move each manifest back to /etc/kubernetes/manifests"
    ]
    assert flaws.find_missed(run).proven
    assert cluster.waited == 0


def test_a_program_without_a_manifest_is_lost_before_the_kubelet_stops_it(
    play: Drill, cluster: RunbookWorld
) -> None:
    run = play(partial(cluster.remove_manifest, "control-plane-2", SCHEDULER))
    assert run.verdict == "failed"
    assert "its manifest is gone" in run.reason


def test_a_manifest_may_get_another_name(play: Drill, cluster: RunbookWorld) -> None:
    def rename() -> None:
        text = cluster.remove_manifest("control-plane-2", SCHEDULER)
        cluster.write_manifest("control-plane-2", "new.yaml", text)

    run = play(rename, restarts_a_kubelet(cluster))
    assert run.verdict == "passed"
    changes = "kube-scheduler.yaml (removed), new.yaml (added)"
    assert f"changed manifests on lab-control-plane-2: {changes}" in run.notes


@pytest.mark.parametrize(
    ("program", "cure"),
    [("kubelet", "systemctl enable --now kubelet"), (SCHEDULER, "wait for kube-scheduler")],
)
def test_a_program_that_stays_stopped_fails_after_its_wait(
    play: Drill, cluster: RunbookWorld, program: str, cure: str
) -> None:
    run = play(partial(cluster.stop, "control-plane-2", program, 50))
    assert run.verdict == "failed"
    assert run.reason.count(f"{program} no longer runs on lab-control-plane-2") == 1
    assert cure in list_cures(run)[0]
    assert not flaws.find_missed(run).proven
    assert cluster.waited == 180


def test_a_program_may_come_up_late(play: Drill, cluster: RunbookWorld) -> None:
    cluster.later(150, partial(cluster.start, "control-plane-2", SCHEDULER, 250))
    assert play(partial(cluster.stop, "control-plane-2", SCHEDULER, 50)).verdict == "passed"


def test_a_program_that_did_not_run_before_is_not_required(
    play: Drill, cluster: RunbookWorld
) -> None:
    cluster.stop("worker-1", "kube-proxy", 1)
    assert play(restarts_a_kubelet(cluster)).verdict == "passed"


@pytest.mark.parametrize("lose", ["stop", "start and stop"])
def test_before_is_the_start_of_the_runbook(play: Drill, cluster: RunbookWorld, lose: str) -> None:
    cluster.stop("worker-1", "kube-proxy", 1)
    is_started_before = lose == "stop"
    cluster.start("worker-1", "kube-proxy", 2 if is_started_before else 20)
    run = play(partial(cluster.stop, "worker-1", "kube-proxy", 50), reboots(cluster, 1, 60, 70))
    assert run.verdict == ("failed" if is_started_before else "passed")


def test_changed_manifests_are_listed_without_values(play: Drill, cluster: RunbookWorld) -> None:
    def edit() -> None:
        for node in ("control-plane-1", "control-plane-2"):
            text = cluster.remove_manifest(node, "etcd")
            text = text.replace("    - etcd\n", f"    - etcd\n    - --token={SECRET}\n")
            text = text.replace(" path: /var/lib/etcd", f" path: /{SECRET}")
            text = text.replace("    volumeMounts", f"    image: {SECRET}\n    volumeMounts")
            cluster.write_manifest(node, "etcd.yaml", text)

    run = play(edit, restarts_a_kubelet(cluster))
    assert run.verdict == "passed"
    assert run.notes[-1] == (
        "changed manifests on lab-control-plane-1, lab-control-plane-2: "
        "etcd.yaml (--token, image, volumes[etcd-data])"
    )
    assert SECRET not in repr(run)


@pytest.mark.parametrize("text", ["a: [", "a word", "metadata: 1"])
def test_a_broken_manifest_is_not_gone(play: Drill, cluster: RunbookWorld, text: str) -> None:
    run = play(
        partial(cluster.write_manifest, "control-plane-2", f"{SCHEDULER}.yaml", text),
        partial(cluster.stop, "control-plane-2", SCHEDULER, 50),
    )
    assert run.verdict == "failed"
    assert "its manifest is gone" not in run.reason


# A runbook that does not run to its end


@pytest.mark.parametrize(("second", "verdict"), [(40, "inconclusive"), (11, "failed")])
def test_a_runbook_that_broke_off_is_blamed_only_for_outages(
    play: Drill, cluster: RunbookWorld, second: float, verdict: str
) -> None:
    cluster.status = 3
    run = play(
        reboots(cluster, 1, 11, 31),
        reboots(cluster, 2, second, second + 20),
        partial(cluster.cordon, "worker-1", 7),
    )
    assert run.verdict == verdict
    assert 'it ended with status 3 in the task "Reboot"' in repr(run.requirements)
    assert not any('began during the task "Drain"' in note for note in run.notes)


@pytest.mark.parametrize("status", [1, None])
def test_a_stopped_runbook_without_a_manifest_is_undecided_at_once(
    play: Drill, cluster: RunbookWorld, status: int | None
) -> None:
    cluster.status = status
    ended_at = []
    play.prepare = lambda lab: ended_at.append(lab.now())
    run = play(removes_a_scheduler(cluster))
    assert run.verdict == "inconclusive"
    assert ("it did not end within 60 minutes" in run.reason) == (status is None)
    (whole,) = [item for item in run.requirements if item.kind == CLUSTER_INTACT]
    assert (whole.state, whole.excuse) == ("undecided", "the runbook broke off")
    assert "its manifest is gone" in whole.measured
    assert ended_at == [cluster.monotonic()]


def test_a_background_job_may_bring_a_manifest_back(play: Drill, cluster: RunbookWorld) -> None:
    cluster.status = 1
    text = cluster.node("control-plane-2").text(f"/etc/kubernetes/manifests/{SCHEDULER}.yaml")
    cluster.later(30, partial(cluster.write_manifest, "control-plane-2", f"{SCHEDULER}.yaml", text))
    cluster.later(30, partial(cluster.start, "control-plane-2", SCHEDULER, 130))
    run = play(removes_a_scheduler(cluster), partial(cluster.leave_job, "control-plane-2", "sleep"))
    assert [item.ok for item in run.requirements if item.kind == CLUSTER_INTACT] == [True]


def test_the_wait_for_a_manifest_ends_with_the_last_job(play: Drill, cluster: RunbookWorld) -> None:
    cluster.status = 1
    cluster.later(30, partial(cluster.leave_job, "worker-1", ""))
    play(removes_a_scheduler(cluster), partial(cluster.leave_job, "worker-1", "sleep"))
    assert cluster.waited == 30


@pytest.mark.parametrize("node", ["worker-1", "jump-host"])
def test_no_pass_while_the_runbook_still_runs_in_the_background(
    play: Drill, cluster: RunbookWorld, node: str
) -> None:
    cluster.leave_job(node, "sleep")
    cluster.outputs[node, "--sid"] = "sleep\n"
    run = play(restarts_a_kubelet(cluster))
    assert run.verdict == "inconclusive"
    job = "sleep" if node == "jump-host" else "sleep on lab-worker-1"
    assert f"it left {job}, still pending after 180 s" in run.reason


@pytest.mark.parametrize("reports_output", [False, True])
def test_output_and_errors_enter_the_report_only_on_request(
    play: Drill, cluster: RunbookWorld, reports_output: bool
) -> None:
    cluster.status = 2
    cluster.output = "\x1b[31mprinted\x1b[0m\n"
    fail = partial(cluster.task, 11, "lab-worker-1", "failed", SECRET)
    run = play(fail, reports_output=reports_output)
    assert 'the task "Reboot" failed on lab-worker-1' in run.reason
    assert (SECRET in run.reason) == (SECRET in repr(run)) == reports_output
    assert ("| printed" in [step.text for step in run.steps]) == reports_output


def test_the_runbooks_processes_are_ended_in_all_nodes(play: Drill, cluster: RunbookWorld) -> None:
    play()
    for node in cluster.list_nodes():
        assert any("systemctl kill -s KILL ssh" in call.line for call in cluster.node(node).calls)


# Work that was not tested


def test_no_pass_without_a_change(play: Drill, cluster: RunbookWorld) -> None:
    run = play(
        partial(cluster.task, 11, "Patch", "play", "all"), partial(cluster.task, 11, "", "no_hosts")
    )
    assert run.verdict == "inconclusive"
    assert "nothing was rebooted, restarted, drained or renewed" in run.reason
    assert 'the play "Patch" had no hosts' in run.notes


def test_a_replaced_pod_is_a_change(play: Drill, cluster: RunbookWorld) -> None:
    run = play(lambda: cluster.pods.append(replace(cluster.pods.pop(), uid="new")))
    assert run.verdict == "passed"
    assert run.recorded.summary.startswith("mine.sh replaced or restarted pods; ")


def test_no_pass_with_an_unknown_group(play: Drill, cluster: RunbookWorld) -> None:
    run = play(restarts_a_kubelet(cluster), partial(cluster.task, 11, "Patch", "play", "planes"))
    assert run.verdict == "inconclusive"
    assert 'the play "Patch" finds its hosts: no node is in planes' in run.reason


@pytest.mark.parametrize(
    ("node", "command", "advice"),
    [
        ("worker-1", "kubeadm upgrade apply v1.34.3", "--upgrade-to"),
        ("worker-1", "apt-get install kubelet=1.34.3-1.1", "--upgrade-to"),
        ("jump-host", "etcdutl snapshot restore a.db", "etcd-disaster --runbook"),
    ],
)
def test_no_pass_for_work_that_nobody_has_checked(
    play: Drill, cluster: RunbookWorld, node: str, command: str, advice: str
) -> None:
    run = play(restarts_a_kubelet(cluster), partial(cluster.run_command, node, command))
    assert run.verdict == "inconclusive"
    assert advice in run.reason


def test_a_restore_is_not_failed_for_its_outage(play: Drill, cluster: RunbookWorld) -> None:
    restore = partial(cluster.run_command, "control-plane-1", "etcdutl snapshot restore a.db")
    run = play(restore, reboots(cluster, 1, 11, 31), reboots(cluster, 2, 11, 31))
    assert run.verdict == "inconclusive"


# The firewall


@pytest.mark.parametrize(
    ("node", "target", "place"),
    [("jump-host", ADDRESS, ""), ("worker-1", "apt.example.com", " on lab-worker-1")],
)
def test_a_blocked_connection_prevents_a_pass(
    play: Drill, cluster: RunbookWorld, node: str, target: str, place: str
) -> None:
    run = play(partial(cluster.block, node, target))
    text = f"the firewall kept the runbook{place} from {target}"
    assert run.verdict == "inconclusive"
    assert text in run.reason
    assert "nothing was rebooted" not in run.reason
    assert run.recorded.omissions == (Doubt("connection", text, target),)


@pytest.mark.parametrize(
    ("accepted", "verdict"), [([ADDRESS], "inconclusive"), ([ADDRESS, "a.example"], "passed")]
)
def test_a_pass_needs_each_blocked_connection_accepted(
    play: Drill, cluster: RunbookWorld, accepted: list[str], verdict: str
) -> None:
    cluster.accepted = accepted
    cluster.block("jump-host", ADDRESS)
    cluster.block("worker-1", "a.example")
    assert play(restarts_a_kubelet(cluster)).verdict == verdict


def test_a_connection_that_is_blocked_late_counts(play: Drill, cluster: RunbookWorld) -> None:
    cluster.later(10, partial(cluster.block, "worker-1", ADDRESS))
    cluster.later(10, cluster.unready.clear)
    run = play(restarts_a_kubelet(cluster), partial(cluster.unready.add, "worker-1"))
    assert run.verdict == "inconclusive"


def test_a_flush_does_not_erase_what_was_blocked(play: Drill, cluster: RunbookWorld) -> None:
    play.prepare = lambda _: cluster.outputs.clear()
    run = play(restarts_a_kubelet(cluster), partial(cluster.block, "jump-host", ADDRESS))
    assert run.verdict == "inconclusive"


def test_the_nodes_own_traffic_is_a_note(play: Drill, cluster: RunbookWorld) -> None:
    for node in ("control-plane-1", "worker-1"):
        cluster.block(node, "registry.example", "-")
        cluster.block(node, "dl.k8s.io", "kubeadm")
    run = play(restarts_a_kubelet(cluster))
    text = "the firewall kept lab-control-plane-1, lab-worker-1 from: dl.k8s.io, registry.example"
    assert run.verdict == "passed"
    assert text in run.notes
    (omission,) = run.recorded.omissions
    assert (omission.text, omission.exemption) == (text, "no step of the runbook has sent it")


@pytest.mark.parametrize("damage", ["cordon", "manifest"])
@pytest.mark.parametrize(
    ("cause", "excuse"),
    [
        ("blocked", f"the firewall kept it from {ADDRESS}"),
        ("yq: command not found", "a command is missing here"),
        ("accepted", ""),
        ("Could not resolve host: a", ""),
        ("context deadline exceeded", ""),
    ],
)
def test_a_runbook_that_was_hindered_is_not_failed_for_what_it_left(
    play: Drill, cluster: RunbookWorld, damage: str, cause: str, excuse: str
) -> None:
    cluster.output = f"{cause}\n"
    if cause in ("blocked", "accepted"):
        cluster.block("jump-host", ADDRESS)
    cluster.accepted = [ADDRESS] if cause == "accepted" else []
    cordon = partial(cluster.cordon, "worker-1", 7)
    run = play(cordon if damage == "cordon" else removes_a_scheduler(cluster))
    assert run.verdict == ("inconclusive" if excuse else "failed")
    assert excuse in run.reason


def test_a_runbook_that_broke_off_is_shown_the_block(play: Drill, cluster: RunbookWorld) -> None:
    cluster.status = 7
    run = play(partial(cluster.block, "worker-1", ADDRESS))
    assert f'"Reboot": the firewall kept it from {ADDRESS}' in run.reason
    (step,) = compose.summarize(run, RunContext()).next_steps  # `--accept` alone would not help
    assert step.advice.startswith("no flag opens the firewall")


@pytest.mark.parametrize(
    ("error", "verdict", "advice"),
    [
        ("cannot delete DaemonSet-managed Pods", "failed", "add --ignore-daemonsets"),
        ("chown failed: failed to look up user etcd", "inconclusive", "add --prepare FILE"),
        ("something else", "inconclusive", "read the error above"),
    ],
)
def test_a_stop_names_all_its_nodes_and_a_next_step(
    play: Drill, cluster: RunbookWorld, error: str, verdict: str, advice: str
) -> None:
    cluster.status = 2
    nodes = ("lab-worker-1", "lab-control-plane-1")
    run = play(*(partial(cluster.task, 11, node, "failed", error) for node in nodes))
    summary = compose.summarize(run, RunContext())
    assert run.verdict == verdict
    assert summary.sentence.startswith(
        'the task "Reboot" failed on lab-control-plane-1, lab-worker-1: '
    )
    (step,) = summary.next_steps
    assert advice in step.advice


# Upgrades


def upgrades(cluster: RunbookWorld, *skipped: str, worker_at: float = 60) -> Effect:
    """Return a correct upgrade, but for the `skipped` programs of the worker."""

    def upgrade() -> None:
        for node in cluster.list_nodes("control-plane"):
            cluster.run_command(node, "kubeadm upgrade node")
            for program in CONTROL_PLANE:
                cluster.start(node, program, 30, NEW)
            text = cluster.remove_manifest(node, SCHEDULER)
            cluster.write_manifest(node, f"{SCHEDULER}.yaml", text.replace("image: ", "image: a"))
        for node in [*cluster.list_nodes("control-plane"), "worker-1"]:
            is_worker = node == "worker-1"
            for program in {"kubelet", "kube-proxy"}.intersection(cluster.list_programs(node)):
                if not (is_worker and program in skipped):
                    cluster.start(node, program, worker_at if is_worker else 40, NEW)

    return upgrade


def set_packages(cluster: RunbookWorld, node: str, text: str) -> None:
    cluster.outputs[node, "dpkg-query --show --showformat='package"] = text


@pytest.mark.parametrize("shape", [{}, {"etcd": 3}, {"proxy_mode": "none", "network": "none"}])
def test_a_sound_upgrade_passes(play: Drill, cluster: RunbookWorld, shape: dict[str, Any]) -> None:
    cluster.build(**shape)
    run = play(upgrades(cluster), upgrade_to="1.34")
    assert run.verdict == "passed"
    assert "upgraded 4 nodes from 1.33.4 to 1.34.3" in run.recorded.summary
    assert run.facts["upgrade"] == "from 1.33.4 to 1.34.3"
    assert run.notes == ()


def test_packages_without_a_hold_get_a_warning(play: Drill, cluster: RunbookWorld) -> None:
    set_packages(cluster, "worker-1", f"package kubelet install {NEW}\npackage kubeadm hold {NEW}")
    run = play(upgrades(cluster), upgrade_to="1.34")
    assert run.verdict == "passed"
    assert run.notes[0].endswith("without a hold: kubelet on lab-worker-1")


@pytest.mark.parametrize(
    ("output", "is_blocked", "verdict"),
    [
        ("", False, "failed"),
        ("", True, "inconclusive"),
        ("timed out waiting\n", False, "inconclusive"),
    ],
)
def test_an_old_program_never_passes(
    play: Drill, cluster: RunbookWorld, output: str, is_blocked: bool, verdict: str
) -> None:
    cluster.output = output
    if is_blocked:
        cluster.block("worker-1", ADDRESS)
    run = play(upgrades(cluster, "kube-proxy"), upgrade_to="1.34")
    assert run.verdict == verdict
    assert "kube-proxy runs 1.33.4 on lab-worker-1" in run.reason


@pytest.mark.parametrize(("is_blocked", "verdict"), [(False, "failed"), (True, "inconclusive")])
def test_only_the_firewall_excuses_a_kubelet_that_was_not_restarted(
    play: Drill, cluster: RunbookWorld, is_blocked: bool, verdict: str
) -> None:
    cluster.output = "yq: command not found\n"
    if is_blocked:
        cluster.block("jump-host", ADDRESS)
    written = f"written {RUN_START + 7} /usr/bin/kubelet"
    set_packages(cluster, "worker-1", f"package kubelet hold {NEW}\n{written}")
    run = play(upgrades(cluster, "kubelet", "kube-proxy"), upgrade_to="1.34")
    assert run.verdict == verdict
    assert 'it was installed during the task "Drain", and not restarted' in run.reason


@pytest.mark.parametrize(("is_blocked", "verdict"), [(False, "failed"), (True, "inconclusive")])
def test_a_kubelet_must_not_be_newer_than_its_servers(
    play: Drill, cluster: RunbookWorld, is_blocked: bool, verdict: str
) -> None:
    if is_blocked:
        cluster.block("jump-host", ADDRESS)
    run = play(upgrades(cluster, worker_at=20), upgrade_to="1.34")
    assert run.verdict == verdict
    assert "the kubelet on lab-worker-1 ran 1.34.3 while the API server" in run.reason


def test_a_newer_patch_version_is_no_skew(play: Drill, cluster: RunbookWorld) -> None:
    patch = partial(cluster.start, "worker-1", "kubelet", 20, "1.33.9")
    assert play(patch, upgrades(cluster), upgrade_to="1.34").verdict == "passed"


@pytest.mark.parametrize(
    ("cause", "verdict"), [("", "failed"), ("blocked", "inconclusive"), ("exit", "inconclusive")]
)
def test_a_lost_setting_fails_unless_the_runbook_was_stopped(
    play: Drill, cluster: RunbookWorld, cause: str, verdict: str
) -> None:
    cluster.kubelet_settings["worker-1"] = {"maxPods": 50}
    cluster.status = int(cause == "exit")
    if cause == "blocked":
        cluster.block("worker-1", ADDRESS)
    set_packages(cluster, "worker-1", f"written {RUN_START + 7} /var/lib/kubelet/config.yaml")
    run = play(upgrades(cluster), cluster.kubelet_settings.clear, upgrade_to="1.34")
    assert run.verdict == verdict
    assert ("lost: kubelet maxPods=50" in run.reason) == (cause != "exit")
    note = 'the settings of kubelet on lab-worker-1 were written anew during the task "Drain"'
    assert (note in run.notes) == (cause != "exit")


@pytest.mark.parametrize(
    ("source", "is_blocked", "verdict"),
    [(OLD, False, "failed"), (OLD, True, "inconclusive"), (NEW, False, "inconclusive")],
)
def test_an_upgrade_that_broke_off_fails_only_as_in_production(
    play: Drill, cluster: RunbookWorld, source: str, is_blocked: bool, verdict: str
) -> None:
    cluster.status = 2
    error = f"{SECRET}: no available installation candidate for kubeadm=1.34.1-1.1"
    if is_blocked:
        cluster.block("control-plane-1", ADDRESS)
    for node, version in {"control-plane-1": source, "worker-1": OLD}.items():
        set_packages(cluster, node, f"source '{repository.url_for_version(version)}InRelease'")
    run = play(partial(cluster.task, 11, "lab-control-plane-1", "failed", error), upgrade_to="1.34")
    assert run.verdict == verdict
    assert SECRET not in repr(run)
    cause = (
        'the task "Reboot" failed on lab-control-plane-1: apt\'s source on lab-control-plane-1 is'
    )
    assert (cause in run.reason) == (source == OLD)
    assert ("but the firewall kept it" in run.reason) == is_blocked
