"""Every node has the guard before a runbook can log in, and the guard keeps it from the host."""

from __future__ import annotations

import re
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path
from unittest.mock import MagicMock, Mock

import pytest
import run_world
from run_world import World

from kubedrill.api import EXAMPLE_RUNBOOK, Lab, RunbookCheck
from kubedrill.endpoints import guard
from kubedrill.faults.errors import FaultRefused
from kubedrill.loading import spec_loader
from kubedrill.runbooks import ansible_image, loading, preparation
from kubedrill.runbooks.jump_host import JumpHost
from kubedrill.scenario.checks import runbook_session
from kubedrill.system.shell import Result

world = run_world.world  # a fixture


def test_all_nodes_are_guarded_before_the_jump_host_exists(
    world: World,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    guarded = []

    def create(_jump_host: JumpHost, *_: object) -> dict[str, str]:
        for name in world.provider.names():
            node = world.provider.node(name)
            has_rules = f"{preparation.HOME}/guard.nft" in node.disk
            is_started = any("restart kubedrill-guard" in call.line for call in node.calls)
            guarded.append(has_rules and is_started)
        return {}

    def body(lab: Lab) -> None:
        with RunbookCheck(lab, EXAMPLE_RUNBOOK):
            pass

    monkeypatch.setattr(runbook_session, "Docker", Mock())
    monkeypatch.setattr(ansible_image, "ensure", lambda *_: "")
    monkeypatch.setattr(loading, "load", lambda *_: MagicMock())
    monkeypatch.setattr(preparation, "fetch_programs", lambda *_, **__: Path())
    monkeypatch.setattr(preparation, "prepare_servers", lambda *_: None)
    monkeypatch.setattr(JumpHost, "create", create)
    monkeypatch.setattr(JumpHost, "remove", lambda _: None)
    world.run(body)
    assert guarded == [True, True]


@pytest.mark.parametrize(
    ("network", "failing", "output", "reason"),
    [
        ("flannel", "try_rules.sh", "", "does not return after a flush, so no runbook starts"),
        (
            "none",
            "",
            "eth0 cilium_host",
            "Cilium can forward the packets of pods past the firewall",
        ),
    ],
)
def test_a_guard_that_would_not_hold_is_refused(
    network: str,
    failing: str,
    output: str,
    reason: str,
) -> None:
    def run(command: list[str], **_: object) -> Result:
        return Result(int(bool(failing) and failing in " ".join(command)), output, "")

    node = Mock(role="worker", address="172.28.0.101", run=run, state=lambda: "running")
    cluster = Mock(nodes=[node])
    cluster.spec = spec_loader.load(None, {"network": network})
    with pytest.raises(FaultRefused, match=reason):
        preparation.guard_nodes(cluster)


def test_the_guard_admits_neither_the_host_nor_the_users_containers() -> None:
    subnet = IPv4Network("172.28.0.0/24")
    rules = guard.render_runbook_rules(subnet, "10.244.0.0/16", "10.96.0.0/12")
    admitted = set()
    for first, last in re.findall(r"(172\.28\.0\.\d+)-(172\.28\.0\.\d+)", rules):
        admitted |= {host for host in subnet if IPv4Address(first) <= host <= IPv4Address(last)}
    refused = {subnet[number] for number in (0, 1, *range(64, 96), 255)}
    assert admitted == set(subnet) - refused
