"""A message that a user of Podman can meet takes the engine's name from `docker/engine.py`."""

import ast
import re
from pathlib import Path

from kubedrill.system import paths

PACKAGE = paths.repository() / "kubedrill"
NAMES_DOCKER = re.compile(r"\bDocker\b(?! Desktop| or Podman)|\bdocker [a-z]+ ")
# Modules that speak of Docker itself: its daemon, contexts and files, or a peer that needs it.
ABOUT_DOCKER = {
    "bench/kind/config.py",
    "cli/tasks/host.py",
    "cluster/operate/container_images/shared_images.py",
    "cluster/config/foreign/k3d.py",
    "drill/faults/node/nodes.py",
    "cluster/host/docker/docker_check.py",
    "cluster/host/docker/dockerd.py",
    "cluster/host/docker/relay.py",
    "cluster/host/prerequisites.py",
    "cluster/host/setup.py",
    "cluster/images/formats/archives.py",
    "cluster/kube/subnets.py",
    "cluster/nodes/docker/sdk/logins.py",
    "drill/run/support.py",
}


def list_sentences(file: Path) -> list[str]:
    """Return the strings of several words in a module, without docstrings."""
    nodes = list(ast.walk(ast.parse(file.read_text())))
    docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
    constants = [
        node for node in nodes if isinstance(node, ast.Constant) and node not in docstrings
    ]
    return [node.value for node in constants if isinstance(node.value, str) and " " in node.value]


def test_only_messages_about_docker_name_it() -> None:
    naming_docker = set()
    for file in PACKAGE.rglob("*.py"):
        if any(NAMES_DOCKER.search(sentence) for sentence in list_sentences(file)):
            naming_docker.add(str(file.relative_to(PACKAGE)))
    assert naming_docker == ABOUT_DOCKER
