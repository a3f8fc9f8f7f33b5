"""Build and interpret the Kubernetes objects of a cluster whose nodes are pods."""

import hashlib
import json
from collections.abc import Mapping
from ipaddress import IPv4Network
from typing import Any
from urllib.parse import urlsplit

from kubedrill.cluster.config.quantities import parse_quantity
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.host import facts
from kubedrill.cluster.nodes import tls_proxy
from kubedrill.cluster.nodes.base import NetworkSpec, NodeSpec
from kubedrill.cluster.nodes.record import PROXY

Object = dict[str, Any]

# Labels of pods and namespaces.
CLUSTER = "kubedrill.cluster"
ROLE = "kubedrill.role"
ADDRESS = "kubedrill.address"
# Name of the Deployment, Service and Secret of the proxy that leads to the nodes.
PROXY_NAME = "entrance"
# Name of the Secret that keeps the proxy's TLS key for its later pods.
_KEY_SECRET = f"{PROXY_NAME}-key"
# Last octet of the proxy's address. The gateway is .1, the load balancer .2; nodes begin at .11.
_PROXY_HOST_NUMBER = 3
_GATEWAY_HOST_NUMBER = 1
# Names of ConfigMaps: the network with its metadata, and the script that boots a node in a pod.
NETWORK = "network"
SCRIPT = "computer"
_RBAC = "rbac.authorization.k8s.io"
# Resource requests of a node's pod by role, as (cores, MiB). They are about what an idle node uses,
# and make the scheduler spread many nodes over the host cluster.
_REQUESTS: Mapping[str, tuple[float, int]] = {
    "control-plane": (0.2, 900),
    "etcd": (0.1, 300),
    "worker": (0.05, 300),
    "load-balancer": (0.05, 64),
}
# Annotations that keep Karpenter and the cluster-autoscaler from evicting a pod to scale down. A
# node's disk is an emptyDir, and would be lost with the pod.
_DO_NOT_EVICT = {
    "karpenter.sh/do-not-disrupt": "true",
    "cluster-autoscaler.kubernetes.io/safe-to-evict": "false",
}


def build_namespace(cluster: str, namespace: str) -> Object:
    """Return the Namespace object of a nested cluster, labeled to allow privileged pods."""
    labels = {CLUSTER: cluster, "pod-security.kubernetes.io/enforce": "privileged"}
    return {
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": {"name": namespace, "labels": labels},
    }


def build_network_config_map(network: NetworkSpec) -> Object:
    """Return the ConfigMap that holds a nested cluster's subnet and metadata."""
    metadata = json.dumps(dict(network.metadata))
    return _build_config_map(NETWORK, {"subnet": network.subnet, "metadata": metadata})


def without_proxy(network: NetworkSpec) -> NetworkSpec:
    """Return a network without the URL of its proxy, whose password no ConfigMap may hold."""
    metadata = {key: value for key, value in network.metadata.items() if key != PROXY}
    return NetworkSpec(network.subnet, metadata)


def parse_network_config_map(found: Mapping[str, Any]) -> NetworkSpec:
    """Return the subnet and metadata from a ConfigMap of `build_network_config_map`."""
    data = found["data"]
    return NetworkSpec(data["subnet"], json.loads(data["metadata"]))


def namespace_objects(
    namespace: str,
    network: NetworkSpec,
    script: str,
    image: str,
    node_port: int | None,
    *,
    constraints: bool = False,
) -> list[Object]:
    """Return everything that a nested cluster needs besides its nodes.

    Args:
        script: the text of computer.sh.
        image: the node image, which also contains the proxy program.
        node_port: the NodePort of the proxy; None lets Kubernetes choose.
        constraints: whether the host cluster has OpenShift's SecurityContextConstraints. The pods
            then get permission to use the one that lets them be privileged.
    """
    return [
        build_network_config_map(without_proxy(network)),
        _build_proxy_secret(network),
        _build_config_map(SCRIPT, {f"{SCRIPT}.sh": script}),
        *_build_role_with_binding(namespace, constraints=constraints),
        _build_proxy_service(node_port),
        _build_proxy_deployment(namespace, network, image),
    ]


