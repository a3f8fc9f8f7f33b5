"""The objects of a lab in its host cluster. Pure functions."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from ipaddress import IPv4Network
from typing import Any
from urllib.parse import urlsplit

from kubedrill.config.quantities import parse_quantity
from kubedrill.config.spec import ClusterSpec
from kubedrill.host import facts
from kubedrill.providers.base import NetworkSpec, NodeSpec
from kubedrill.providers.record import PROXY

Object = dict[str, Any]

# Labels of pods and namespaces.
CLUSTER, ROLE, ADDRESS = "kubedrill.cluster", "kubedrill.role", "kubedrill.address"
# Name of the Deployment and Service through which users reach a lab, and its port.
ENTRANCE, PORT = "entrance", 3128
# The entrance's number in the lab's subnet. The gateway is 1, the load balancer 2, and nodes begin
# at 11.
_ENTRANCE_NUMBER = 3
# ConfigMaps: the network with its metadata, and the script that makes nodes of pods.
NETWORK, SCRIPT = "network", "computer"
# Cores and MiB that a node asks for, so that the scheduler spreads many of them: about what idle
# nodes use.
_REQUESTS: Mapping[str, tuple[float, int]] = {
    "control-plane": (0.2, 900),
    "etcd": (0.1, 300),
    "worker": (0.05, 300),
    "load-balancer": (0.05, 64),
}
# Karpenter and the cluster-autoscaler would move these pods to save a host, and a node's disk ends
# with its pod.
_STAY = {
    "karpenter.sh/do-not-disrupt": "true",
    "cluster-autoscaler.kubernetes.io/safe-to-evict": "false",
}


def home(cluster: str, namespace: str) -> Object:
    """Return the namespace of a lab. Its label lets it have privileged pods."""
    labels = {CLUSTER: cluster, "pod-security.kubernetes.io/enforce": "privileged"}
    return {
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": {"name": namespace, "labels": labels},
    }


def network_map(network: NetworkSpec) -> Object:
    """Return the ConfigMap that holds a lab's subnet and metadata."""
    return _config_map(
        NETWORK, {"subnet": network.subnet, "metadata": json.dumps(dict(network.metadata))}
    )


def network_of(found: Mapping[str, Any]) -> NetworkSpec:
    """Return what `network_map` holds."""
    return NetworkSpec(found["data"]["subnet"], json.loads(found["data"]["metadata"]))


def namespace_objects(
    namespace: str,
    network: NetworkSpec,
    script: str,
    image: str,
    node_port: int | None,
    *,
    constraints: bool = False,
) -> list[Object]:
    """Return everything that a lab needs besides its nodes.

    Args:
        node_port: port of the entrance on all nodes of the host cluster; None for any.
        constraints: whether the host cluster has OpenShift's SecurityContextConstraints. The lab's
            pods then get the right to use the one that lets them be privileged.
    """
    rules = [{"apiGroups": [""], "resources": ["pods"], "verbs": ["get", "list", "watch"]}]
    if constraints:
        rules.append(
            {
                "apiGroups": ["security.openshift.io"],
                "resources": ["securitycontextconstraints"],
                "resourceNames": ["privileged"],
                "verbs": ["use"],
            }
        )
    rbac, name = "rbac.authorization.k8s.io", "pods"
    port = {"port": PORT, **({"nodePort": node_port} if node_port else {})}
    container = {
        **_container(
            namespace, network.subnet, _address(network.subnet, _ENTRANCE_NUMBER), image, "entrance"
        ),
        "readinessProbe": {"tcpSocket": {"port": PORT}, "periodSeconds": 1},
    }
    if (proxy := urlsplit(network.metadata.get(PROXY, ""))).password:
        container["env"].append(
            {"name": "ENTRANCE_LOGIN", "value": f"{proxy.username}:{proxy.password}"}
        )
    return [
        network_map(network),
        _config_map(SCRIPT, {f"{SCRIPT}.sh": script}),
        {
            "apiVersion": f"{rbac}/v1",
            "kind": "Role",
            "metadata": {"name": name},
            "rules": rules,
        },
        {
            "apiVersion": f"{rbac}/v1",
            "kind": "RoleBinding",
            "metadata": {"name": name},
            "roleRef": {"apiGroup": rbac, "kind": "Role", "name": name},
            "subjects": [{"kind": "ServiceAccount", "name": "default", "namespace": namespace}],
        },
        {
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": {"name": ENTRANCE},
            "spec": {"type": "NodePort", "selector": {"app": ENTRANCE}, "ports": [port]},
        },
        {
            "apiVersion": "apps/v1",
            "kind": "Deployment",
            "metadata": {"name": ENTRANCE},
            "spec": {
                "selector": {"matchLabels": {"app": ENTRANCE}},
                "template": {
                    "metadata": {"labels": {"app": ENTRANCE}, "annotations": _STAY},
                    "spec": _pod_spec(container, []),
                },
            },
        },
    ]


