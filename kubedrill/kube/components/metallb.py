"""Addresses for Services of type LoadBalancer: MetalLB announces them in the nodes' network."""

from __future__ import annotations

import ipaddress
import math
from typing import Any, NamedTuple

import yaml

from kubedrill.config.ipv6 import address as address6
from kubedrill.kube.client import Kube
from kubedrill.kube.network import to_yaml

NAMESPACE = "metallb-system"
# Objects that serve MetalLB's webhooks.
_WEBHOOK = ("metallb-webhook-cert", "metallb-webhook-service", "metallb-webhook-configuration")
# Arguments in place of the project's. Without port there are no metrics, and no certificates for
# them.
_ARGUMENTS = {
    # With webhooks, MetalLB refuses pools for half a minute after its start.
    "controller": ["--port=0", "--webhook-mode=disabled"],
    # kubeadm excludes control planes from load balancers. In a cluster without workers, no node
    # would be left.
    "speaker": ["--port=0", "--ignore-exclude-lb"],
}


class Announced(NamedTuple):
    """The address of a Service, and the node that announces it;
    both are '' until MetalLB has decided.
    """

    address: str = ""
    node: str = ""


def announced(api: Kube, namespace: str, service: str) -> Announced:
    """Return the address of a Service, and the node that announces it."""
    services = api.items(
        f"/api/v1/namespaces/{namespace}/services", fieldSelector=f"metadata.name={service}"
    )
    given = [
        ingress["ip"]
        for found in services
        for ingress in found["status"].get("loadBalancer", {}).get("ingress", [])
    ]
    told = api.items(
        f"/apis/metallb.io/v1beta1/namespaces/{NAMESPACE}/servicel2statuses",
        labelSelector=f"metallb.io/service-namespace={namespace},metallb.io/service-name={service}",
    )
    nodes = [address["metadata"]["labels"]["metallb.io/node"] for address in told]
    return Announced(given[0], nodes[0]) if given and len(nodes) == 1 else Announced()


def longest_move(nodes: int) -> float:
    """Return the seconds after which another node announces the address of a dead one,
    at the latest.

    MetalLB's speakers watch each other with memberlist and its defaults (DefaultLANConfig). Each
    asks one other a second, all in turn, in an order that changes after each round. So it may come
    to the dead one only at the end of the next round. A second later the node is suspected, and 4 s
    later (more with over 10 nodes) given up.

    Args:
        nodes: how many have a speaker, with the dead one.
    """
    asked, given_up, announce = 2 * (nodes - 1), 4 * max(1.0, math.log10(nodes)), 2
    return asked + given_up + announce


def metallb_manifest(published: str, image: str) -> str:
    """Return MetalLB's manifest for a cluster of kubedrill.

    Args:
        published: the MetalLB project's own manifest, config/manifests/metallb-native.yaml.
        image: an image with the programs /controller and /speaker. Empty: the manifest's own
            images.
    """
    documents: list[dict[str, Any]] = [
        document for document in yaml.safe_load_all(published) if document
    ]
    wanted = [document for document in documents if document["metadata"]["name"] not in _WEBHOOK]
    for service in wanted:
        if service["kind"] == "CustomResourceDefinition":
            service["spec"].pop("conversion", None)  # a webhook, too
        if service["kind"] in ("Deployment", "DaemonSet"):
            _adjust(service["spec"]["template"], image)
    return to_yaml(wanted)


def pool_manifest(subnet: ipaddress.IPv4Network, *, ipv6: bool = False) -> str:
    """Return the manifest of the addresses that Services get.

    Apply it after `metallb_manifest`, which has its kinds.

    Args:
        subnet: the cluster's. Its addresses from .200 to .250 belong to no node.
        ipv6: add the IPv6 addresses that follow from these.
    """
    ends = (str(subnet[200]), str(subnet[250]))
    ranges = ["-".join(ends), *(["-".join(map(address6, ends))] if ipv6 else [])]
    named = {"name": "nodes-network", "namespace": NAMESPACE}
    return to_yaml(
        [
            {
                "apiVersion": "metallb.io/v1beta1",
                "kind": "IPAddressPool",
                "metadata": named,
                "spec": {"addresses": ranges},
            },
            {"apiVersion": "metallb.io/v1beta1", "kind": "L2Advertisement", "metadata": named},
        ]
    )


def _adjust(template: dict[str, Any], image: str) -> None:
    """Change the pods of MetalLB's controller or speaker."""
    template["metadata"].pop("annotations", None)  # they say where metrics are
    pod = template["spec"]
    (container,) = pod["containers"]
    name = container["name"]
    image = image or container["image"]
    container |= {
        "image": image,
        "imagePullPolicy": "IfNotPresent",
        "command": [f"/{name}"],
        "args": _ARGUMENTS[name],
    }
    container.pop("ports")
    # With the project's periods, the pods are Ready after 16 s.
    container["readinessProbe"] |= {"initialDelaySeconds": 1, "periodSeconds": 2}
    if name == "controller":
        container.pop("volumeMounts")
        pod.pop("volumes")
        # The control plane may be the only node.
        pod["tolerations"] = [
            {
                "key": "node-role.kubernetes.io/control-plane",
                "operator": "Exists",
                "effect": "NoSchedule",
            }
        ]
