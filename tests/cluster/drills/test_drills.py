"""The drills on a real cluster, and for each its negative control:
with the remedy taken away it must fail.
"""

import json
import re
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest
from drilling import DRILLS, control, function
from verdicts import demand

from kubedrill.cluster.kube.components.loadbalancer import CONFIG_PATH
from kubedrill.cluster.nodes.nodes import filter_by_role
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.faults.model import NotUndone
from kubedrill.drill.faults.network import DropForward
from kubedrill.drill.judge.words import sentences
from kubedrill.drill.results import linearizability, run_files
from kubedrill.drill.results.run import Run
from kubedrill.drill.run import Scenario, runner, workload
from kubedrill.drill.run.lab import Lab, names
from kubedrill.drill.run.rejudge import rejudge
from kubedrill.drill.run.user_services.watching import Watching
from kubedrill.system.terminal.console import Console

pytestmark = [pytest.mark.engine, pytest.mark.cluster]
# One cluster that fits all of them: three control planes, and the short grace period of
# node-failure.
SPEC = {"controlPlanes": 3, "workers": 2, "extraArgs": DRILLS["node-failure"].needs["extraArgs"]}
Drilled = Callable[[Scenario], tuple[Run, Path]]
TOKEN = "opensesame"
# A Service that every cluster has, in place of one of the user's own. Without a path: TLS would
# load the API server.
OWN = Watching.of([], ["default/kubernetes:443"], headers=[f'X-Key: "{TOKEN}"'])
WATCHING = ("hello", "ha-failover")
# A client's port that the kernel never chooses by itself, and that is no node port.
OLD_PORT = "29999"


@pytest.fixture
def drilled(lab: Cluster, console: Console) -> Drilled:
    """Run a drill on the module's cluster."""
    return lambda drill: runner.run(
        drill, lab, console, watching=OWN if drill.name in WATCHING else None
    )


def leave_a_connection_to_a_dead_pod(cluster: Cluster) -> None:
    """Make the entry that a worker keeps if a request to the drill's node port went to a pod
    on a dead node.
    """
    client, server = filter_by_role(cluster.nodes, "worker")[:2]
    ends = [
        "--src",
        client.address,
        "--sport",
        OLD_PORT,
        "--dst",
        server.address,
        "--dport",
        str(workload.NODE_PORT),
    ]
    entry = ["--proto", "tcp", *ends, "--state", "SYN_SENT", "--timeout", "120"]
    server.run(["conntrack", "--create", *entry, "--dst-nat", f"10.244.255.1:{workload.PORT}"])


def call_from_the_old_port(lab: Lab) -> None:
    client, server = lab.workers()[:2]
    call = [
        "curl",
        "-sS",
        "--max-time",
        "2",
        "--local-port",
        OLD_PORT,
        f"http://{server.address}:{workload.NODE_PORT}",
    ]
    lab.expect(
        "a port that an earlier drill used reaches hello",
        lambda: client.run(call, check=False),
        lambda output: (output.status == 0, output.output),
        within=15,
    )


def hello_then_failover(lab: Lab) -> None:
    """Make all checks of `hello` within `ha-failover`, so that CI needs only one run."""
    # The very Deployment of `ha-failover`: another one would roll out during its baseline.
    first, second = workload.run_hello(lab, 2, only_on=names(lab.workers()))
    lab.assume_true(
        "the pods are on different nodes", first.node != second.node, f"{first.node}, {second.node}"
    )
    function("hello").__globals__["require_working_network"](lab, first, second)
    call_from_the_old_port(lab)
    function("ha-failover")(lab)
    first_fault = lab.record.spans[0].injected
    for lane in ("service", "pod-service", "pod-dns"):
        lab.require_downtime(
            lane, 0, between=(first_fault - 7, first_fault - 2), when="before any fault"
        )


