"""A real minikube, known by its kubeconfig alone: the course's lesson about it,
and the drills that change it.

minikube runs without a driver, on a node that `kubeadm reset` emptied; a second node joins by
kubeadm.
"""

import platform
import re
import shlex
import sys
from pathlib import Path

import pytest
from conda_programs import program
from verdicts import demand

from kubedrill.cluster.host import facts
from kubedrill.cluster.images.compiled import components
from kubedrill.cluster.images.formats import oci
from kubedrill.cluster.images.nodes.store import FLANNEL
from kubedrill.cluster.kube import network
from kubedrill.cluster.nodes.base import File
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.cluster.operate.container_images import load
from kubedrill.drill.results import run_files
from kubedrill.learn.course import syllabus as course
from kubedrill.system import paths, shell

# Slow: etcd is compiled, since minikube gives it flags that the nodes' own may be too old for.
pytestmark = [pytest.mark.engine, pytest.mark.cluster, pytest.mark.slow]
# minikube knows versions up to the newest at its own release.
SPEC = {"workers": 1, "kubernetes": "1.34"}
# Nodes have the image already that the lesson builds and loads.
LESSON = [one for one in course.find_lesson("minikube").commands if "--context minikube" in one.run]
# minikube calls sudo, which nodes lack, as `sudo -E NAME=VALUE COMMAND`.
_SUDO = """#!/bin/sh
while :; do case $1 in -*) ;; *=*) export "$1" ;; *) exec "$@" ;; esac; shift; done
"""
# minikube looks here for Kubernetes' programs before it downloads them.
_PREPARE = """
kubeadm reset --force >/dev/null 2>&1
# Docker's resolver is a loopback address, at which CoreDNS would ask itself.
cat /etc/kubedrill/resolv.conf >/etc/resolv.conf
chmod +x /usr/local/bin/minikube /usr/local/bin/sudo
folder=/root/.minikube/cache/linux/$2/$1
mkdir -p $folder && cd $folder
for name in kubelet kubeadm kubectl; do
    cp "$(command -v $name)" . && sha256sum $name | cut -d ' ' -f 1 | tr -d '\\n' >$name.sha256
done
there=$(crictl images | awk '/coredns/ { print $1 ":" $2 }')
wanted=$(kubeadm config images list --kubernetes-version $1 | grep coredns)
test "$there" = "$wanted" || ctr --namespace k8s.io images tag "$there" "$wanted"
"""


@pytest.fixture(scope="module")
def minikube(lab: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The kubeconfig of a minikube of two nodes."""
    folder = tmp_path_factory.mktemp("minikube")
    first, second = lab.node("control-plane-1"), lab.node("worker-1")
    version = first.run(["kubeadm", "version", "--output=short"]).stdout.strip()
    minikube = program("minikube", folder)
    flannel = f"{FLANNEL}:{components.load('flannel').version}"
    manifest = network.flannel_manifest(lab.spec, flannel, first.address)
    for node in (first, second):
        node.send(minikube, "/usr/local/bin/minikube")
        node.write([File("/usr/local/bin/sudo", _SUDO), File("/root/flannel.yaml", manifest)])
        node.run(["sh", "-ec", _PREPARE, "sh", version, facts.architecture()], timeout=120)
    load.archive(_etcd(folder, first.run(["kubeadm", "config", "images", "list"]).stdout), [first])
    flags = {
        "driver": "none",
        "container-runtime": "containerd",
        "kubernetes-version": version,
        "preload": "false",
        "cni": "/root/flannel.yaml",
        "apiserver-port": network.API_PORT,
        "wait": "apiserver",
    }
    first.run(
        ["minikube", "start", "--force", *(f"--{name}={value}" for name, value in flags.items())],
        timeout=300,
    )
    ca = "/var/lib/minikube/certs/ca.crt"
    second.write([File(ca, first.run(["cat", ca]).stdout)])
    second.run(["sh", "-c", f"echo {first.address} control-plane.minikube.internal >>/etc/hosts"])
    second.run(
        shlex.split(first.run(["kubeadm", "token", "create", "--print-join-command"]).stdout),
        timeout=120,
    )
    config = folder / "config"
    admin = "--kubeconfig=/etc/kubernetes/admin.conf"
    config.write_text(
        first.run(["kubectl", admin, "config", "view", "--flatten", "--minify"]).stdout
    )
    first.run(
        ["kubectl", admin, "--namespace=kube-system", "scale", "deployment/coredns", "--replicas=2"]
    )
    first.run(
        ["kubectl", admin, "wait", "node", "--all", "--for=condition=Ready", "--timeout=60s"],
        timeout=90,
    )
    return config


def _etcd(folder: Path, images: str) -> Path:
    """An image of etcd under the name that kubeadm looks for."""
    (name,) = (line for line in images.split() if "/etcd:" in line)
    built = components.build("etcd", components.go_version(), print)
    files = {f"/usr/local/bin/{program}": built / program for program in ("etcd", "etcdctl")}
    oci.archive(oci.Image(name, files), platform.machine(), folder / "etcd.tar")
    return folder / "etcd.tar"


@pytest.mark.parametrize("command", LESSON, ids=lambda command: command.run)
def test_the_lesson(minikube: Path, command: course.LessonCommand) -> None:
    _passes(minikube, command.run, command.expect)


def test_names(minikube: Path) -> None:
    _passes(minikube, "kubedrill scenario dns --context minikube", "PASSED: ")


def test_a_measurement(minikube: Path) -> None:
    _passes(minikube, "kubedrill measure --context minikube --for 10s", "MEASURED: ")


def _passes(kubeconfig: Path, command: str, expect: str) -> None:
    words = [sys.executable, "-m", *shlex.split(command)]
    result = shell.run(
        words, cwd=paths.repository(), check=False, timeout=400, env={"KUBECONFIG": str(kubeconfig)}
    )
    if drilled := re.search(r"^report: (.+)/index.html$", result.output, re.MULTILINE):
        demand(run_files.load(Path(drilled[1])), "passed")
    assert re.search(expect, result.output), result.output[-3000:]
