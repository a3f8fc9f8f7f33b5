"""Network policies: a pod on each node judges the first packet of each connection."""

from __future__ import annotations

from kubedrill.kube.access.rbac import identity, rule
from kubedrill.kube.network import to_yaml

NAMESPACE = "kube-system"
NAME = "network-policies"
# Port on 127.0.0.1 of each node that is open while policies are enforced. Kubernetes' own programs
# use 10248 to 10260.
HEALTH_PORT = 10266


def policies_manifest(image: str, pod_subnet: str) -> str:
    """Return the manifest of the program in images/components/network-policies."""
    container = {
        "name": NAME,
        "image": image,
        "imagePullPolicy": "IfNotPresent",
        "args": [
            "--node=$(NODE_NAME)",
            f"--pod-subnet={pod_subnet}",
            f"--health=127.0.0.1:{HEALTH_PORT}",
        ],
        "env": [
            {"name": "NODE_NAME", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}},
        ],
        # New connections wait for this program. Without a request, a busy node gives it no CPU.
        "resources": {"requests": {"cpu": "20m"}},
        # If the program cannot reach the API, all traffic passes.
        "readinessProbe": {"tcpSocket": {"host": "127.0.0.1", "port": HEALTH_PORT}},
        # `kubectl describe` then shows what the kernel lacks.
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "securityContext": {"privileged": False, "capabilities": {"add": ["NET_ADMIN", "NET_RAW"]}},
        "volumeMounts": [
            {"name": "nri", "mountPath": "/var/run/nri"},
            {"name": "xtables-lock", "mountPath": "/run/xtables.lock"},
        ],
    }
    pod = {
        "hostNetwork": True,
        "priorityClassName": "system-node-critical",
        "tolerations": [{"operator": "Exists"}],
        "serviceAccountName": NAME,
        "nodeSelector": {"kubernetes.io/os": "linux"},
        "containers": [container],
        "volumes": [
            # containerd tells here which address a new pod has, before the API knows it.
            {"name": "nri", "hostPath": {"path": "/var/run/nri", "type": "DirectoryOrCreate"}},
            {
                "name": "xtables-lock",
                "hostPath": {"path": "/run/xtables.lock", "type": "FileOrCreate"},
            },
        ],
    }
    rules = [
        rule("", "pods namespaces", "list watch"),
        rule("networking.k8s.io", "networkpolicies", "list watch"),
    ]
    labels = {"k8s-app": NAME}
    daemon_set = {
        "apiVersion": "apps/v1",
        "kind": "DaemonSet",
        "metadata": {"name": NAME, "namespace": NAMESPACE, "labels": labels},
        "spec": {
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": pod},
        },
    }
    return to_yaml([*identity(NAME, NAMESPACE, rules), daemon_set])
