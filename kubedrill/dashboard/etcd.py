"""Read the role and state of each etcd member."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any
from urllib.parse import urlsplit

from kubedrill.dashboard.state import UNKNOWN, Member
from kubedrill.errors import KubedrillError
from kubedrill.kube.components import etcd
from kubedrill.kube.components.etcd import ETCDCTL
from kubedrill.kube.network import etcd_client
from kubedrill.providers.base import Node

_LIMIT = 10


def ask(nodes: Sequence[Node]) -> tuple[tuple[Member, ...], str]:
    """Ask all members of etcd for their state, with one command on the first node that can run it.

    Returns:
        (the members in the order of their nodes, the reason if no node could be asked).
    """
    holders = etcd.etcd_nodes(nodes)
    # The addresses are listed instead of using --cluster, because etcd does not name its members
    # without a majority.
    endpoints = ",".join(etcd_client(node.address) for node in holders)
    limits = "--dial-timeout=1s --command-timeout=2s"
    why = "no node with etcd is running"
    off: set[str] = set()
    for node in holders:
        try:
            if node.state() != "running":
                off.add(node.name)
                continue
            line = f"{ETCDCTL} endpoint status --endpoints {endpoints} {limits} -w json"
            # etcdctl exits with 1 as soon as one member does not answer, but still prints the
            # answers of the others.
            result = node.run(["sh", "-c", line], check=False, timeout=_LIMIT, show=False)
        except KubedrillError as error:
            why = f"{node.name}: {error.what}"
            continue
        found = members(result.stdout, {node.address: node.name for node in holders})
        if found:
            return found, ""
        # The output of etcdctl is a log in JSON, which is of no use on the page.
        why = "no status from any member"
    # If no node could be asked, the state of members on running nodes is not known.
    return tuple(
        Member(node.name, "no response" if node.name in off else UNKNOWN) for node in holders
    ), why


def members(status: str, names: dict[str, str]) -> tuple[Member, ...]:
    """Parse the output of `etcdctl endpoint status -w json` into members;
    none if it holds no answer.

    Args:
        names: {address: node name} of all members, including those that did not answer.
    """
    try:
        said: list[Any] = json.loads(status or "[]") or []
    except ValueError:
        return ()
    answers = {urlsplit(member["Endpoint"]).hostname: member["Status"] for member in said}
    if not answers:
        return ()
    return tuple(
        _member(name, answers[address]) if address in answers else Member(name, "no response")
        for address, name in names.items()
    )


def _member(name: str, status: Any) -> Member:
    leader = int(status.get("leader", 0))
    if status.get("isLearner"):
        role = "learner"
    elif not leader:
        role = "no leader"
    else:
        role = "leads" if leader == status["header"]["member_id"] else "follows"
    problems = "; ".join(status.get("errors") or [])
    return Member(
        name, role, int(status.get("raftTerm", 0)), int(status.get("dbSize", 0)), problems
    )
