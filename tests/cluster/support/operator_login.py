"""A user of a cluster who has a kubeconfig with a token, and rights in one namespace."""

import contextlib
from collections.abc import Iterator
from pathlib import Path

import yaml
from workload import kubectl

from kubedrill.cluster.kube.access import kubeconfig
from kubedrill.cluster.kube.access.login import Login
from kubedrill.cluster.kube.network import to_yaml
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.system import paths

_RBAC = "rbac.authorization.k8s.io"


@contextlib.contextmanager
def operator(lab: Cluster, folder: Path) -> Iterator[Login]:
    """The login of such a user, whose namespace takes no pod with more rights than it needs."""
    kubectl(lab, "apply", "-f", "-", stdin=to_yaml(_rights()))
    try:
        yield by_token(lab, folder)
    finally:
        kubectl(lab, "delete", "namespace", "kubedrill")
        kubectl(lab, "delete", "serviceaccount", "operator")


def by_token(lab: Cluster, folder: Path) -> Login:
    """The login of the ServiceAccount `operator`, with whatever rights it has."""
    token = kubectl(lab, "create", "token", "operator", "--duration=10m").stdout.strip()
    (folder / "ca.crt").write_text(kubeconfig.read_ca_certificate(lab.spec.name, lab.admin_conf()))
    config = {
        "contexts": [{"name": "shop", "context": {"cluster": "shop", "user": "me"}}],
        "clusters": [
            {"name": "shop", "cluster": {"server": lab.server, "certificate-authority": "ca.crt"}}
        ],
        "users": [{"name": "me", "user": {"token": token}}],
    }
    (folder / "config").write_text(yaml.safe_dump(config))
    return Login.of("shop", str(folder / "config"))


def _rights() -> list[dict[str, object]]:
    """The role that the manual gives to a user who measures."""
    role = (paths.repository() / "examples/measure-role.yaml").read_text()
    level = {"pod-security.kubernetes.io/enforce": "restricted"}
    return [
        {
            "apiVersion": "v1",
            "kind": "Namespace",
            "metadata": {"name": "kubedrill", "labels": level},
        },
        {
            "apiVersion": "v1",
            "kind": "ServiceAccount",
            "metadata": {"name": "operator", "namespace": "default"},
        },
        yaml.safe_load(role),
        {
            "apiVersion": f"{_RBAC}/v1",
            "kind": "RoleBinding",
            "metadata": {"name": "operator", "namespace": "kubedrill"},
            "roleRef": {"apiGroup": _RBAC, "kind": "Role", "name": "kubedrill"},
            "subjects": [{"kind": "ServiceAccount", "name": "operator", "namespace": "default"}],
        },
    ]
