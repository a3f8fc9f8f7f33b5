"""An API with a Service of the user's, its pods and network policies."""

from typing import Any

from kubedrill.cluster.kube.client import ApiForbidden


def service(name: str = "cart", **spec: Any) -> dict[str, Any]:
    """A Service whose port 80 leads to 8080."""
    usual = {"selector": {"app": name}, "ports": [{"port": 80, "targetPort": 8080}]}
    return {"metadata": {"name": name, "namespace": "shop"}, "spec": usual | spec}


def pod(
    node: str = "lab-worker-1", app: str = "cart", *, ready: bool = True, uid: str = ""
) -> dict[str, Any]:
    """A pod that declares the port 8080."""
    condition = {
        "type": "Ready",
        "status": str(ready),
        "message": "" if ready else "containers are not ready",
    }
    return {
        "metadata": {
            "name": f"{app}-1",
            "namespace": "shop",
            "labels": {"app": app},
            "uid": uid or f"{app}-{node}",
        },
        "spec": {
            "nodeName": node,
            "containers": [{"ports": [{"containerPort": 8080, "name": "web"}]}],
        },
        "status": {"conditions": [condition]},
    }


def policy(name: str, namespace: str = "shop", **spec: Any) -> dict[str, Any]:
    """A network policy that lets nothing into a namespace, unless `spec` says more."""
    usual = {"podSelector": {}, "policyTypes": ["Ingress"]}
    return {"metadata": {"name": name, "namespace": namespace}, "spec": usual | spec}


class ShopApi:
    """Lists objects, except those of forbidden kinds."""

    def __init__(
        self, pods: list[dict[str, Any]], *policies: dict[str, Any], forbidden: str = ""
    ) -> None:
        self.objects = {"pods": pods, "networkpolicies": list(policies), "endpointslices": []}
        self.objects["leases"] = []
        self.forbidden = forbidden

    def items(self, path: str, labelSelector: str = "", **_: str) -> list[dict[str, Any]]:
        *_, namespace, kind = path.split("/")
        if kind in self.forbidden:
            raise ApiForbidden(f"no access to {path}")
        found = [one for one in self.objects[kind] if one["metadata"]["namespace"] == namespace]
        return [
            one
            for one in found
            if not labelSelector or labelSelector == f"app={one['metadata']['labels']['app']}"
        ]
