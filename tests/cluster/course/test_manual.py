"""The manual's commands and examples, taken from its pages and followed in their order."""

import os
import re
import shlex
import shutil
import signal
from pathlib import Path

import pytest
import requests
import yaml
from documented import DOCS
from manual import APPLICATION, commands, followed
from verdicts import demand

from kubedrill.cluster.images.compiled import components
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.results import run_files
from kubedrill.system import shell
from kubedrill.system.wait import until

pytestmark = [pytest.mark.engine, pytest.mark.cluster]
EXAMPLES = re.findall(
    r"```python\n(.*?)```", (DOCS / "guides/write-a-drill.md").read_text(), flags=re.DOTALL
)
SHOP = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: shop}
spec:
  replicas: 2
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec:
      containers:
        - name: shop
          image: shop:dev
          env: [{name: HELLO_LINGER, value: 5s}]
          readinessProbe: {httpGet: {path: /healthz, port: 8080}, periodSeconds: 1}
---
apiVersion: v1
kind: Service
metadata: {name: shop}
spec: {selector: {app: shop}, ports: [{port: 8080}]}
"""
# The page's file publishes port 8080, which a user of this host may have taken.
HOST_PORT = 38082
(_FILE,) = re.findall(r"```yaml\n(.*?)```", APPLICATION, flags=re.DOTALL)
SPEC = {**yaml.safe_load(_FILE.replace("8080", str(HOST_PORT))), "workers": 2}


def _write_dockerfile(directory: Path) -> None:
    program = components.build("kubedrill", components.go_version(), print) / "hello"
    shutil.copy(program, directory)
    (directory / "Dockerfile").write_text('FROM scratch\nCOPY hello /\nENTRYPOINT ["/hello"]\n')


def test_your_application(lab: Cluster, tmp_path: Path) -> None:
    name = lab.spec.name
    _write_dockerfile(tmp_path)
    steps = (*commands("Deploy a web server"), *commands("Load your own image"))
    try:
        outputs = [followed(name, step, tmp_path) for step in steps]
    finally:
        shell.run(["docker", "image", "rm", "shop:1"], check=False)
    assert "docker.io/library/shop:1" in outputs[-1]
    ports, nodes = (
        followed(name, "kubectl get service web", tmp_path),
        followed(name, "kubectl get nodes -o wide", tmp_path),
    )
    (port,) = re.findall(r" 8080:(\d+)/TCP", ports)
    assert lab.node("worker-1").address in nodes
    _answers(f"http://{lab.node('worker-1').address}:{port}")
    followed(name, "kubectl delete service web", tmp_path)
    (published,) = commands("At a published port")
    followed(name, published, tmp_path)
    _answers(f"http://localhost:{HOST_PORT}")


def test_port_forward(lab: Cluster, tmp_path: Path) -> None:
    (command,) = commands("With a port-forward")
    forward = shell.start_daemon(
        shlex.split(command.replace(" 8080:", " 38083:")), tmp_path / "log"
    )
    try:
        _answers("http://localhost:38083")
    finally:
        os.kill(forward.pid, signal.SIGTERM)


def _answers(url: str) -> None:
    until(
        lambda: requests.get(url, timeout=5).json(),
        lambda answer: ("pod" in answer, str(answer)),
        within=30,
        what=f"a response at {url}",
        transient=(requests.RequestException,),
    )


@pytest.mark.parametrize(
    "code", EXAMPLES, ids=["the first drill", "an image of one's own", "a fault of one's own"]
)
def test_a_drill_of_the_manual(lab: Cluster, code: str, tmp_path: Path) -> None:
    (tmp_path / "scenarios").mkdir()
    (tmp_path / "scenarios" / "mine.py").write_text(code)
    (name,) = re.findall(r"@scenario.*\ndef (\w+)", code)
    drill = f"kubedrill scenario {name.replace('_', '-')} --name {lab.spec.name}"
    (tmp_path / "shop.yaml").write_text(SHOP)
    _write_dockerfile(tmp_path)
    image = f"shop:{os.getpid()}"  # the user may have a shop:dev
    for file in (tmp_path / "shop.yaml", tmp_path / "scenarios" / "mine.py"):
        file.write_text(file.read_text().replace("shop:dev", image))
    try:
        output = followed(lab.spec.name, f"docker build --tag {image} . && {drill}", tmp_path)
    finally:
        shell.run(["docker", "image", "rm", image], check=False)
    (report,) = re.findall(r"^report: (.+)/index.html$", output, flags=re.MULTILINE)
    demand(run_files.load(Path(report)), "passed")
