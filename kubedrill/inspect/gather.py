"""Gather facts from all nodes and the API, with one command for each."""

from __future__ import annotations

import secrets
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from importlib import resources

from kubedrill.errors import CommandFailed, KubedrillError
from kubedrill.inspect import parse
from kubedrill.inspect.facts import ApiFacts, InspectedNode
from kubedrill.providers.base import Node

# Seconds for a whole script. Each request in it has its own limit of a few seconds, and an
# overloaded node may need several of these in turn.
_LIMIT = 120


def gather(
    nodes: Sequence[Node], control_planes: Sequence[Node]
) -> tuple[list[InspectedNode], ApiFacts]:
    """Return the facts from nodes and the API.

    If one does not answer, its facts say why; nothing is raised.

    Args:
        control_planes: nodes from which the API may be asked. The first one that answers is used.
    """
    with ThreadPoolExecutor(max_workers=8) as pool:
        api = pool.submit(_api, nodes, control_planes)
        facts = list(pool.map(_node, nodes))
        return facts, api.result()


def _node(node: Node) -> InspectedNode:
    try:
        state = node.state()
        if state != "running":
            return InspectedNode(node.name, node.role, silent=f"the node is {state}")
        return InspectedNode(node.name, node.role, _run(node, "node.sh"))
    except KubedrillError as error:
        return InspectedNode(node.name, node.role, silent=_words(error))


def _api(nodes: Sequence[Node], control_planes: Sequence[Node]) -> ApiFacts:
    silent = "no control plane is running"
    for plane in control_planes:
        try:
            if plane.state() != "running":
                continue
            sections = _run(plane, "api.sh", *(f"{node.name}={node.address}" for node in nodes))
        except KubedrillError as error:
            silent = _words(error)
            continue
        listed = parse.answer(sections.get("list pods kube-system"))
        if listed is not None and listed.ok:
            return ApiFacts(sections)
        silent = f"the API does not respond ({listed.short if listed else 'no output'})"
    return ApiFacts(silent=silent)


def _run(node: Node, script: str, *arguments: str) -> dict[str, str]:
    # Each part begins with a random word, which no output contains by chance.
    mark = f"part-{secrets.token_hex(8)}"
    directory = resources.files(__package__)
    text = "\n".join(
        [f"mark={mark}", (directory / "lib.sh").read_text(), (directory / script).read_text()]
    )
    result = node.run(
        ["bash", "-c", text, "anatomy", *arguments], check=False, timeout=_LIMIT, show=False
    )
    sections = parse.sections(result.stdout, mark)
    if "end" not in sections:
        # With half of an answer, running components would seem to be down.
        raise KubedrillError(
            f"the response of {node.name} is incomplete", evidence=[result.stderr[-200:]]
        )
    return sections


def _words(error: KubedrillError) -> str:
    if isinstance(error, CommandFailed):  # its evidence begins with a script of two hundred lines
        return error.what
    return "; ".join([error.what, *error.evidence[:1]])[:200]
