"""Clusters work with Docker's containerd image store, which is the default since Docker 29."""

from __future__ import annotations

import json
import tarfile
from collections.abc import Iterator
from pathlib import Path

import pytest
import second_docker
from second_docker import Docker

from kubedrill.images.formats import oci
from kubedrill.images.nodes import store
from kubedrill.images.selection import sources

pytestmark = [pytest.mark.cluster, pytest.mark.slow, pytest.mark.root]
NAME = "test-containerd-store"
NODE = f"{NAME}-control-plane-1"
IMAGE = "example.test/loaded:1"
# The second Docker reaches no network, and this source needs none in containers.
BUILD = ("build", "--source", sources.CONDA_FORGE)
UP = ("up", "--name", NAME, "--workers", "0")


@pytest.fixture(scope="module")
def docker() -> Iterator[Docker]:
    """The second Docker with a build. It reuses this machine's downloads and compiled binaries."""
    with second_docker.started() as started:
        info = json.loads(started.run("docker", "info", "--format", "{{json .}}").stdout)
        assert info["DockerRootDir"] == str(started.directory / "data")
        assert ["driver-type", "io.containerd.snapshotter.v1"] in info["DriverStatus"]
        started.kubedrill(*BUILD, online=True)
        yield started


@pytest.fixture(autouse=True)
def _cluster_removed(docker: Docker) -> Iterator[None]:
    yield
    docker.kubedrill("down", "--name", NAME)


def kubectl(docker: Docker, *words: str) -> str:
    command = ["kubectl", "--kubeconfig=/etc/kubernetes/admin.conf", *words]
    return docker.run("docker", "exec", NODE, *command).stdout


def import_image(docker: Docker, directory: Path) -> None:
    with tarfile.open(directory / "layer.tar", "w") as tar:
        oci.add(tar, "file", b"content")
    docker.run("docker", "import", str(directory / "layer.tar"), IMAGE)


def remove_build(docker: Docker) -> None:
    """Remove the stores and all images, so that a loaded build can borrow nothing from them."""
    stores = docker.run("docker", "volume", "ls", "--quiet", f"--filter=label={store.LABEL}")
    docker.run("docker", "volume", "rm", *stores.stdout.split())
    docker.run("docker", "image", "prune", "--all", "--force")
    assert docker.run("docker", "images", "--quiet").stdout == ""


def test_up_load_checkpoint_and_restore(docker: Docker, tmp_path: Path) -> None:
    docker.kubedrill(*UP)
    import_image(docker, tmp_path)
    docker.kubedrill("load", IMAGE, "--name", NAME)
    kubectl(docker, "create", "configmap", "before")
    docker.kubedrill("checkpoint", "first", "--name", NAME)
    kubectl(docker, "create", "configmap", "after")

    docker.kubedrill("restore", "first", "--name", NAME)

    config_maps = kubectl(docker, "get", "configmaps", "--output=name").split()
    assert "configmap/before" in config_maps
    assert "configmap/after" not in config_maps
    images = docker.run("docker", "exec", NODE, "ctr", "--namespace=k8s.io", "images", "ls", "-q")
    assert IMAGE in images.stdout.split()


def test_a_saved_build(docker: Docker) -> None:
    saved = str(docker.directory / "build.tar")
    docker.kubedrill(*BUILD, "--save", saved, online=True)
    remove_build(docker)

    docker.kubedrill("build", "--load", saved)

    assert "from a loaded build" in docker.kubedrill(*UP)
