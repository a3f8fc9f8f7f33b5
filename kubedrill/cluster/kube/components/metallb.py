"""Build the manifests of MetalLB, and find out which node announces a Service's address.

MetalLB runs in layer 2 mode: one of its speaker pods announces each address, by answering ARP
requests for it.
"""

import ipaddress
import math
from typing import Any, NamedTuple

from kubedrill.cluster.config.ipv6 import address as to_ipv6
from kubedrill.cluster.kube.client import Kube
from kubedrill.cluster.kube.network import to_yaml
from kubedrill.system import generated_yaml

NAMESPACE = "metallb-system"
# Names of the objects for MetalLB's admission webhooks. kubedrill leaves them out.
_WEBHOOK_OBJECTS = (
    "metallb-webhook-cert",
    "metallb-webhook-service",
    "metallb-webhook-configuration",
)
# Arguments by container name, which replace those of the upstream manifest. --port=0 turns off the
# metrics, which would need certificates.
_ARGUMENTS_BY_CONTAINER = {
    # With webhooks, MetalLB refuses IPAddressPools for half a minute after it starts.
    "controller": ["--port=0", "--webhook-mode=disabled"],
    # kubeadm excludes control planes from load balancers. In a cluster without workers, no node
    # would be left.
    "speaker": ["--port=0", "--ignore-exclude-lb"],
}


class Announced(NamedTuple):
    """A Service's address, and the node that announces it. Both are '' until MetalLB decides."""

    address: str = ""
    node: str = ""


def announced(api: Kube, namespace: str, service: str) -> Announced:
    services = api.items(
        f"/api/v1/namespaces/{namespace}/services", fieldSelector=f"metadata.name={service}"
    )
    addresses = []
    for item in services:
        ingresses = item["status"].get("loadBalancer", {}).get("ingress", [])
        addresses += [ingress["ip"] for ingress in ingresses]
    statuses = api.items(
        f"/apis/metallb.io/v1beta1/namespaces/{NAMESPACE}/servicel2statuses",
        labelSelector=f"metallb.io/service-namespace={namespace},metallb.io/service-name={service}",
    )
    nodes = [status["metadata"]["labels"]["metallb.io/node"] for status in statuses]
    if addresses and len(nodes) == 1:
        return Announced(addresses[0], nodes[0])
    return Announced()


def longest_move(nodes: int) -> float:
    """Return the worst-case seconds until another node takes over the address of a dead node.

    The speakers detect failures with the library memberlist and its defaults (DefaultLANConfig).
    Each speaker probes one peer per second, and shuffles the order after each round, so almost two
    rounds may pass before it probes the dead node. A second later the node is suspected, and 4 s
    after that (more with over 10 nodes) it is declared dead.

    Args:
        nodes: the number of nodes with a speaker, including the dead one.
    """
    seconds_to_suspect = 2 * (nodes - 1)
    seconds_to_declare_dead = 4 * max(1.0, math.log10(nodes))
    seconds_to_announce = 2
    return seconds_to_suspect + seconds_to_declare_dead + seconds_to_announce


def metallb_manifest(published: str, image: str) -> str:
    """Return MetalLB's manifest for a cluster of kubedrill.

    Args:
        published: the MetalLB project's own manifest, config/manifests/metallb-native.yaml.
        image: an image with the programs /controller and /speaker. Empty: the manifest's own
            images.
    """
    documents = []
    for document in generated_yaml.load_all(published):
        if not document or document["metadata"]["name"] in _WEBHOOK_OBJECTS:
            continue
        if document["kind"] == "CustomResourceDefinition":
            document["spec"].pop("conversion", None)  # a webhook, too
        if document["kind"] in ("Deployment", "DaemonSet"):
            _adjust_pod_template(document["spec"]["template"], image)
        documents.append(document)
    return to_yaml(documents)


def pool_manifest(subnet: ipaddress.IPv4Network, *, ipv6: bool = False) -> str:
    """Return the manifest of the addresses that Services get.

    Apply it after `metallb_manifest`, which has the CustomResourceDefinitions.

    Args:
        subnet: the /24 of the cluster's nodes. Services get .200 to .250, which no node uses.
        ipv6: also add the IPv6 range that kubedrill derives from these IPv4 addresses.
    """
    first = str(subnet[200])
    last = str(subnet[250])
    ranges = [f"{first}-{last}"]
    if ipv6:
        ranges.append(f"{to_ipv6(first)}-{to_ipv6(last)}")
    metadata = {"name": "nodes-network", "namespace": NAMESPACE}
    pool = {
        "apiVersion": "metallb.io/v1beta1",
        "kind": "IPAddressPool",
        "metadata": metadata,
        "spec": {"addresses": ranges},
    }
    advertisement = {
        "apiVersion": "metallb.io/v1beta1",
        "kind": "L2Advertisement",
        "metadata": metadata,
    }
    return to_yaml([pool, advertisement])


def _adjust_pod_template(template: dict[str, Any], image: str) -> None:
    """Change the pods of MetalLB's controller or speaker."""
    template["metadata"].pop("annotations", None)  # Prometheus annotations; metrics are off
    pod = template["spec"]
    (container,) = pod["containers"]
    name = container["name"]
    image = image or container["image"]
    container |= {
        "image": image,
        "imagePullPolicy": "IfNotPresent",
        "command": [f"/{name}"],
        "args": _ARGUMENTS_BY_CONTAINER[name],
    }
    container.pop("ports")
    # Probe sooner and more often. With upstream's timing, the pods take 16 s to become Ready.
    container["readinessProbe"] |= {"initialDelaySeconds": 1, "periodSeconds": 2}
    if name == "controller":
        # The only volume holds the certificate of the disabled webhooks.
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