def node_pod(namespace: str, subnet: str, spec: NodeSpec) -> Object:
    """Return the pod that is a node.

    Nodes of the same role go to different hosts, as far as there are any.
    """
    labels = {ROLE: spec.role, ADDRESS: spec.address}
    cores, memory = _REQUESTS[spec.role]
    container = _container(namespace, subnet, spec.address, spec.image, "serve")
    container["env"] += [
        {"name": "KUBEDRILL_ROLE", "value": spec.role},
        {"name": "KUBEDRILL_STORE", "value": next(iter(spec.stores), "")},
    ]
    container["resources"] = {"requests": {"cpu": f"{1000 * cores:.0f}m", "memory": f"{memory}Mi"}}
    container["volumeMounts"] += [
        {"name": "disk", "mountPath": "/disk"},
        {"name": "modules", "mountPath": "/lib/modules", "readOnly": True},
    ]
    disk = {"name": "disk", "emptyDir": {}}
    pod = _pod_spec(container, [disk, {"name": "modules", "hostPath": {"path": "/lib/modules"}}])
    pod["topologySpreadConstraints"] = [
        {
            "maxSkew": 1,
            "topologyKey": "kubernetes.io/hostname",
            "whenUnsatisfiable": "ScheduleAnyway",
            "labelSelector": {"matchLabels": {ROLE: spec.role}},
        }
    ]
    about = {"name": spec.name, "labels": labels, "annotations": _STAY}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": about, "spec": pod}


def requests(spec: ClusterSpec) -> tuple[float, float]:
    """Return the cores and GiB that the nodes of a lab ask for."""
    count = {
        "control-plane": spec.control_planes,
        "worker": spec.workers,
        "etcd": len(spec.etcd_keys()),
        "load-balancer": int(spec.control_planes > 1),
    }
    cores, memory = (
        sum(_REQUESTS[role][index] * many for role, many in count.items()) for index in (0, 1)
    )
    return round(cores, 2), memory / 1024


def allocatable(node: Mapping[str, Any]) -> tuple[float, float]:
    """Return the cores and GiB that a node of the host cluster has for pods."""
    resources = node["status"]["allocatable"]
    return parse_quantity(resources["cpu"]), parse_quantity(resources["memory"]) / 2**30


def is_lost(pod: Mapping[str, Any]) -> bool:
    """Return whether a pod will never run again: it was evicted, or its host is gone."""
    return "deletionTimestamp" in pod["metadata"] or pod.get("status", {}).get("phase") in (
        "Failed",
        "Succeeded",
    )


def why_waiting(pod: Mapping[str, Any]) -> str:
    """Return why a pod does not run yet, in Kubernetes' words; '' if it runs."""
    status = pod.get("status", {})
    waiting = [
        container.get("state", {}).get("waiting")
        for container in status.get("containerStatuses", [])
    ]
    reasons = [f"{reason['reason']}: {reason.get('message', '')}" for reason in waiting if reason]
    reasons += [
        condition.get("message", "")
        for condition in status.get("conditions", [])
        if condition.get("reason") == "Unschedulable"
    ]
    return "; ".join(reasons) or (
        "" if status.get("phase") == "Running" else f"the pod is {status.get('phase')}"
    )


def lacks(why: str) -> str:
    """Return what a pod waits for, given the result of `why_waiting`: 'image', 'room' on a host,
    or '' if unknown.
    """
    if any(word in why for word in ("ImagePull", "ErrImage", "InvalidImageName")):
        return "image"
    return "room" if "nodes are available" in why else ""


def is_local(image: str) -> bool:
    """Return whether an image is in no registry."""
    return image.startswith("kubedrill.local/")


def _container(namespace: str, subnet: str, address: str, image: str, task: str) -> Object:
    # The segments of two labs never mix, even if a pod gets the address of another lab's former
    # pod.
    wire = int(hashlib.sha256(namespace.encode()).hexdigest()[:6], 16) or 1
    fixed = {
        "ADDRESS": address,
        "SUBNET": subnet,
        "GATEWAY": _address(subnet, 1),
        "WIRE_ID": str(wire),
    }
    fields = {"POD_IP": "status.podIP", "NAMESPACE": "metadata.namespace"}
    return {
        "name": "computer",
        "image": image,
        # Images that users load by hand are in no registry.
        "imagePullPolicy": "Never" if is_local(image) else "IfNotPresent",
        "command": ["/bin/sh", f"/{SCRIPT}/{SCRIPT}.sh", task],
        "securityContext": {"privileged": True},
        "env": [
            *({"name": name, "value": value} for name, value in fixed.items()),
            *(
                {"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}}
                for name, path in fields.items()
            ),
        ],
        "volumeMounts": [{"name": SCRIPT, "mountPath": f"/{SCRIPT}"}],
    }


def _pod_spec(container: Object, volumes: list[Object]) -> Object:
    return {
        "enableServiceLinks": False,
        # The image was built for this host's processor.
        "nodeSelector": {"kubernetes.io/os": "linux", "kubernetes.io/arch": facts.architecture()},
        # The resolvers of the host, not those of its cluster.
        "dnsPolicy": "Default",
        "terminationGracePeriodSeconds": 1,
        "containers": [container],
        "volumes": [{"name": SCRIPT, "configMap": {"name": SCRIPT}}, *volumes],
    }


def _config_map(name: str, data: Mapping[str, str]) -> Object:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": dict(data)}


def _address(subnet: str, number: int) -> str:
    return str(IPv4Network(subnet)[number])


# Name of earlier releases.
furniture = namespace_objects
