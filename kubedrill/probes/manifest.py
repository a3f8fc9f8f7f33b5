"""The objects that the probes need in the cluster."""

from __future__ import annotations

from kubedrill.kube import namespaces
from kubedrill.kube.network import to_yaml

NAMESPACE = "kubedrill"
OWNER = namespaces.OWNER
# Name of the ConfigMap that probes read.
READ = "probe-read"
# Label of the objects that hold one run's writes.
RUN_LABEL = "kubedrill/run"
CONFIG_MAPS = f"/api/v1/namespaces/{NAMESPACE}/configmaps"


def manifest() -> str:
    """Return the namespace of the probes, and the ConfigMap that they read, as YAML.

    To remove everything that probes leave, delete the namespace.
    """
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}}
    config_map = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": READ, "namespace": NAMESPACE},
        "data": {"purpose": "read by kubedrill's probes, again and again"},
    }
    return to_yaml([namespace, config_map])
