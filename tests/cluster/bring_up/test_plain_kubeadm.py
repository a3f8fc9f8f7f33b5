"""A cluster of `up` differs from plain kubeadm's only in what CONTRIBUTING.md lists."""

import os
from collections.abc import Callable
from pathlib import Path

import cluster_settings
import plain_kubeadm
import pytest
from allowed_differences import list_allowances, list_violations

from kubedrill.cluster.loading import spec_loader
from kubedrill.cluster.operate import down, up
from kubedrill.cluster.operate.add_ons.applications import ESSENTIALS_DIRECTORY
from kubedrill.cluster.operate.add_ons.deferred_manifests import APPLIED_MARKER
from kubedrill.cluster.operate.cluster import Cluster, Platform
from kubedrill.system.terminal.console import Console
from kubedrill.system.wait import until

pytestmark = [pytest.mark.engine, pytest.mark.cluster, pytest.mark.slow]


def await_add_ons(cluster: Cluster) -> None:
    command = ["test", "-e", f"{ESSENTIALS_DIRECTORY}/{APPLIED_MARKER}"]
    until(
        lambda: cluster.node("control-plane-1").run(command, check=False),
        lambda result: result.status == 0,
        within=60,
        what="the add-ons that `up` does not wait for",
    )


@pytest.mark.parametrize("control_planes", [1, 3])
def test_up_differs_only_as_the_manual_says(
    control_planes: int, place: Platform, console: Console, user_config: Path
) -> None:
    # One cluster follows the other under the same name, so that their nodes have the same names.
    name = f"plain-{os.getpid()}"
    spec = spec_loader.load(None, {"name": name, "controlPlanes": control_planes, "workers": 1})

    def read_new_cluster(finish: Callable[[Cluster], None], *, bare: bool) -> dict[str, str]:
        try:
            cluster = up.up(place, spec, console, bare=bare).cluster
            finish(cluster)
            return cluster_settings.flatten(cluster_settings.read(cluster))
        finally:
            down.down(place.provider, name, console)

    plain = read_new_cluster(plain_kubeadm.install, bare=True)
    ours = read_new_cluster(await_add_ons, bare=False)
    violations = list_violations(plain, ours, list_allowances(control_planes))
    assert not violations, "\n".join(violations)