@pytest.mark.parametrize(
    "name",
    [
        "hello",
        "drain",
        "node-failure",
        "pod-network",
        "ha-failover",
        pytest.param("cold-restart", marks=pytest.mark.slow),
    ],
)
def test_the_drill_passes(drilled: Drilled, lab: Cluster, name: str) -> None:
    if name == "ha-failover":
        leave_a_connection_to_a_dead_pod(lab)
    passes(drilled, name)


def passes(drilled: Drilled, name: str) -> None:
    """Run a drill, which must pass, and look at what it left."""
    drill = DRILLS[name]
    run, folder = drilled(
        replace(drill, body=hello_then_failover) if name == "ha-failover" else drill
    )
    demand(run, "passed")
    assert {phase.name for phase in run.phases} >= {"assumptions", "baseline", "verify"}
    # On a busy machine each lane is asked twice a second, for a quarter of a minute in the shortest
    # drill.
    assert all(figures.samples > 20 for figures in run.figures)
    assert run_files.load(folder) == run
    assert (folder / "junit.xml").exists()
    assert (folder / "index.html").stat().st_size > 100_000
    own = {OWN.services[0].probe_name} if run.drill in WATCHING else set()
    assert {"api-write", *own} <= {lane.name for lane in run.lanes}
    if name == "ha-failover":
        require_deaf_watches(run)
        of_pods = next(figures for figures in run.figures if figures.lane == "pod-api").recoveries[
            0
        ]
        assert of_pods.lasted > 10, "pods call the dead API server until its lease has ended"
        assert f"{of_pods.lasted:.0f} s" in sentences.headline(run)
    if name == "drain":
        first_taint = min(fault.injected for fault in run.faults if fault.name == "taint")
        assert all(figures.until < first_taint for figures in run.figures), (
            "only the drain is sampled"
        )
    if own:
        assert "it is unknown whether a pod of default/kubernetes was hit" in run.reason
        assert not [
            file
            for file in folder.rglob("*")
            if file.is_file() and TOKEN.encode() in file.read_bytes()
        ]


def require_deaf_watches(run: Run) -> None:
    """Nothing tells a pod that its API server has died: one watch needs its ping,
    and the other never learns it.
    """
    killed = run.faults[0].injected
    figures = {one.lane: one for one in run.figures}
    start, end = max(figures["pod-watch"].windows, key=lambda window: window[1] - window[0])
    assert abs(start - killed) < 5
    assert end - start > 40
    start, end = figures["pod-watch-plain"].windows[-1]
    assert abs(start - killed) < 5
    assert end == figures["pod-watch-plain"].until
    assert "a watch without pings was still deaf at the end" in run.reason


@pytest.mark.parametrize(
    ("name", "body", "reason"),
    [
        pytest.param(
            "hello",
            lambda lab: function("hello")(lab, broken=DropForward(tuple(names(lab.workers())))),
            "nping from pod to pod",
            id="hello: the pod network is broken",
        ),
        pytest.param(
            "drain",
            lambda lab: function("drain")(lab, replicas=1, at_least=0, linger="0s"),
            "no failed request",
            id="drain: one replica, no budget, and it ends at once",
        ),
        pytest.param(
            "node-failure",
            lambda lab: function("node-failure")(lab, tolerate=5, replicas=1),
            "no outage longer than 5 s",
            id="node-failure: one replica",
        ),
        pytest.param(
            "pod-network",
            lambda lab: function("pod-network")(
                lab, NotUndone(DropForward(tuple(names(lab.workers()))))
            ),
            "pod reaches pod again",
            id="pod-network: the heal is left out",
        ),
        pytest.param(
            "ha-failover",
            function("ha-failover").__globals__["negative_control"],
            "no outage longer than 3 s (while one etcd member is down)",
            id="ha-failover: no load balancer",
        ),
    ],
)
def test_without_its_remedy_it_fails(
    drilled: Drilled, name: str, body: Callable[[Lab], None], reason: str
) -> None:
    run, folder = drilled(control(name, body))
    demand(run, "failed")
    assert reason in run.reason
    assert list((folder / "logs").iterdir()), "the logs of all nodes are kept when it does not pass"


