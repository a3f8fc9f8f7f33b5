"""Move a cluster's API endpoint from the only control plane to a load balancer, and back.

kubeadm assumes that controlPlaneEndpoint never changes, so this module replaces the address
everywhere: in kubeadm's configuration, the API server's certificate, the workers' kubelets, the
administrators' kubeconfigs, kube-proxy, the ConfigMap cluster-info and flannel.
"""

from collections.abc import Sequence

from kubedrill.cluster.kube.network import API_PORT, FLANNEL_NAMESPACE, to_yaml
from kubedrill.cluster.kubeadm import control_plane_flags
from kubedrill.cluster.kubeadm.kubeadm_config import KUBELET_KUBECONFIG, phase_config
from kubedrill.cluster.nodes import speed
from kubedrill.cluster.nodes.base import File, Node
from kubedrill.system import generated_yaml
from kubedrill.system.terminal.console import Steps, join_first
from kubedrill.system.wait import until

# Path on a control plane of the kubeadm configuration with the new endpoint.
CONFIG_PATH = "/etc/kubernetes/kubeadm-entrance.yaml"
# Seconds. The API server reloads its certificate as soon as the file changes; the rest is a margin
# for slow machines.
_SERVE_SECONDS = 90
# Seconds. Nodes restart their pod one after another, each in a second or two.
_ROLLOUT_SECONDS = 180
_GET_CONFIG_MAP = ["kubectl", "--namespace", "kube-system", "get", "configmap", "kubeadm-config"]
# Command that prints the cluster's ClusterConfiguration.
READ_CLUSTER_CONFIG = [*_GET_CONFIG_MAP, "-o", "jsonpath={.data.ClusterConfiguration}"]
_FLANNEL_DAEMONSET = "kube-flannel-ds"
_UPLOAD_CONFIG = ["kubeadm", "init", "phase", "upload-config", "kubeadm", "--config", CONFIG_PATH]


def move(
    control_planes: Sequence[Node],
    workers: Sequence[Node],
    old_address: str,
    new_address: str,
    console: Steps,
    *,
    flannel: bool = True,
    proxy: bool = True,
) -> None:
    """Move a cluster's API endpoint to another address. Repeating the move is harmless.

    When moving to a load balancer, also give the first control plane the flags for several control
    planes, so that the second one copies them when it joins. When moving back, the flags stay,
    because there are still two control planes. `finish_move_back` changes them later.

    Args:
        old_address: the current endpoint, which must keep serving during the move.
        flannel: False if the user installs the network plugin, which is left alone.
        proxy: whether the cluster has kube-proxy.
    """
    first_control_plane = control_planes[0]
    slowdown = control_plane_flags.read_slowdown(first_control_plane)
    is_moving_to_balancer = new_address not in [node.address for node in control_planes]
    with console.step(f"adding {new_address} to kubeadm's configuration and the API's certificate"):
        configuration = with_endpoint(
            first_control_plane.run(READ_CLUSTER_CONFIG).stdout, new_address
        )
        if is_moving_to_balancer:
            configuration = control_plane_flags.replace_flags(
                configuration, slowdown, is_single=False
            )
        for node in control_planes:
            _renew_api_certificate(node, configuration)
        first_control_plane.run(_UPLOAD_CONFIG, timeout=60)
    if is_moving_to_balancer:
        with console.step(f"{first_control_plane.name}: flags for several control planes"):
            control_plane_flags.apply(first_control_plane, configuration, slowdown)
    with console.step(f"API responding at {new_address}"):
        _await_api_at(
            first_control_plane, new_address, speed.stretch_timeout(_SERVE_SECONDS, slowdown)
        )

    daemons = _list_daemons(flannel=flannel, proxy=proxy)
    clients = join_first(["kubelets", "kubeconfigs", *daemons], last=" and ")
    with console.step(f"moving {clients} to {new_address}"):
        _replace_address_in_clients(control_planes, workers, old_address, new_address, proxy=proxy)
        if flannel:
            variable = f"KUBERNETES_SERVICE_HOST={new_address}"
            set_variable = ["set", "env", "daemonset", _FLANNEL_DAEMONSET, variable]
            first_control_plane.run(["kubectl", "--namespace", FLANNEL_NAMESPACE, *set_variable])


def _list_daemons(*, flannel: bool, proxy: bool) -> dict[str, tuple[str, str]]:
    """Return {display name: (namespace, name)} of the DaemonSets that store the API's address."""
    daemons = {}
    if proxy:
        daemons["kube-proxy"] = ("kube-system", "kube-proxy")
    if flannel:
        daemons["flannel"] = (FLANNEL_NAMESPACE, _FLANNEL_DAEMONSET)
    return daemons


