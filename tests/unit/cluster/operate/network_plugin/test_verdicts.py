"""A verdict says that agents have lost the API, and begins with what clients saw."""

import contextlib
from collections.abc import Callable
from dataclasses import replace
from typing import Any
from unittest.mock import Mock

import pytest
from rehearsed import requests

from kubedrill.cluster.kube.plugins import Plugin, PluginWorkload
from kubedrill.drill.judge import outages
from kubedrill.drill.judge.findings import lost_agents
from kubedrill.drill.judge.requirements import missed_expectation
from kubedrill.drill.judge.verdict import Ending, Unmet, judge
from kubedrill.drill.judge.words import sentences
from kubedrill.drill.report.summary import compose
from kubedrill.drill.report.summary.stored import RunContext
from kubedrill.drill.results.run import ProbeInfo, Requirement, Run, Step
from kubedrill.drill.run.checks.agents_check import AgentsCheck
from kubedrill.system.errors import TimedOut

ADDRESSES = {"cp-1": "172.28.0.11", "cp-2": "172.28.0.12", "worker": "172.28.0.101"}
BALANCER = "172.28.0.2"
GAVE_UP = "gave up after 62 s of waiting for: a new pod is scheduled and runs"


class Nodes:
    """Three nodes whose agents are connected to one server.

    Another process always hears from the API.
    """

    def __init__(self, server: str) -> None:
        self.server = server
        self.seconds = 0.0
        self.silent_since: dict[str, float] = {}
        self.lab = lab = Mock(now=lambda: self.seconds, read=lambda read: read(), poll=self.wait)
        lab.record = lab
        lab.cluster.spec.has_flannel = False
        lab.api.plugin.return_value = Plugin(
            "Cilium", "1", (PluginWorkload("n", "cilium", 3, 3, is_agent=True),)
        )
        lab.api.pods.return_value = [
            Mock(owner="DaemonSet/cilium", node=name, uid="a-b") for name in ADDRESSES
        ]
        lab.node = self.node
        lab.control_planes.return_value = [self.node("cp-1"), self.node("cp-2")]

    def node(self, name: str) -> Mock:
        silence = round(1000 * (self.seconds - self.silent_since.get(name, self.seconds)))
        line = '0 0 {}:4000 {}:6443 users:(("x",pid={},fd=7)) cubic bytes_received:99 lastrcv:{}\n'
        output = "/proc/70/cgroup\n" + line.format(ADDRESSES[name], self.server, 70, silence)
        node = Mock(address=ADDRESSES[name])
        node.name = name
        node.run.return_value.stdout = output + line.format(ADDRESSES[name], BALANCER, 700, 0)
        return node

    def wait(
        self, read: Callable[[], Any], check: Callable[[Any], Any], *, within: float, every: float
    ) -> None:
        self.seconds += within
        if not check(read())[0]:
            raise TimedOut("still deaf")

    def lose(self, dead: str, deaf: list[str], *, gives_up: bool = False) -> Requirement:
        check = AgentsCheck(self.lab)
        self.seconds = 10
        self.silent_since = dict.fromkeys(deaf, 9.0)
        with (
            pytest.raises(Unmet) if gives_up else contextlib.nullcontext(),
            check.requiring_api_without(dead),
        ):
            self.seconds = 55
            if gives_up:
                raise Unmet(GAVE_UP)
        return self.lab.record.add_requirement.call_args.args[0]


@pytest.mark.parametrize("gives_up", [False, True])
def test_agents_at_one_control_plane_are_found_with_their_setting(gives_up: bool) -> None:
    nodes = Nodes(ADDRESSES["cp-2"])
    assert AgentsCheck(nodes.lab).only_server == "cp-2"
    missed = nodes.lose("cp-2", ["cp-1", "worker"], gives_up=gives_up)
    assert not missed.ok
    assert (
        lost_agents.describe(missed.found)
        == "Cilium's agents lost the API with cp-2, the only address in k8sServiceHost"
    )


def test_behind_the_load_balancer_only_a_silent_connection_is_a_loss() -> None:
    assert AgentsCheck(Nodes(BALANCER).lab).only_server == ""
    assert Nodes(BALANCER).lose("cp-2", []).ok
    missed = Nodes(BALANCER).lose("cp-2", ["worker"])
    assert lost_agents.describe(missed.found) == "1 of 2 agents of Cilium lost the API with cp-2"
    assert lost_agents.advise(missed.found) == ""


def make_run(*required: Requirement, ended: str = "", down: range = range(200, 400)) -> Run:
    """Return a run in which a dead API server's own probe was down longer than the
    drill's Service.
    """
    samples = {
        ProbeInfo("pod-service", "", 0.1, "service", "new"): requests(down),
        ProbeInfo("cp-2", "", 0.1, "read", "new"): requests(range(100, 500)),
    }
    if ended:
        required = (*required, missed_expectation(ended))
    judged = judge(Ending(ended), required, [])
    run = Run("ha-failover", "", judged.verdict, judged.reason, "", 60, {}, "", "", ended=ended)
    figures = tuple(
        outages.compute_figures(probe, of_probe, [(10, 50)], 60)
        for probe, of_probe in samples.items()
    )
    steps = (Step(50, "fault", "gave up", "fail"),) if ended else ()
    return replace(
        run,
        lanes=tuple(samples),
        figures=figures,
        requirements=required,
        steps=steps,
        by_requirements=bool(judged.deciding),
    )


def test_a_drill_that_gives_up_begins_with_the_worst_that_clients_saw() -> None:
    assert (
        sentences.describe_verdict(make_run(ended=GAVE_UP))
        == f"the drill's Service was down for 20.0 s; {GAVE_UP}"
    )
    assert sentences.describe_verdict(make_run(ended=GAVE_UP, down=range(0))) == GAVE_UP


@pytest.mark.parametrize("ended", ["", GAVE_UP])
def test_lost_agents_follow_and_bring_the_cure(ended: str) -> None:
    missed = lost_agents.require_none("Cilium", "cp-2", ["worker"], 1, "k8sServiceHost")
    summary = compose.summarize(make_run(missed, ended=ended), RunContext())
    assert summary.sentence == (
        "the drill's Service was down for 20.0 s; "
        "Cilium's agents lost the API with cp-2, the only address in k8sServiceHost"
    )
    assert len(summary.details) == bool(ended)
    assert summary.next_steps[0].advice.startswith("set k8sServiceHost to the API's load balancer")


def test_a_proven_loss_still_comes_first() -> None:
    lost = Requirement("no write is lost", "3 lost", ok=False, proven=True)
    missed = lost_agents.require_none("Cilium", "cp-2", ["worker"], 1, "")
    assert (
        sentences.describe_verdict(make_run(missed, lost, ended=GAVE_UP))
        == "expected: no write is lost; saw: 3 lost"
    )


def test_a_verdict_on_flannel_names_the_plugin_that_the_twin_lacks() -> None:
    run = make_run(Requirement("it works", "", ok=True))
    twin = replace(run, cluster={"imported": {"missingPlugin": "Calico"}})
    assert sentences.describe_verdict(twin) == "it works (with flannel instead of your Calico)"
