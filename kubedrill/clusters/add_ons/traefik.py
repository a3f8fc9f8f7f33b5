"""Traefik as the controller of Ingresses and Gateways, and the kinds of the Gateway API."""

from __future__ import annotations

import json
import re
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

from kubedrill.errors import BuildFailed
from kubedrill.host.go import go_toolchain
from kubedrill.images.nodes.store import HELLO
from kubedrill.kube.access.rbac import identity, rule
from kubedrill.system import shell

# On one node. An image would take the binary's 200 MB to that node three times: as an archive, a
# layer and a snapshot.
BINARY = "/var/lib/kubedrill/traefik"
GATEWAY_CLASS = """kubectl wait --for=condition=Established --timeout=60s crd/gatewayclasses.gateway.networking.k8s.io
kubectl create --filename - <<END
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: traefik}
spec: {controllerName: traefik.io/gateway-controller}
END"""  # noqa: E501
FOR_INGRESSES = (
    rule("", "configmaps namespaces nodes secrets services", "get list watch"),
    rule("discovery.k8s.io", "endpointslices", "list watch"),
    rule("networking.k8s.io", "ingressclasses ingresses", "get list watch"),
)
_NAME, _NAMESPACE = "traefik", "kube-system"
# The release that the Traefik in images/pinned.toml implements, with its checksum as in a go.sum.
_MODULE, _SUM = "sigs.k8s.io/gateway-api@v1.5.1", "h1:RqVRIlkhLhUO8wOHKTLnTJA6o/1un4po4/6M1nRzdd0="
# Ingresses and Gateways have separate ports, so that neither can solve the other's lab: port and
# node port.
_PORTS = {"ingress": (8000, 30800), "gateway": (8080, 30880)}


def gateway_kinds(say: Callable[[str], None]) -> dict[str, str]:
    """Return upstream's CustomResourceDefinitions of the Gateway API, by name."""
    argv, env = go_toolchain.go_command(say)
    with tempfile.TemporaryDirectory() as outside:
        said = shell.run(
            [*argv, "mod", "download", "-json", _MODULE], cwd=Path(outside), env=env, check=False
        )
    found = json.loads(said.stdout or "{}")
    if found.get("Sum") != _SUM:
        raise BuildFailed(
            f"{_MODULE} could not be fetched",
            evidence=[
                found.get("Error") or said.stderr.strip() or f"its checksum is {found.get('Sum')}"
            ],
            todo=["check that `go env GOPROXY` is reachable"],
        )
    texts = [
        file.read_text()
        for file in sorted(Path(found["Dir"], "config/crd/standard").glob("*.yaml"))
    ]
    pattern = re.compile(
        r"^kind: CustomResourceDefinition$.*?^  name: (\S+)$", re.MULTILINE | re.DOTALL
    )
    return {named[1]: text for text in texts if (named := pattern.search(text))}


def objects(node: str) -> list[dict[str, Any]]:
    """Return the controller's objects. Its pod runs on the node that has the binary."""
    rules = [*FOR_INGRESSES, rule("gateway.networking.k8s.io", "*", "get list watch update")]
    arguments = [f"--entryPoints.{name}.address=:{port}" for name, (port, _) in _PORTS.items()]
    arguments += [
        "--entryPoints.ingress.asDefault",
        "--providers.kubernetesIngress",
        "--providers.kubernetesGateway",
    ]
    arguments += [
        "--global.checkNewVersion=false",
        "--providers.providersThrottleDuration=200ms",
        "--log.level=WARN",
    ]
    container = {
        "name": _NAME,
        "image": HELLO,
        "command": ["/traefik", *arguments],
        "readinessProbe": {"tcpSocket": {"port": _PORTS["ingress"][0]}, "periodSeconds": 1},
        "volumeMounts": [{"name": "binary", "mountPath": "/traefik", "readOnly": True}],
    }
    pod = {
        "nodeName": node,
        "serviceAccountName": _NAME,
        "terminationGracePeriodSeconds": 1,
        "containers": [container],
        "volumes": [{"name": "binary", "hostPath": {"path": BINARY, "type": "File"}}],
    }
    named, labels = {"name": _NAME, "namespace": _NAMESPACE}, {"app": _NAME}
    ports = [
        {"name": name, "port": port, "nodePort": outer} for name, (port, outer) in _PORTS.items()
    ]
    return [
        *identity(_NAME, _NAMESPACE, rules),
        {
            "apiVersion": "networking.k8s.io/v1",
            "kind": "IngressClass",
            "metadata": {"name": _NAME},
            "spec": {"controller": "traefik.io/ingress-controller"},
        },
        {
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": named,
            "spec": {"type": "NodePort", "selector": labels, "ports": ports},
        },
        {
            "apiVersion": "apps/v1",
            "kind": "Deployment",
            "metadata": named,
            "spec": {
                "selector": {"matchLabels": labels},
                "template": {"metadata": {"labels": labels}, "spec": pod},
            },
        },
    ]
