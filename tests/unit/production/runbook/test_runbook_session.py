"""How a cluster is prepared for a runbook, and what is recorded of the runbook's run."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import run_world
import runbook_world as worlds
from fake_node import Call, FakeNode
from runbook_world import NEW, NEW_IMAGE, OLD, UPGRADE, RunbookWorld

from kubedrill.drill.judge.findings import omissions
from kubedrill.drill.probes import own_service
from kubedrill.drill.results.doubts import Doubt
from kubedrill.drill.results.run import FaultSpan, Phase
from kubedrill.production.runbook import loading, manifests
from kubedrill.production.runbook.checks.runbook_session import RunbookSession
from kubedrill.production.runbook.inventory import InventoryNode
from kubedrill.production.runbook.preparation import HOME
from kubedrill.production.runbook.upgrades import repository
from kubedrill.production.runbook.work import Work
from kubedrill.system.errors import InvalidSpec, KubedrillError

world = run_world.world  # a fixture
runbook_world = worlds.runbook_world  # a fixture
PLANE = "control-plane-1"
WORKER = "worker-1"


class Bench:
    """A session on one control plane and one worker, in a run that gets no verdict."""

    def __init__(self, cluster: RunbookWorld) -> None:
        cluster.build(planes=1)
        self.cluster = cluster
        self.checked_work: list[Work] = []

    def begin(self, effects: Callable[[], object] = lambda: None, **options: Any) -> RunbookSession:
        self.lab = self.cluster.create_lab(effects)
        session = RunbookSession(
            self.lab, self.cluster.script(**options), self.checked_work, self.cluster.tools
        )
        session.begin()
        return session

    def run(self, effects: Callable[[], object] = lambda: None, **options: Any) -> RunbookSession:
        session = self.begin(effects, **options)
        session.run()
        return session

    def refuse(self, name: str, command: str = "") -> None:
        """Let a node fail each command that contains this text."""

        self.cluster.node(name).refused = [command]

    def has_printed(self, text: str) -> bool:
        return any(line.endswith(text) for line in self.cluster.messages)


@pytest.fixture
def cluster(runbook_world: RunbookWorld) -> RunbookWorld:
    return runbook_world


@pytest.fixture
def bench(cluster: RunbookWorld) -> Bench:
    return Bench(cluster)


def change_loaded(cluster: RunbookWorld, **fields: Any) -> None:
    """Give the loaded runbook what only Ansible could find in a playbook."""
    cluster.tools = replace(
        cluster.tools, load=lambda *given: replace(loading.load(*given), **fields)
    )


# Preparation


@pytest.mark.parametrize(
    ("balancer", "floats", "endpoint"),
    [(False, False, "172.28.0.11"), (True, False, "172.28.0.2"), (True, True, "floating")],
)
def test_placeholders_become_addresses(
    cluster: RunbookWorld,
    balancer: bool,
    floats: bool,
    endpoint: str,
) -> None:
    cluster.build(planes=1, balancer=balancer)
    lab = cluster.create_lab()
    if floats:
        cluster.install_balancer(lab, PLANE, "keepalived", floating=("10.0.0.1",))
        endpoint = lab.endpoint.addresses.floating
    runbook = cluster.script(arguments=("{worker-1}", "{endpoint}", "{own}"))
    session = RunbookSession(lab, runbook, (), cluster.tools, {"own": "a value"})
    assert session.runbook.arguments == ("172.28.0.101", endpoint, "a value")


def test_a_session_knows_of_nothing_before_its_runbook_runs(cluster: RunbookWorld) -> None:
    session = RunbookSession(cluster.create_lab(), cluster.script(), (), cluster.tools)
    assert (session.offer, session.problem, session.output) == (None, "", "")
    assert (session.records.start_timestamp, session.ended_at) == (0, 0)
    assert session.list_unchecked_work() == []
    assert session.list_lost_programs() == []
    with pytest.raises(AssertionError, match="call `begin` first"):
        session.run()


def test_the_runbook_is_loaded_for_the_nodes_and_the_checked_work(
    bench: Bench,
) -> None:
    def check(runbook: Any, files: Any, nodes: Any, checked_work: Any, say: Any) -> Any:
        assert nodes == [
            InventoryNode("lab-control-plane-1", PLANE, "control-plane", "172.28.0.11"),
            InventoryNode("lab-worker-1", WORKER, "worker", "172.28.0.101"),
        ]
        assert checked_work == [Work.RESTORE]
        say("loading")
        return loading.load(runbook, files, nodes, checked_work, say)

    bench.cluster.tools = replace(bench.cluster.tools, load=check)
    bench.checked_work = [Work.RESTORE]
    bench.begin()
    assert bench.has_printed("loading")


def test_a_runbook_that_is_refused_changes_no_node(bench: Bench, cluster: RunbookWorld) -> None:
    with pytest.raises(InvalidSpec, match="no node worker-7"):
        bench.begin(arguments=("{worker-7}",))
    assert cluster.node(WORKER).calls == []
    assert not cluster.docker.has_jump_host


def test_a_preparation_that_fails_leaves_no_jump_host(bench: Bench, cluster: RunbookWorld) -> None:
    bench.refuse(WORKER, "prepare.sh")
    with pytest.raises(KubedrillError, match="no response"):
        bench.begin()
    assert not cluster.docker.has_jump_host


def test_each_step_is_announced(bench: Bench, cluster: RunbookWorld) -> None:
    def answer(node: FakeNode, call: Call) -> None:
        if node.role == "worker" and "prepare.sh" in call.line:
            cluster.pass_time(3)

    cluster.answers = answer
    cluster.pass_time(10)
    session = bench.run()
    session.await_background_jobs()
    session.end()
    assert bench.has_printed(f"fetching sshd for lab-{PLANE}")
    assert bench.has_printed("reach only the cluster from now on (after 3.0 s)")
    assert bench.has_printed("running mine.sh")
    assert bench.has_printed("the runbook has ended")
    assert cluster.shown_waits == [
        "waiting for the nodes to be prepared",
        "waiting for the runbook",
        "waiting for the runbook's background jobs to end",
        "waiting for the runbook to end in all nodes",
    ]
    assert not cluster.docker.has_jump_host


def test_what_was_left_out_or_replaced_is_noted(
    bench: Bench,
    cluster: RunbookWorld,
) -> None:
    cluster.script().file.with_name("production").write_text("current-context: production\n")
    change_loaded(bench.cluster, notes=["replaced:\x1bansible_host"])
    bench.begin()
    assert bench.lab.record.notes == [
        "left out of the runbook's directory: production (a kubeconfig)",
        "replaced: ansible_host",
    ]


def test_an_upgrade_gets_the_packages_and_images_of_its_version(
    bench: Bench, cluster: RunbookWorld
) -> None:
    substitutes = replace(UPGRADE.old_store, etcd_tag="3.7.3", dns_tag="v1.15.0")
    cluster.upgrade = replace(UPGRADE, old_store=substitutes)
    coredns = "registry.k8s.io/coredns/coredns:v1.12.0"
    cluster.outputs["jump-host", "config images list"] = coredns
    cluster.outputs[PLANE, "get configmap kubeadm-config"] = (
        '{"data": {"ClusterConfiguration": "{}"}}'
    )
    bench.begin(upgrade_to="1.34")
    assert bench.has_printed("finding 1.34 for lab")
    assert any(call.argv[-2:] == (OLD, NEW) for call in cluster.jump_host.calls)
    for node in map(cluster.node, (PLANE, WORKER)):
        commands = [call.argv for call in node.calls]
        assert ("crictl", "pull", NEW_IMAGE) in commands
        assert any(argv[-1] == repository.url_for_version(OLD) for argv in commands)
        assert "172.28.0.4" in node.text("/etc/containerd/certs.d/registry.k8s.io/hosts.toml")
    assert any(f"coredns={coredns}" in call.argv for call in cluster.node(PLANE).calls)
    assert [bind.split(":")[0] for bind in cluster.docker.binds] == ["old-store", "new-store"]
    for name in (WORKER, "jump-host"):
        assert f"172.28.0.4 {repository.HOST}\n" in cluster.node(name).text(f"{HOME}/hosts")
    assert bench.has_printed(f"that of {OLD}, and {repository.url_for_version(NEW)} has {NEW}")
    assert bench.lab.record.notes == [
        "etcd and CoreDNS kept the same binaries: these nodes lack the official images"
    ]


# The run


def test_a_runbook_is_ended_after_an_hour(bench: Bench, cluster: RunbookWorld) -> None:
    cluster.status = None
    session = bench.run()
    assert cluster.waited == 3600
    assert not cluster.docker.has_jump_host
    assert bench.has_printed("the runbook has ended: " + session.problem)
    assert session.problem == "it did not end within 60 minutes"
    assert session.find_hindrance() == "the runbook broke off"


def test_the_timeline_lacks_the_shortest_tasks(bench: Bench, cluster: RunbookWorld) -> None:
    for time, task in ((10, "Blink"), (10.04, "Drain"), (50, "Reboot")):
        cluster.task(time, task)
    bench.run()
    assert [task.name for task in bench.lab.record.tasks] == ["Drain", "Reboot"]
    assert bench.lab.record.tasks[-1] == Phase("Reboot", 50, 100)


def test_output_is_shown_without_colors_and_empty_lines(
    bench: Bench, cluster: RunbookWorld, capsys: pytest.CaptureFixture[str]
) -> None:
    cluster.status = 2
    cluster.output = "\x1b[31mone\x1b[0m\n\ntwo\x07three\n"
    cluster.task(10, "Drain")
    cluster.task(11, WORKER, "failed", "a secret")
    session = bench.run()
    assert [line.strip() for line in capsys.readouterr().out.splitlines()] == [
        "| one",
        "| two three",
        '| the task "Drain" failed on worker-1: a secret',
    ]
    assert session.problem == 'the task "Drain" failed on worker-1'


@pytest.mark.parametrize(
    ("tasks", "place"), [([], ""), (["One", "Two", "Three"], ' in the task "Three"')]
)
def test_a_script_that_fails_is_shown_its_last_task(
    bench: Bench, cluster: RunbookWorld, tasks: list[str], place: str
) -> None:
    cluster.status = 1
    for task in tasks:
        cluster.task(10, task)
    assert bench.run().problem == f"it ended with status 1{place}"


def test_a_playbook_breaks_off_at_its_last_failure_that_was_not_ignored(
    bench: Bench, cluster: RunbookWorld
) -> None:
    cluster.status = 2
    for task, kind in (("One", "failed"), ("Two", "failed"), ("Three", "ignored")):
        cluster.task(10, task)
        cluster.task(10, WORKER, kind)
    assert bench.run().problem.startswith('the task "Two" failed')


def test_a_runbook_ends_with_its_last_job(bench: Bench, cluster: RunbookWorld) -> None:
    cluster.later(30, partial(cluster.leave_job, WORKER, ""))
    cluster.later(30, partial(cluster.block, WORKER, "a.example"))
    session = bench.run(partial(cluster.leave_job, WORKER, "sleep"))
    session.await_background_jobs()
    assert (session.problem, session.ended_at) == ("", 130)
    assert session.describe_block() == "the firewall kept it from a.example"


@pytest.mark.parametrize("is_running", [False, True])
def test_a_silent_node_may_have_jobs_unless_it_is_off(
    bench: Bench, cluster: RunbookWorld, is_running: bool
) -> None:
    session = bench.run()
    bench.refuse(WORKER)
    if not is_running:
        cluster.node(WORKER).stop()
    session.await_background_jobs()
    pending = "it left jobs that could not be listed on lab-worker-1, still pending after 180 s"
    assert session.problem == (pending if is_running else "")


# What the runbook did


def test_a_node_that_is_down_hides_nothing_of_the_others(
    bench: Bench, cluster: RunbookWorld
) -> None:
    session = bench.run()
    cluster.node(PLANE).stop()
    cluster.run_command(WORKER, "kubeadm upgrade node")
    cluster.block(WORKER, "a.example")
    cluster.write_manifest(WORKER, "new.yaml", "kind: Pod")
    session.record_histories()
    assert session.list_unchecked_work() == [Work.UPGRADE]
    assert [item.name for item in bench.lab.record.omissions] == ["a.example"]
    assert bench.lab.record.notes == ["changed manifests on lab-worker-1: new.yaml (added)"]


@pytest.mark.parametrize(
    ("command", "records"),
    [
        ("lookout.log", "blocked connections"),
        (manifests.DIRECTORY, "manifests"),
        ("cat calls", "commands"),
    ],
)
def test_a_running_node_that_cannot_be_read_prevents_a_pass(
    bench: Bench, command: str, records: str
) -> None:
    session = bench.run()
    bench.refuse(WORKER, command)
    session.list_unchecked_work()
    session.record_histories()
    (requirement,) = omissions.list_requirements(bench.lab.record.omissions, ())
    assert requirement.measured == f"the {records} of lab-worker-1 could not be read"
    assert (requirement.state, requirement.rule["name"]) == ("undecided", "unread:worker-1")


def test_nodes_outside_the_limit_are_named_and_prevent_a_pass(
    bench: Bench,
) -> None:
    change_loaded(bench.cluster, omissions=[Doubt("limit", "leaves out worker-2", "limit")])
    bench.run().record_histories()
    (requirement,) = omissions.list_requirements(bench.lab.record.omissions, ())
    assert (requirement.state, requirement.rule["name"]) == ("undecided", "limit")


@pytest.mark.parametrize(
    ("output", "names"),
    [
        ("all nodes are patched", []),
        ("./a.sh: line 4: hunter2: command not found", ["missing:command"]),
        ("Failed to restart shop.service: Unit shop.service not found.", ["missing:service"]),
        ("./a.sh: line 2: /opt/reboot-all: No such file or directory", ["missing:file"]),
    ],
)
def test_a_step_that_a_script_could_not_take_is_an_omission(
    bench: Bench, output: str, names: list[str]
) -> None:
    session = bench.run()
    session.runbook = replace(session.runbook, file=Path("a.sh"))
    session.output = output
    session.note_skipped_parts()
    assert omissions.list_open(omissions.list_requirements(bench.lab.record.omissions, ())) == names


def test_a_later_read_makes_up_for_one_that_failed(bench: Bench, cluster: RunbookWorld) -> None:
    session = bench.run(lambda: bench.refuse(WORKER, "lookout.log"))
    cluster.node(WORKER).refused = []
    session.record_histories()
    assert bench.lab.requirements == []


@pytest.mark.parametrize("upgrade_to", ["", "1.34"])
def test_changed_manifests_are_background_only_in_an_upgrade(
    bench: Bench, cluster: RunbookWorld, upgrade_to: str
) -> None:
    add_manifest = partial(cluster.write_manifest, WORKER, "new.yaml", "kind: Pod")
    bench.run(add_manifest, upgrade_to=upgrade_to).record_histories()
    change = "changed manifests on lab-worker-1: new.yaml (added)"
    assert bench.lab.record.notes == [change]
    assert bench.lab.record.background == ([change] if upgrade_to else [])


def test_the_commands_of_nodes_stay_on_their_own_lines(bench: Bench, cluster: RunbookWorld) -> None:
    cluster.outputs[PLANE, "cat calls"] = "one"
    cluster.outputs[WORKER, "cat calls"] = "two"
    assert bench.run().records.read_commands() == "one\ntwo"


def test_only_unchecked_work_is_flagged(bench: Bench, cluster: RunbookWorld) -> None:
    bench.checked_work = [Work.UPGRADE]
    cluster.run_command(WORKER, "kubeadm upgrade node")
    cluster.run_command(PLANE, "etcdutl snapshot restore a.db")
    session = bench.run()
    session.flag_unchecked_work(session.list_unchecked_work())
    (flag,) = bench.lab.requirements
    assert flag.text == "all of the runbook's work is checked"
    assert flag.measured == f"it restores etcd; {Work.RESTORE.advice}"
    assert (flag.state, flag.excuse) == ("undecided", "")


def test_a_group_that_the_playbook_makes_is_known(
    bench: Bench,
    cluster: RunbookWorld,
) -> None:
    change_loaded(bench.cluster, made_groups=["os_*"])
    cluster.task(10, "Patch", "play", "os_debian:planes")
    bench.run().flag_unknown_groups()
    (flag,) = bench.lab.requirements
    assert flag.measured.startswith("no node is in planes; add --group planes=")


def watch_service(bench: Bench, node: str) -> str:
    """Watch a Service whose only pod runs on a node, and return the name of its probe."""
    service = own_service.parse_service_flag(f"{node}/web:80")
    labels = {"app": "web"}
    bench.cluster.objects[f"/api/v1/namespaces/{node}/pods"] = [
        {
            "metadata": {"name": "web", "namespace": node, "labels": labels},
            "spec": {"nodeName": f"lab-{node}"},
            "status": {"conditions": [{"type": "Ready", "status": "True"}]},
        }
    ]
    watched = bench.lab.services.watched
    watched.add(service, {"metadata": {"namespace": node}, "spec": {"selector": labels}})
    watched.record_ready_pods(bench.lab.api)
    return service.probe_name


def test_reboots_and_stops_of_etcd_are_faults_in_their_order(
    bench: Bench,
    cluster: RunbookWorld,
) -> None:
    cluster.stop(PLANE, "etcd", 30)
    cluster.reboot(WORKER, 10, 20)
    session = bench.run()
    probes = [watch_service(bench, node) for node in (PLANE, WORKER)]
    session.record_histories()
    assert bench.lab.record.spans == [
        FaultSpan("reboot", "lab-worker-1", "", 10, 20, ("lab-worker-1",)),
        FaultSpan("stop etcd on", "lab-control-plane-1", "", 30, None, ("lab-control-plane-1",)),
    ]
    assert list(map(bench.lab.services.watched.was_hit, probes)) == [False, True]


def test_a_blocked_connection_joins_what_the_twin_has_left_out(
    bench: Bench, cluster: RunbookWorld
) -> None:
    session = bench.run(partial(cluster.block, WORKER, "a.example"))
    bench.lab.record.omissions.append(Doubt("edit", "the twin lacks it", "kubelet:maxPods"))
    session.record_histories()
    assert [item.name for item in bench.lab.record.omissions] == ["kubelet:maxPods", "a.example"]


def test_all_traffic_of_the_jump_host_is_the_runbooks(bench: Bench, cluster: RunbookWorld) -> None:
    cluster.block("jump-host", "a.example", "-")
    cluster.block(WORKER, "b.example", "-")
    assert bench.run().describe_block() == "the firewall kept it from a.example"
