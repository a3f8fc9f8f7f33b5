"""A cluster without flannel, until its user installs a network plugin: flannel, with the manifest of its makers."""

from __future__ import annotations

import json
import platform
from dataclasses import replace
from pathlib import Path

import drilling
import pytest
import yaml
from workload import kubectl

from kubedrill.clusters import cluster, lifecycle, up
from kubedrill.clusters.cluster import Cluster, Platform
from kubedrill.clusters.container_images import load
from kubedrill.clusters.health import status
from kubedrill.clusters.membership import scaling
from kubedrill.errors import MissingPrerequisite
from kubedrill.host.go import go_toolchain
from kubedrill.images.compiled import components
from kubedrill.images.compiled.components import GoComponent
from kubedrill.images.formats import oci
from kubedrill.images.nodes import node_image, rootfs, store
from kubedrill.scenario.pool import Pool
from kubedrill.system import shell
from kubedrill.terminal.console import Console

# Slow: flannel's own CNI plugin is compiled.
pytestmark = [pytest.mark.engine, pytest.mark.cluster, pytest.mark.slow]
# The subnet in flannel's manifest.
SPEC = {"workers": 1, "network": "none", "podSubnet": "10.244.0.0/16"}
_MODULE = "github.com/flannel-io/flannel"
_CNI = "cat /etc/cni/net.d/* 2>/dev/null"


@pytest.fixture(scope="module")
def manifest(lab: Cluster, place: Platform, tmp_path_factory: pytest.TempPathFactory) -> str:
    """Flannel's manifest, whose images all nodes have: they are compiled, since no registry may be within reach."""
    folder, source = tmp_path_factory.mktemp("flannel"), components.load("flannel")
    argv, env = go_toolchain.go_command()
    for tool in (
        GoComponent("flannel", Path(__file__).parent / "flannel", ("tool",), "", "", (), False, ()),
        replace(source, packages=(f"{_MODULE}/cmd/install_conf",), cgo=False),
    ):
        shell.run(tool.command(argv, folder), cwd=tool.folder, env={**env, "CGO_ENABLED": "0"}, timeout=600)
    told = shell.run([*argv, "mod", "download", "-json", _MODULE], cwd=source.folder, env=env).stdout
    text = Path(json.loads(told)["Dir"], "Documentation", "kube-flannel.yml").read_text()
    (pod,) = (one["spec"]["template"]["spec"] for one in yaml.safe_load_all(text) if one["kind"] == "DaemonSet")
    base = node_image.ensure_rootfs(place.docker, rootfs.choose(), print)
    programs = {
        "/flannel": folder / "flannel",
        "/opt/bin/install-conf": folder / "install_conf",
        "/opt/bin/flanneld": components.build("flannel", components.go_version(), print) / "flanneld",
    }
    layer = store.collect(place.docker, base, [*store.FIREWALL, "cp"])
    for name in {one["image"] for one in (*pod["initContainers"], *pod["containers"])}:
        oci.archive(oci.Image(name, programs, base=layer), platform.machine(), folder / "image.tar")
        load.archive(folder / "image.tar", cluster.attach(place.provider, lab.spec.name).nodes)
    return text


def states(lab: Cluster) -> set[str]:
    """What `invoke status` says of the nodes."""
    return {node.kubernetes.partition(" ")[0] for node in status.cluster_status(lab).nodes}


def test_without_a_network_plugin_the_cluster_is_as_well_as_it_can_be(
    lab: Cluster, place: Platform, console: Console
) -> None:
    lifecycle.stop(lab, console)
    lifecycle.start_and_wait(lab, console)
    grown = scaling.add(place, up.up(place, lab.spec, console), console)
    seen = status.cluster_status(grown)
    assert (seen.healthy, states(grown)) == (True, {"NotReady"})
    assert "until you install a network plugin" in seen.waits
    assert [node.run(["sh", "-c", _CNI], check=False).stdout for node in grown.nodes] == [""] * 3
    sets = kubectl(grown, "get", "daemonsets", "--all-namespaces", "-o", "name").stdout.split()
    assert sets == ["daemonset.apps/kube-proxy"]
    with pytest.raises(MissingPrerequisite, match="for hello: nodes are NotReady until you install a network plugin"):
        Pool(name=lab.spec.name).cluster(drilling.DRILLS["hello"])


def test_with_flannel_as_its_makers_install_it_drills_run(
    lab: Cluster, place: Platform, console: Console, manifest: str
) -> None:
    there = cluster.attach(place.provider, lab.spec.name)
    kubectl(there, "apply", "-f", "-", stdin=manifest)
    kubectl(there, "wait", "node", "--all", "--for=condition=Ready", "--timeout=55s")
    up.up(place, there.spec, console)
    drilling.passes(there, console, "hello")  # its pods reach each other on two nodes
    lifecycle.stop(there, console)
    lifecycle.start_and_wait(there, console)
    assert states(there) == {"Ready"}
    for node in there.nodes:
        assert '"type": "flannel"' in node.run(["sh", "-c", _CNI]).stdout, (
            "kubedrill's own configuration took its place"
        )