def _build_role_with_binding(namespace: str, *, constraints: bool) -> list[Object]:
    """Return the objects that let the pods of a nested cluster find each other."""
    name = "pods"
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
    role: Object = {
        "apiVersion": f"{_RBAC}/v1",
        "kind": "Role",
        "metadata": {"name": name},
        "rules": rules,
    }
    binding: Object = {
        "apiVersion": f"{_RBAC}/v1",
        "kind": "RoleBinding",
        "metadata": {"name": name},
        "roleRef": {"apiGroup": _RBAC, "kind": "Role", "name": name},
        "subjects": [{"kind": "ServiceAccount", "name": "default", "namespace": namespace}],
    }
    return [role, binding]


def _build_proxy_secret(network: NetworkSpec) -> Object:
    proxy = urlsplit(network.metadata.get(PROXY, ""))
    login = f"{proxy.username}:{proxy.password}" if proxy.password else ""
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": PROXY_NAME},
        "stringData": {"ENTRANCE_LOGIN": login},
    }


def build_key_secret(key: str) -> Object:
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": _KEY_SECRET},
        "stringData": {tls_proxy.KEY_VARIABLE: key},
    }


def _build_proxy_service(node_port: int | None) -> Object:
    port = {"port": tls_proxy.TLS_PORT}
    if node_port:
        port["nodePort"] = node_port
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": PROXY_NAME},
        "spec": {"type": "NodePort", "selector": {"app": PROXY_NAME}, "ports": [port]},
    }


def _build_proxy_deployment(namespace: str, network: NetworkSpec, image: str) -> Object:
    address = _host_address(network.subnet, _PROXY_HOST_NUMBER)
    container = _build_container(namespace, network.subnet, address, image, subcommand="entrance")
    container["command"] = tls_proxy.wrap_command(container["command"])
    # At socat's port, each probe would log a failed handshake.
    container["readinessProbe"] = {"tcpSocket": {"port": tls_proxy.PLAIN_PORT}, "periodSeconds": 1}
    container["envFrom"] = [
        {"secretRef": {"name": PROXY_NAME}},
        {"secretRef": {"name": _KEY_SECRET, "optional": True}},
    ]
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": PROXY_NAME},
        "spec": {
            "selector": {"matchLabels": {"app": PROXY_NAME}},
            "template": {
                "metadata": {"labels": {"app": PROXY_NAME}, "annotations": _DO_NOT_EVICT},
                "spec": _build_pod_spec(container, []),
            },
        },
    }


def node_pod(namespace: str, subnet: str, spec: NodeSpec) -> Object:
    """Return the pod that is a node.

    Where possible, pods of the same role are spread over different nodes of the host cluster.
    """
    labels = {ROLE: spec.role, ADDRESS: spec.address}
    cores, memory = _REQUESTS[spec.role]
    container = _build_container(namespace, subnet, spec.address, spec.image, subcommand="serve")
    container["env"] += [
        {"name": "KUBEDRILL_ROLE", "value": spec.role},
        # The Kubernetes version whose preloaded container images the node uses.
        {"name": "KUBEDRILL_STORE", "value": spec.first_store_version},
    ]
    container["resources"] = {"requests": {"cpu": f"{1000 * cores:.0f}m", "memory": f"{memory}Mi"}}
    container["volumeMounts"] += [
        {"name": "disk", "mountPath": "/disk"},
        {"name": "modules", "mountPath": "/lib/modules", "readOnly": True},
    ]
    disk = {"name": "disk", "emptyDir": {}}
    modules = {"name": "modules", "hostPath": {"path": "/lib/modules"}}
    pod_spec = _build_pod_spec(container, [disk, modules])
    pod_spec["topologySpreadConstraints"] = [
        {
            "maxSkew": 1,
            "topologyKey": "kubernetes.io/hostname",
            "whenUnsatisfiable": "ScheduleAnyway",
            "labelSelector": {"matchLabels": {ROLE: spec.role}},
        }
    ]
    metadata = {"name": spec.name, "labels": labels, "annotations": _DO_NOT_EVICT}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": pod_spec}


def requests(spec: ClusterSpec) -> tuple[float, float]:
    """Return the total resource requests of a nested cluster's nodes, as (cores, GiB)."""
    counts = {
        "control-plane": spec.control_planes,
        "worker": spec.workers,
        "etcd": len(spec.etcd_keys()),
        "load-balancer": int(spec.control_planes > 1),
    }
    cores = 0.0
    mebibytes = 0
    for role, count in counts.items():
        node_cores, node_mebibytes = _REQUESTS[role]
        cores += count * node_cores
        mebibytes += count * node_mebibytes
    return round(cores, 2), mebibytes / 1024