@pytest.mark.slow
def test_behind_a_slow_load_balancer_the_failover_fails(drilled: Drilled, lab: Cluster) -> None:
    """With a check every 15 s, every third request fails for half a minute or more,
    and no outage is long.
    """
    balancer = lab.node("load-balancer")
    ours = balancer.run(["cat", CONFIG_PATH]).stdout
    slow = re.sub(r"(?m)^ +default-server observe .*\n", "", ours)
    slow = re.sub(r"default-server inter .*", "default-server inter 15s fall 2 rise 1", slow)
    reload = ["sh", "-c", f"cat >{CONFIG_PATH} && systemctl reload haproxy"]
    balancer.run(reload, stdin=re.sub(r"timeout connect .*", "timeout connect 10s", slow))
    try:
        run, _ = drilled(control("ha-failover", function("ha-failover")))
    finally:
        balancer.run(reload, stdin=ours)
    demand(run, "failed")
    failing = re.match(r"FAILED: API reads kept failing for (\d+)", sentences.headline(run))
    assert failing, sentences.headline(run)
    assert int(failing[1]) > 15


def test_a_saved_run_is_judged_again_the_same(drilled: Drilled) -> None:
    folder = sorted(runner.runs().glob("*-ha-failover"))[-1]
    report = (folder / "report.json").read_bytes()
    saved, _ = rejudge(folder)
    demand(saved, "passed")
    assert (folder / "report.json").read_bytes() == report


def copied(folder: Path) -> Path:
    """A copy of the newest run of ha-failover, to be doctored."""
    source = sorted(runner.runs().glob("*-ha-failover"))[-1]
    demand(run_files.load(source), "passed")
    copy = folder / "run"
    (copy / "samples").mkdir(parents=True)
    kept = [*source.glob("*.json"), source / linearizability.FILE]
    for file in [*kept, *(source / "samples").iterdir()]:
        (copy / file.relative_to(source)).write_bytes(file.read_bytes())
    return copy


def test_a_lost_write_in_a_saved_run_is_noticed(tmp_path: Path, drilled: Drilled) -> None:
    """The same run, with one acknowledged write taken out of what the store held at the end."""
    copy = copied(tmp_path)
    found = json.loads((copy / "writes-found.json").read_text())
    acknowledged = {
        int(sample.detail.split()[0].removeprefix("#"))
        for sample in run_files.read_samples(copy, "api-write")
        if sample.outcome == "ok"
    }
    slot = next(name for name, numbers in found.items() if set(numbers) & acknowledged)
    found[slot].remove(next(number for number in found[slot] if number in acknowledged))
    (copy / "writes-found.json").write_text(json.dumps(found))
    _, again = rejudge(copy)
    assert again.verdict == "failed"
    assert "1 lost" in again.reason


def test_a_stale_read_in_a_saved_run_is_noticed(tmp_path: Path, drilled: Drilled) -> None:
    """The same run, with the last read of a control plane's own API answered from the past:
    no write is lost.
    """
    copy = copied(tmp_path)
    operations = list(linearizability.load(copy))
    reads = [
        number
        for number, one in enumerate(operations)
        if one.kind == "read" and one.client == "cp-1" and one.revision
    ]
    stale = operations[reads[-1]]
    past = next(operations[number] for number in reads if operations[number].key == stale.key)
    assert past.end < stale.start
    assert past.seen != stale.seen
    operations[reads[-1]] = replace(stale, seen=past.seen)
    linearizability.save(operations, copy)
    _, again = rejudge(copy)
    assert again.verdict == "failed"
    assert f"a read that saw '{past.seen}' (cp-1," in again.reason


def test_the_control_plane_runs_on_itself(drilled: Drilled) -> None:
    """The longest one comes last: 10 minutes on a machine with time to spare,
    34 were seen on one without.
    """
    passes(drilled, "selfhosting")
