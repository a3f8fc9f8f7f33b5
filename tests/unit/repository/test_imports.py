"""What a command imports before it begins: each user waits for that, each time."""

from __future__ import annotations

import importlib.util
import sys

import pytest

from kubedrill.system import paths, shell

LATE = {
    "kubedrill.cli.commands.drills",
    "kubedrill.drill.results.run",
    "kubedrill.cluster.operate.add_ons.hollow_nodes",
    "kubedrill.cluster.host.setup",
    "kubedrill.cluster.images.nodes.vagrant_box",
    "kubedrill.cluster.operate.lifecycle",
    "kubedrill.cluster.operate.container_images.registry",
    "kubedrill.cluster.operate.health.status",
    "kubedrill.drill.results.history",
    "kubernetes",
}


def imported(module: str) -> set[str]:
    """What an interpreter of its own has imported after a module."""
    ask = f"import sys, {module}; print(*sys.modules)"
    return set(
        shell.run([sys.executable, "-c", ask], cwd=paths.repository(), timeout=60).stdout.split()
    )


def test_up_begins_without_what_it_needs_late_or_never() -> None:
    there = imported("kubedrill.cli.commands.clusters")
    assert "kubedrill.cluster.kubeadm.bringup" in there
    assert not there & LATE


@pytest.mark.parametrize(
    "heavy",
    ["docker", "pydantic", "rich", "kubedrill.cluster.operate.up", "kubedrill.apps.rehearsal"],
)
def test_a_list_of_tasks_needs_nothing_of_what_they_do(heavy: str) -> None:
    assert heavy not in imported("tasks")


def test_all_that_is_late_is_there() -> None:
    """Else a module that was renamed would be late for ever."""
    assert all(importlib.util.find_spec(module) for module in LATE)


@pytest.mark.parametrize("command", ["status", "down"])
def test_a_quick_command_imports_only_what_it_needs(command: str) -> None:
    there = imported(f"kubedrill.cli.main, kubedrill.cli.commands.{command}")
    assert not there & {
        "invoke",
        "kubernetes",
        "rich",
        "filelock",
        "kubedrill.cluster.operate.up",
        "kubedrill.cluster.images.build",
    }
