"""Move the API endpoint from the only control plane to a load balancer, and back.

kubeadm expects a controlPlaneEndpoint that never changes. A cluster that began with one control plane has to move it
before a second one can join. The old address is in kubeadm's own configuration, the API server's certificate, the
kubelets of workers, kubeconfigs, kube-proxy, cluster-info and flannel.

Some flags depend on whether there is only one control plane. They change together with the endpoint
(bootstrap/control_plane_flags.py).
"""

from __future__ import annotations

from collections.abc import Sequence

import yaml

from kubedrill.bootstrap import control_plane_flags
from kubedrill.bootstrap.kubeadm_config import KUBELET_KUBECONFIG, phase_config
from kubedrill.kube.network import API_PORT, FLANNEL_NAMESPACE, to_yaml
from kubedrill.providers import speed
from kubedrill.providers.base import File, Node
from kubedrill.system.wait import until
from kubedrill.terminal.console import Steps

CONFIG = "/etc/kubernetes/kubeadm-entrance.yaml"
# Seconds. The API server reloads its certificate as soon as the file changes; the rest is a margin for slow machines.
_SERVES = 90
# Seconds. Nodes restart their pod one after another, each in a second or two.
_ROLLED = 180
# Prints the cluster's ClusterConfiguration.
READ = [
    "kubectl",
    "--namespace",
    "kube-system",
    "get",
    "configmap",
    "kubeadm-config",
    "-o",
    "jsonpath={.data.ClusterConfiguration}",
]
_FLANNEL = "kube-flannel-ds"
_UPLOAD = ["kubeadm", "init", "phase", "upload-config", "kubeadm", "--config", CONFIG]


def move(
    planes: Sequence[Node], workers: Sequence[Node], old: str, new: str, console: Steps, *, flannel: bool = True
) -> None:
    """Move a cluster's API endpoint to another address. Repeating the move is harmless.

    If the new address is a load balancer, the first control plane also gets the flags for several control planes,
    before a second one copies its configuration. On the way back, `wait_until_left` changes the flags at the end,
    because until then there are two control planes.

    Args:
        old: the address until now, which must serve during the move.
        flannel: False if the user installs the network plugin, which is left alone.

    Raises:
        TimedOut: the API does not answer at the new address with a certificate that names it.
    """
    first, slow = planes[0], control_plane_flags.slowness_of(planes[0])
    with console.step(f"adding {new} to kubeadm's configuration and the API's certificate"):
        configuration = with_endpoint(first.run(READ).stdout, new)
        balanced = new not in [node.address for node in planes]
        if balanced:
            configuration = control_plane_flags.replace_flags(configuration, slow, alone=False)
        for node in planes:
            node.write([File(CONFIG, phase_config(configuration, node.name, node.address), 0o600)])
            # kubeadm does not replace an existing certificate.
            node.run(
                [
                    "sh",
                    "-c",
                    "cd /etc/kubernetes/pki && rm -f apiserver.crt apiserver.key && "
                    f"kubeadm init phase certs apiserver --config {CONFIG}",
                ],
                timeout=60,
            )
        first.run(_UPLOAD, timeout=60)
    if balanced:
        with console.step(f"{first.name}: flags for several control planes"):
            control_plane_flags.apply(first, configuration, slow)
    with console.step(f"API responding at {new}"):
        ask = [
            "curl",
            "--silent",
            "--show-error",
            "--max-time",
            "5",
            "--cacert",
            "/etc/kubernetes/pki/ca.crt",
            f"https://{new}:{API_PORT}/readyz",
        ]
        until(
            lambda: first.run(ask, check=False, show=False),
            lambda said: (said.stdout == "ok", said.output.strip()),
            within=speed.limit(_SERVES, slow),
            every=0.5,
            what=f"the API at {new}",
        )
    moving = "kubelets, kubeconfigs, kube-proxy and flannel" if flannel else "kubelets, kubeconfigs and kube-proxy"
    with console.step(f"moving {moving} to {new}"):
        edit = f"s#https://{old}:{API_PORT}#https://{new}:{API_PORT}#"
        for node in planes:
            # A control plane's kubelet talks to its own API server, so its kubeconfig stays as it is.
            node.run(
                ["sh", "-c", f"cd /etc/kubernetes && sed -i '{edit}' $(ls admin.conf super-admin.conf 2>/dev/null)"]
            )
        for node in workers:
            node.run(["sh", "-c", f"sed -i '{edit}' {KUBELET_KUBECONFIG} && systemctl restart kubelet"])
        for namespace, name in (("kube-public", "cluster-info"), ("kube-system", "kube-proxy")):
            first.run(
                [
                    "sh",
                    "-c",
                    f"kubectl -n {namespace} get configmap {name} -o yaml | sed '{edit}' | kubectl replace -f -",
                ],
                timeout=60,
            )
        first.run(["kubectl", "--namespace", "kube-system", "rollout", "restart", "daemonset", "kube-proxy"])
        if flannel:
            address = f"KUBERNETES_SERVICE_HOST={new}"
            first.run(["kubectl", "--namespace", FLANNEL_NAMESPACE, "set", "env", "daemonset", _FLANNEL, address])


def wait_until_left(first: Node, console: Steps, *, flannel: bool = True) -> None:
    """Finish the move back to a single control plane, after the second one is gone.

    Wait until kube-proxy and flannel have restarted on every node, so that none of them needs the old address. One that
    still uses it hangs for minutes, and does nothing for a new Service. Then give the remaining control plane the flags
    for a single one.

    Args:
        flannel: False if the user installs the network plugin.
    """
    workloads = [("kube-system", "kube-proxy"), *([(FLANNEL_NAMESPACE, _FLANNEL)] if flannel else [])]
    with console.step(f"restarting kube-proxy{' and flannel' if flannel else ''} on all nodes"):
        for namespace, name in workloads:
            first.run(
                ["kubectl", "--namespace", namespace, "rollout", "status", "daemonset", name, f"--timeout={_ROLLED}s"],
                timeout=_ROLLED + 30,
            )
    with console.step(f"{first.name}: flags for a single control plane"):
        slow = control_plane_flags.slowness_of(first)
        configuration = control_plane_flags.replace_flags(first.run(READ).stdout, slow, alone=True)
        first.write([File(CONFIG, phase_config(configuration, first.name, first.address), 0o600)])
        first.run(_UPLOAD, timeout=60)
        control_plane_flags.apply(first, configuration, slow)


def with_endpoint(configuration: str, address: str) -> str:
    """Return a ClusterConfiguration with another endpoint, whose address is also added to the certificate's names.

    Args:
        address: the new endpoint, without the port.
    """
    cluster = yaml.safe_load(configuration)
    server = cluster.setdefault("apiServer", None) or {}
    cluster["controlPlaneEndpoint"] = f"{address}:{API_PORT}"
    cluster["apiServer"] = {**server, "certSANs": sorted({*(server.get("certSANs") or []), address})}
    return to_yaml([cluster])