def allocatable(node: Mapping[str, Any]) -> tuple[float, float]:
    """Return the cores and GiB that a node of the host cluster has for pods."""
    resources = node["status"]["allocatable"]
    return parse_quantity(resources["cpu"]), parse_quantity(resources["memory"]) / 2**30


def is_lost(pod: Mapping[str, Any]) -> bool:
    """Return whether a pod will never run again: it was evicted, or its host is gone."""
    phase = pod.get("status", {}).get("phase")
    return "deletionTimestamp" in pod["metadata"] or phase in ("Failed", "Succeeded")


def why_waiting(pod: Mapping[str, Any]) -> str:
    """Return why a pod does not run yet, in Kubernetes' words; '' if it runs."""
    status = pod.get("status", {})
    reasons = []
    for container in status.get("containerStatuses", []):
        waiting = container.get("state", {}).get("waiting")
        if waiting:
            reasons.append(f"{waiting['reason']}: {waiting.get('message', '')}")
    for condition in status.get("conditions", []):
        if condition.get("reason") == "Unschedulable":
            reasons.append(condition.get("message", ""))
    explanation = "; ".join(reasons)
    if explanation:
        return explanation
    phase = status.get("phase")
    return "" if phase == "Running" else f"the pod is {phase}"


def classify_obstacle(why: str) -> str:
    """Return what a waiting pod lacks, given the text from `why_waiting`.

    Returns:
        'image' if its image cannot be pulled, 'room' if it is unschedulable, and '' otherwise.
    """
    if any(word in why for word in ("ImagePull", "ErrImage", "InvalidImageName")):
        return "image"
    return "room" if "nodes are available" in why else ""


def is_local(image: str) -> bool:
    """Return whether an image must be loaded into hosts by hand, because no registry has it."""
    return image.startswith("kubedrill.local/")


def _build_container(
    namespace: str, subnet: str, address: str, image: str, subcommand: str
) -> Object:
    """Return a privileged container that runs computer.sh with a subcommand."""
    # The ID of the nodes' overlay network is 24 bits of a hash of the namespace, and never 0. With
    # separate IDs, the traffic of two nested clusters never mixes, even if a pod IP is reused.
    digest = hashlib.sha256(namespace.encode()).hexdigest()
    overlay_id = max(int(digest[:6], 16), 1)
    variables = {
        "ADDRESS": address,
        "SUBNET": subnet,
        "GATEWAY": _host_address(subnet, _GATEWAY_HOST_NUMBER),
        "WIRE_ID": str(overlay_id),
    }
    variables_from_pod = {"POD_IP": "status.podIP", "NAMESPACE": "metadata.namespace"}
    env: list[Object] = [{"name": name, "value": value} for name, value in variables.items()]
    for name, path in variables_from_pod.items():
        env.append({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}})
    return {
        "name": "computer",
        "image": image,
        # Images that users load by hand are in no registry.
        "imagePullPolicy": "Never" if is_local(image) else "IfNotPresent",
        "command": ["/bin/sh", f"/{SCRIPT}/{SCRIPT}.sh", subcommand],
        "securityContext": {"privileged": True},
        "env": env,
        "volumeMounts": [{"name": SCRIPT, "mountPath": f"/{SCRIPT}"}],
    }


def _build_pod_spec(container: Object, volumes: list[Object]) -> Object:
    return {
        "enableServiceLinks": False,
        # The image was built for this machine's CPU architecture.
        "nodeSelector": {"kubernetes.io/os": "linux", "kubernetes.io/arch": facts.architecture()},
        # Use the DNS resolvers of the underlying node, not the host cluster's DNS.
        "dnsPolicy": "Default",
        "terminationGracePeriodSeconds": 1,
        "containers": [container],
        "volumes": [{"name": SCRIPT, "configMap": {"name": SCRIPT}}, *volumes],
    }


def _build_config_map(name: str, data: Mapping[str, str]) -> Object:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": dict(data)}


def _host_address(subnet: str, number: int) -> str:
    return str(IPv4Network(subnet)[number])