def _renew_api_certificate(node: Node, configuration: str) -> None:
    """Give a control plane's API server a certificate for the names in a ClusterConfiguration."""
    node.write([File(CONFIG_PATH, phase_config(configuration, node.name, node.address), 0o600)])
    # kubeadm does not replace an existing certificate.
    remove_old = "cd /etc/kubernetes/pki && rm -f apiserver.crt apiserver.key"
    node.run(
        ["sh", "-c", f"{remove_old} && kubeadm init phase certs apiserver --config {CONFIG_PATH}"],
        timeout=60,
    )


def _await_api_at(first_control_plane: Node, address: str, within: float) -> None:
    """Wait until the API is ready at an address, with a certificate that names this address."""
    curl = ["curl", "--silent", "--show-error", "--max-time", "5"]
    url = f"https://{address}:{API_PORT}/readyz"
    request = [*curl, "--cacert", "/etc/kubernetes/pki/ca.crt", url]
    until(
        lambda: first_control_plane.run(request, check=False, show=False),
        lambda result: (result.stdout == "ok", result.output.strip()),
        within=within,
        every=0.5,
        what=f"the API at {address}",
    )


def _replace_address_in_clients(
    control_planes: Sequence[Node],
    workers: Sequence[Node],
    old_address: str,
    new_address: str,
    *,
    proxy: bool,
) -> None:
    """Replace the API's address in the kubeconfigs of administrators, workers and kube-proxy.

    Also replace it in the kubeconfig inside the ConfigMap cluster-info, which joining nodes read.
    """
    sed_expression = f"s#https://{old_address}:{API_PORT}#https://{new_address}:{API_PORT}#"
    admin_files = "$(ls admin.conf super-admin.conf 2>/dev/null)"
    for node in control_planes:
        # A control plane's kubelet talks to its own API server, so its kubeconfig stays as it is.
        node.run(["sh", "-c", f"cd /etc/kubernetes && sed -i '{sed_expression}' {admin_files}"])
    for node in workers:
        edit_kubeconfig = f"sed -i '{sed_expression}' {KUBELET_KUBECONFIG}"
        node.run(["sh", "-c", f"{edit_kubeconfig} && systemctl restart kubelet"])
    config_maps = [("kube-public", "cluster-info")]
    if proxy:
        config_maps.append(("kube-system", "kube-proxy"))
    for namespace, name in config_maps:
        get = f"kubectl -n {namespace} get configmap {name} -o yaml"
        script = f"{get} | sed '{sed_expression}' | kubectl replace -f -"
        control_planes[0].run(["sh", "-c", script], timeout=60)
    if proxy:
        restart = ["rollout", "restart", "daemonset", "kube-proxy"]
        control_planes[0].run(["kubectl", "--namespace", "kube-system", *restart])


def finish_move_back(
    first_control_plane: Node, console: Steps, *, flannel: bool = True, proxy: bool = True
) -> None:
    """Finish the move back to a single control plane, after the second control plane is gone.

    Wait until kube-proxy and flannel have restarted on every node, so that the load balancer can be
    removed. A pod that still used the old address would hang for minutes, and ignore new Services.
    Then give the remaining control plane the flags for a single control plane.

    Args:
        flannel: False if the user installs the network plugin.
        proxy: whether the cluster has kube-proxy.
    """
    daemons = _list_daemons(flannel=flannel, proxy=proxy)
    if daemons:
        with console.step(f"restarting {' and '.join(daemons)} on all nodes"):
            for namespace, name in daemons.values():
                status = ["rollout", "status", "daemonset", name, f"--timeout={_ROLLOUT_SECONDS}s"]
                first_control_plane.run(
                    ["kubectl", "--namespace", namespace, *status], timeout=_ROLLOUT_SECONDS + 30
                )
    with console.step(f"{first_control_plane.name}: flags for a single control plane"):
        slowdown = control_plane_flags.read_slowdown(first_control_plane)
        old_configuration = first_control_plane.run(READ_CLUSTER_CONFIG).stdout
        configuration = control_plane_flags.replace_flags(
            old_configuration, slowdown, is_single=True
        )
        config_file = phase_config(
            configuration, first_control_plane.name, first_control_plane.address
        )
        first_control_plane.write([File(CONFIG_PATH, config_file, 0o600)])
        first_control_plane.run(_UPLOAD_CONFIG, timeout=60)
        control_plane_flags.apply(first_control_plane, configuration, slowdown)


def with_endpoint(configuration: str, address: str) -> str:
    """Return a ClusterConfiguration with `address` as its endpoint and among its certSANs."""
    cluster = generated_yaml.load(configuration)
    server = cluster.setdefault("apiServer", None) or {}
    cluster["controlPlaneEndpoint"] = f"{address}:{API_PORT}"
    certificate_names = {*(server.get("certSANs") or []), address}
    cluster["apiServer"] = {**server, "certSANs": sorted(certificate_names)}
    return to_yaml([cluster])
