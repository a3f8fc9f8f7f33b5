"""Real clusters, one a module: brought up by the same code that `kubedrill up` calls,
and taken down whatever happened.
"""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from kubedrill.cluster.host import facts
from kubedrill.cluster.kube.client import Kube
from kubedrill.cluster.loading import spec_loader
from kubedrill.cluster.nodes import speed
from kubedrill.cluster.operate import cluster, down, up
from kubedrill.cluster.operate.cluster import Cluster, Platform
from kubedrill.system.terminal.console import Console


@pytest.fixture(scope="session")
def console() -> Console:
    return Console()


@pytest.fixture(scope="session")
def place(console: Console) -> Platform:
    return cluster.local_platform(console)


@pytest.fixture(scope="session")
def fast_vms() -> None:
    """VMs that are as fast as real hardware: with KVM, or by the clock of tests/vms/slowed.py."""
    if not (speed.clock_slowdown() or facts.kvm().works):
        pytest.skip("emulated VMs need a slowed clock for this test: see CONTRIBUTING.md")


@pytest.fixture(scope="module")
def user_config(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """A kubeconfig of the tests' own, so that the user's is left alone."""
    path = tmp_path_factory.mktemp("kube") / "config"
    before = os.environ.get("KUBECONFIG")
    os.environ["KUBECONFIG"] = str(path)
    yield path
    if before is None:
        del os.environ["KUBECONFIG"]
    else:
        os.environ["KUBECONFIG"] = before


@pytest.fixture(scope="module")
def lab(
    request: pytest.FixtureRequest, place: Platform, console: Console, user_config: Path
) -> Iterator[Cluster]:
    """The cluster that a module asks for in its SPEC; with --on the one of that name,
    which stays.
    """
    if there := request.config.getoption("--on"):
        found = cluster.attach(place.provider, there)
        wanted = spec_loader.load(None, {**request.module.SPEC, "name": there}).model_dump(
            by_alias=True
        )
        has = found.spec.model_dump(by_alias=True)
        others = [
            f"{key} {wanted[key]}, not {has[key]}"
            for key in request.module.SPEC
            if wanted[key] != has[key]
        ]
        assert not others, (
            f"{request.module.__name__} needs another cluster than {there}: {', '.join(others)}"
        )
        yield found
        return
    asked = spec_loader.load(None, {**request.module.SPEC, "name": f"test-{os.getpid()}"})
    try:
        yield up.up(place, asked, console).cluster
    finally:
        down.down(place.provider, asked.name, console)


@pytest.fixture(scope="module")
def api(lab: Cluster) -> Kube:
    return Kube(lab.admin_conf(), timeout=10)
