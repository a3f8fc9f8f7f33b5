"""Generate kubeadm's configuration files (init, join, upgrade) and patches for a cluster.

The format is https://kubernetes.io/docs/reference/config-api/kubeadm-config.v1beta4/
"""

import base64
import secrets
import string
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from kubedrill.cluster.config import ipv6
from kubedrill.cluster.config.node_paths import PATCHES as PATCHES
from kubedrill.cluster.config.node_settings import CONTROL_PLANE_TAINT, ZONE, unique_taints
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.kube.network import API_PORT, Addresses, etcd_client, to_yaml
from kubedrill.cluster.kubeadm import slow_nodes
from kubedrill.cluster.kubeadm.component_flags import as_list
from kubedrill.cluster.kubeadm.component_flags import flags as flags
from kubedrill.cluster.kubeadm.component_flags import with_arguments as with_arguments
from kubedrill.system import generated_yaml
from kubedrill.system.documents import loading
from kubedrill.system.documents.limits import Allowance

INIT_CONFIG = "/etc/kubernetes/kubeadm-init.yaml"
JOIN_CONFIG = "/etc/kubernetes/kubeadm-join.yaml"
UPGRADE_CONFIG = "/etc/kubernetes/kubeadm-upgrade.yaml"
DISCOVERY_FILE = "/etc/kubernetes/discovery.conf"
# The kubelet's client certificate: the first one, which it gets for its token, or a renewed one.
KUBELET_CERTIFICATE = "/var/lib/kubelet/pki/kubelet-client-current.pem"
# The kubelet uses this kubeconfig to request its certificate. kubeadm removes the file afterwards.
BOOTSTRAP_KUBECONFIG = "/etc/kubernetes/bootstrap-kubelet.conf"
# The kubelet uses this kubeconfig once it has its certificate.
KUBELET_KUBECONFIG = "/etc/kubernetes/kubelet.conf"
# A control plane verifies an external etcd by this CA, and identifies itself there with this
# certificate and key.
ETCD_CA = "/etc/kubernetes/pki/etcd/ca.crt"
ETCD_CLIENT = (
    "/etc/kubernetes/pki/apiserver-etcd-client.crt",
    "/etc/kubernetes/pki/apiserver-etcd-client.key",
)
API = "kubeadm.k8s.io/v1beta4"
CRI_SOCKET = "unix:///var/run/containerd/containerd.sock"
# Lifetime of the bootstrap token: long enough for the slowest `up`, but far below kubeadm's default
# of 24 h. The certificate key outlives it: the Secret kubeadm-certs, which that key decrypts,
# always exists for 2 h (cmd/kubeadm/app/phases/copycerts/copycerts.go).
TOKEN_TTL = "1h0m0s"
# Preflight checks to ignore, because a container has no kernel, swap, CPUs or memory of its own.
IGNORED_CHECKS = (
    "SystemVerification",
    "Swap",
    "NumCPU",
    "Mem",
    "FileContent--proc-sys-net-bridge-bridge-nf-call-iptables",
)
# Preflight checks that fail for a CoreDNS version newer than the one kubeadm would install.
_DNS_CHECKS = ("CoreDNSUnsupportedPlugins", "CoreDNSMigration")

# Raise the burst to speed up the controller manager's start, when it sends over 100 requests for
# its controllers' tokens. With the defaults (burst 30, 20 a second), that takes 5.5 s.
_MANAGER_BURST_FLAG = {"kube-api-burst": "200"}
# Retry leader election quickly if there is only one control plane: the default (2 to 4.4 s with
# jitter) would only delay its first start. Several control planes keep the default, so that
# measured failover times are realistic.
_QUICK_ELECTION_FLAG = {"leader-elect-retry-period": "500ms"}

# Kubernetes' default eviction threshold for memory. Only nodes with a memory limit get it; the
# others see the host's memory, and must not evict pods when the host runs low.
_MEMORY_EVICTION_FLAG = {"eviction-hard": "memory.available<100Mi"}
# Spreads CoreDNS over zones. kubeadm itself only spreads it over nodes.
_DNS_OVER_ZONES = {
    "maxSkew": 1,
    "topologyKey": ZONE,
    "whenUnsatisfiable": "ScheduleAnyway",
    "labelSelector": {"matchLabels": {"k8s-app": "kube-dns"}},
}

# Directory with pre-generated serving certificates for the controller manager and the scheduler
# (see kubedrill-serving-certificates in images/files). If it is empty, each component generates a
# self-signed certificate at every start.
_SERVING_CERTIFICATE_DIRECTORY = "/etc/kubernetes/serving"


@dataclass(frozen=True)
class Secrets:
    """Secrets with which a node joins a cluster. They are short-lived, and never printed."""

    token: str = field(repr=False)
    certificate_key: str = field(repr=False)


@dataclass(frozen=True)
class NodeFacts:
    """Facts about the nodes on which kubeadm's configuration depends.

    Args:
        cgroup: the cgroup version, 1 or 2.
        pull: whether kubeadm may pull missing images.
        etcd_tag: tag of etcd's image; None for kubeadm's own.
        dns_tag: tag of CoreDNS's image; None for kubeadm's own.
        can_lower_oom_score: whether processes can be protected from the OOM killer, which takes
            CAP_SYS_RESOURCE.
    """

    cgroup: int
    etcd_tag: str | None
    dns_tag: str | None
    pull: bool = False
    slow: float = 1.0
    can_lower_oom_score: bool = True

    @property
    def has_full_speed(self) -> bool:
        return self.slow == 1


def new_secrets() -> Secrets:
    """Return a random token ([a-z0-9]{6}.[a-z0-9]{16}) and a random certificate key of 32 bytes."""
    alphabet = string.ascii_lowercase + string.digits
    text = "".join(secrets.choice(alphabet) for _ in range(22))
    return Secrets(f"{text[:6]}.{text[6:]}", secrets.token_hex(32))


def node_name(spec: ClusterSpec, key: str) -> str:
    """Return the host name of a node: lab-worker-1 for the key worker-1."""
    return f"{spec.name}-{key}"


def init_config(
    spec: ClusterSpec,
    addresses: Addresses,
    machine: NodeFacts,
    keys: Secrets,
    first: str = "control-plane-1",
) -> str:
    """Return the configuration file for `kubeadm init`, or for one of its phases.

    Args:
        first: the key of the control plane on which the command runs.
    """
    init = {
        "apiVersion": API,
        "kind": "InitConfiguration",
        "bootstrapTokens": [
            {"token": keys.token, "ttl": TOKEN_TTL, "usages": ["signing", "authentication"]}
        ],
        "certificateKey": keys.certificate_key,
        "localAPIEndpoint": {"advertiseAddress": addresses.node(first), "bindPort": API_PORT},
        "nodeRegistration": _node_registration(spec, first, addresses, machine),
        "patches": {"directory": PATCHES},
        **_choose_timeouts(machine),
    }
    documents = [init, _cluster_config(spec, addresses, machine), kubelet_config(spec, machine)]
    if spec.has_kube_proxy:
        documents.append(_kube_proxy_config(spec, machine))
    return to_yaml(documents)


def join_config(
    spec: ClusterSpec, key: str, addresses: Addresses, machine: NodeFacts, keys: Secrets
) -> str:
    """Return the configuration file for `kubeadm join`.

    It names the discovery file, which pins the cluster's CA.
    """
    join: dict[str, Any] = {
        "apiVersion": API,
        "kind": "JoinConfiguration",
        "discovery": {"file": {"kubeConfigPath": DISCOVERY_FILE}, "tlsBootstrapToken": keys.token},
        "nodeRegistration": _node_registration(spec, key, addresses, machine),
        **_choose_timeouts(machine),
    }
    if key.startswith("control-plane"):
        join["controlPlane"] = {
            "localAPIEndpoint": {"advertiseAddress": addresses.node(key), "bindPort": API_PORT},
            "certificateKey": keys.certificate_key,
        }
        join["patches"] = {"directory": PATCHES}
    return to_yaml([join])


def discovery_file(ca: str, endpoint: str, token: str = "") -> str:
    """Return a kubeconfig that has only the API endpoint and the CA.

    Args:
        endpoint: address of the API, without the port.
        token: a login for an API that refuses kubeadm's anonymous request for cluster-info.
    """
    cluster = {
        "server": f"https://{endpoint}:{API_PORT}",
        "certificate-authority-data": base64.b64encode(ca.encode()).decode(),
    }
    config: dict[str, Any] = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "", "cluster": cluster}],
        "contexts": [],
        "users": [],
        "current-context": "",
    }
    if token:
        config["clusters"] = [{"name": "join", "cluster": cluster}]
        config["users"] = [{"name": "join", "user": {"token": token}}]
        config["contexts"] = [{"name": "join", "context": {"cluster": "join", "user": "join"}}]
        config["current-context"] = "join"
    return to_yaml([config])


def phase_config(configuration: str, node: str, address: str) -> str:
    """Return the file for `kubeadm init phase` on a control plane of an existing cluster.

    `configuration` is the cluster's ClusterConfiguration as YAML. An InitConfiguration is added,
    because kubeadm would otherwise advertise the address that has the default route.
    """
    init = {
        "apiVersion": API,
        "kind": "InitConfiguration",
        "localAPIEndpoint": {"advertiseAddress": address, "bindPort": API_PORT},
        "nodeRegistration": {"name": node, "criSocket": CRI_SOCKET},
        "patches": {"directory": PATCHES},
    }
    return to_yaml([init, generated_yaml.load(configuration)])


def upgrade_config(
    version: str, *, has_own_dns: bool, is_control_plane: bool, has_patches: bool = False
) -> str:
    """Return the configuration file for `kubeadm upgrade plan`, `apply` and `node`.

    Args:
        has_own_dns: whether the cluster sets its own CoreDNS version. kubeadm's CoreDNS phase is
            then skipped: it has nothing to change, and would fail on an unknown version.
        has_patches: whether a worker has patches. Control planes always have some.
    """
    checks = list(IGNORED_CHECKS)
    if has_own_dns:
        checks += _DNS_CHECKS
    common: dict[str, Any] = {"ignorePreflightErrors": checks, "imagePullPolicy": "Never"}
    if is_control_plane or has_patches:
        common["patches"] = {"directory": PATCHES}
    if has_own_dns:
        common["skipPhases"] = ["addon/coredns"]
    upgrade = {
        "apiVersion": API,
        "kind": "UpgradeConfiguration",
        "plan": {"kubernetesVersion": version, "ignorePreflightErrors": checks},
        "apply": {"kubernetesVersion": version, **common},
        "node": common,
    }
    return to_yaml([upgrade])


def has_own_dns(configuration: str) -> bool:
    """Return whether a ClusterConfiguration names its own version of CoreDNS."""
    return bool((generated_yaml.load(configuration).get("dns") or {}).get("imageTag"))


def patches(slow: float = 1.0, *, zones: bool = False) -> Mapping[str, str]:
    """Return the kubeadm patches for CoreDNS and the static pods: {file name: content}.

    The patches mainly adjust probes. On real hardware, CoreDNS's readiness is probed every second
    instead of every ten, so that `up` ends sooner.

    Args:
        zones: whether to spread CoreDNS over zones.
    """
    container = {"name": "coredns", **slow_nodes.coredns_probes(slow)}
    pod: dict[str, object] = {"containers": [container]}
    if zones:
        pod["topologySpreadConstraints"] = [_DNS_OVER_ZONES]
    coredns = {"spec": {"template": {"spec": pod}}}
    all_patches = {"corednsdeployment": coredns, **slow_nodes.patches(slow)}
    return {f"{target}+strategic.yaml": to_yaml([patch]) for target, patch in all_patches.items()}


def patches_of(spec: ClusterSpec, address: str, slow: float) -> Mapping[str, str]:
    """Return all kubeadm patches for the control plane whose IPv4 address is `address`.

    In an IPv6-only cluster, the API server must advertise its IPv6 address, so that pods can reach
    it. This is done by a patch, because kubeadm's advertiseAddress would move etcd to IPv6, too.
    etcd and the load balancer stay on IPv4, which pods never see.
    """
    common = patches(slow, zones=spec.has_several_zones())
    if spec.ip_family != "ipv6":
        return common
    flag = {
        "op": "add",
        "path": "/spec/containers/0/command/-",
        "value": f"--advertise-address={ipv6.address(address)}",
    }
    return {**common, "kube-apiserver+json.yaml": to_yaml([[flag]])}


def _choose_timeouts(machine: NodeFacts) -> dict[str, Any]:
    if machine.has_full_speed:
        return {}
    return {"timeouts": slow_nodes.kubeadm_timeouts(machine.slow)}


def _cluster_config(spec: ClusterSpec, addresses: Addresses, machine: NodeFacts) -> dict[str, Any]:
    election_flags = _choose_election_flags(spec, machine)
    manager_flags = {
        **_MANAGER_BURST_FLAG,
        **election_flags,
        **slow_nodes.node_grace_flag(machine.slow),
    }
    cluster = {
        "apiVersion": API,
        "kind": "ClusterConfiguration",
        "clusterName": spec.name,
        "kubernetesVersion": spec.version(),
        # ECDSA keys are faster to generate. `kubeadm init` creates 16 keys, and took 7.3 s instead
        # of 8.6 s with the default, RSA-2048.
        "encryptionAlgorithm": "ECDSA-P256",
        "controlPlaneEndpoint": f"{addresses.endpoint(spec)}:{API_PORT}",
        "networking": {
            "podSubnet": ",".join(spec.pod_subnets()),
            "serviceSubnet": ",".join(spec.service_subnets()),
            "dnsDomain": spec.domain,
        },
        "apiServer": _api_server_config(spec, addresses, machine),
        "controllerManager": _controller_config(spec, "controllerManager", manager_flags),
        "scheduler": _controller_config(spec, "scheduler", election_flags),
        "etcd": _etcd_config(spec, addresses, machine),
        "dns": without_none({"imageTag": machine.dns_tag}),
    }
    if not spec.has_kube_proxy:
        # kubeadm stores this with the cluster, so that no upgrade brings kube-proxy back.
        cluster["proxy"] = {"disabled": True}
    return cluster


def _choose_election_flags(spec: ClusterSpec, machine: NodeFacts) -> dict[str, str]:
    is_single_and_fast = spec.control_planes == 1 and machine.has_full_speed
    quick_flags = _QUICK_ELECTION_FLAG if is_single_and_fast else {}
    return {**quick_flags, **slow_nodes.election_flags(machine.slow, spec.control_planes)}


def _api_server_config(
    spec: ClusterSpec, addresses: Addresses, machine: NodeFacts
) -> dict[str, Any]:
    all_flags = {
        **slow_nodes.api_server_flags(machine.slow),
        **_read_users_flags(spec, "apiserver"),
    }
    section: dict[str, Any] = {
        "certSANs": _list_certificate_names(spec, addresses),
        "extraArgs": flags(all_flags),
    }
    volumes = _list_users_volumes(spec, "apiserver")
    if volumes:
        section["extraVolumes"] = volumes
    return section


def _controller_config(
    spec: ClusterSpec, component: str, default_flags: Mapping[str, str]
) -> dict[str, Any]:
    """Return the section `controllerManager` or `scheduler`. The user's flags override defaults."""
    all_flags = {
        "cert-dir": _SERVING_CERTIFICATE_DIRECTORY,
        **default_flags,
        **_read_users_flags(spec, component),
    }
    certificate_volume = {
        "name": "serving",
        "hostPath": _SERVING_CERTIFICATE_DIRECTORY,
        "mountPath": _SERVING_CERTIFICATE_DIRECTORY,
        "pathType": "DirectoryOrCreate",
    }
    return {
        "extraArgs": flags(all_flags),
        "extraVolumes": [certificate_volume, *_list_users_volumes(spec, component)],
    }


def _list_certificate_names(spec: ClusterSpec, addresses: Addresses) -> list[str]:
    """Return all names and addresses at which clients may reach an API server."""
    names = [addresses.node(key) for key in spec.node_keys() if key.startswith("control-plane")]
    if spec.ip_family != "ipv4":
        names += [ipv6.address(address) for address in names]
    if spec.control_planes > 1:  # the option `--endpoint` may put the API on a floating IP
        names.append(addresses.floating)
    return sorted({"localhost", "127.0.0.1", addresses.endpoint(spec), *names})


def _etcd_config(spec: ClusterSpec, addresses: Addresses, machine: NodeFacts) -> dict[str, Any]:
    """Return the section `etcd`: how to reach an external etcd, or how to run a local one."""
    if spec.etcd == "external":
        endpoints = [etcd_client(addresses.node(key)) for key in spec.etcd_keys()]
        certificate, key = ETCD_CLIENT
        return {
            "external": {
                "endpoints": endpoints,
                "caFile": ETCD_CA,
                "certFile": certificate,
                "keyFile": key,
            }
        }
    slow_node_flags = slow_nodes.etcd_flags(machine.slow, spec.control_planes)
    etcd_flags = flags({**slow_node_flags, **spec.extra_args.get("etcd", {})})
    local = {"dataDir": "/var/lib/etcd", "imageTag": machine.etcd_tag, "extraArgs": etcd_flags}
    return {"local": without_none(local)}


def _list_users_volumes(spec: ClusterSpec, component: str) -> list[dict[str, Any]]:
    return [
        volume.model_dump(by_alias=True, exclude_defaults=True)
        for volume in spec.extra_volumes.get(component, ())
    ]


def kubelet_config(spec: ClusterSpec, machine: NodeFacts) -> dict[str, Any]:
    """Return the KubeletConfiguration of all nodes."""
    return {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "cgroupDriver": "cgroupfs" if machine.cgroup == 1 else "systemd",
        "failCgroupV1": False,
        "failSwapOn": False,
        # Pods may be unable to reach the node's own nameserver. The node's entrypoint writes this
        # file for them.
        "resolvConf": "/etc/kubedrill/resolv.conf",
        # Turn off disk eviction and image garbage collection: the disk is the host's, and other
        # programs may fill it.
        "evictionHard": {
            "imagefs.available": "0%",
            "nodefs.available": "0%",
            "nodefs.inodesFree": "0%",
        },
        "imageGCHighThresholdPercent": 100,
        "featureGates": {
            **slow_nodes.kubelet_gates(machine.slow, spec.version()),
            **spec.feature_gates,
        },
        **_choose_oom_score(machine),
        **slow_nodes.kubelet_fields(machine.slow),
        **read_users_fields(spec, "kubeletConfig"),
    }


def read_users_fields(spec: ClusterSpec, component: str) -> dict[str, Any]:
    """Return the user's fields for the KubeletConfiguration or KubeProxyConfiguration.

    They are stored in `extra_args` as YAML text, and are parsed here.
    """
    fields = {}
    for name, value in spec.extra_args.get(component, {}).items():
        fields[name] = loading.load(value, Allowance(name)) if isinstance(value, str) else value
    return fields


def _choose_oom_score(machine: NodeFacts) -> dict[str, Any]:
    """Return `oomScoreAdj: 0` if the nodes may not lower OOM scores; otherwise nothing.

    Without it, the kubelet and kube-proxy lose 0.2 s at each start on two failed attempts
    (pkg/util/oom/oom_linux.go).
    """
    return {} if machine.can_lower_oom_score else {"oomScoreAdj": 0}


def _kube_proxy_config(spec: ClusterSpec, machine: NodeFacts) -> dict[str, Any]:
    return {
        "apiVersion": "kubeproxy.config.k8s.io/v1alpha1",
        "kind": "KubeProxyConfiguration",
        "mode": spec.proxy_mode,
        "clusterCIDR": ",".join(spec.pod_subnets()),
        # 0 keeps the host's limit, which a container may not change.
        "conntrack": {"maxPerCore": 0},
        "featureGates": dict(spec.feature_gates),
        **_choose_oom_score(machine),
        **read_users_fields(spec, "kubeProxy"),
    }


def _node_registration(
    spec: ClusterSpec, key: str, addresses: Addresses, machine: NodeFacts
) -> dict[str, Any]:
    """Return kubeadm's `nodeRegistration` for a node: its name, taints and kubelet flags."""
    registration: dict[str, Any] = {
        "name": node_name(spec, key),
        "criSocket": CRI_SOCKET,
        "imagePullPolicy": "IfNotPresent" if machine.pull else "Never",
        "ignorePreflightErrors": list(IGNORED_CHECKS),
        "kubeletExtraArgs": flags(_choose_kubelet_flags(spec, key, addresses, machine)),
    }
    taints = [_parse_taint(text) for text in list_taints(spec, key)]
    # Without the key `taints`, kubeadm adds its own taint to a control plane. An empty list means
    # no taint, so that a cluster without workers can run pods.
    if taints or key.startswith("control-plane"):
        registration["taints"] = taints
    return registration


def _choose_kubelet_flags(
    spec: ClusterSpec, key: str, addresses: Addresses, machine: NodeFacts
) -> dict[str, str | list[str]]:
    settings = spec.settings(key)
    address = addresses.node(key)
    evictions = _MEMORY_EVICTION_FLAG if settings.memory else {}
    kubelet_flags = {
        "node-ip": ",".join(spec.select_by_ip_family(address, ipv6.address(address))),
        **evictions,
        **slow_nodes.kubelet_flags(machine.slow),
        **spec.extra_args.get("kubelet", {}),
    }
    for flag, threshold in evictions.items():
        # The user may have replaced the flag with other thresholds, or with an empty value.
        has_memory_threshold = "memory.available" in str(kubelet_flags[flag])
        is_eviction_off = not kubelet_flags[flag]
        if not has_memory_threshold and not is_eviction_off:
            kubelet_flags[flag] = ",".join([*as_list(kubelet_flags[flag]), threshold])
    if settings.labels:
        labels = [label for label in as_list(kubelet_flags.get("node-labels", "")) if label]
        labels += [f"{name}={value}" for name, value in settings.labels.items()]
        kubelet_flags["node-labels"] = ",".join(labels)
    return kubelet_flags


def list_taints(spec: ClusterSpec, key: str) -> list[str]:
    """Return the taints with which a node joins, as `kubectl taint` takes them."""
    is_tainted = key.startswith("control-plane") and spec.workers > 0
    default_taints = [CONTROL_PLANE_TAINT] if is_tainted else []
    taints = unique_taints([*default_taints, *spec.settings(key).taints])
    # As with kubectl, a trailing "-" is the user's way to remove a taint.
    return [text for text in taints if not text.endswith("-")]


def _parse_taint(text: str) -> dict[str, str]:
    pair, _, effect = text.rpartition(":")
    key, equals, value = pair.partition("=")
    if equals:
        return {"key": key, "value": value, "effect": effect}
    return {"key": key, "effect": effect}


def _read_users_flags(spec: ClusterSpec, component: str) -> dict[str, Any]:
    """Return the user's flags for a component, with the cluster-wide feature gates merged in.

    The component's own feature gates come last, so they override the cluster's.
    """
    own_flags = spec.extra_args.get(component, {})
    merged_flags = {**_feature_gates_flag(spec), **own_flags}
    for flag, cluster_gates in _feature_gates_flag(spec).items():
        if flag in own_flags:
            merged_flags[flag] = ",".join([cluster_gates, *as_list(own_flags[flag])])
    return merged_flags


def _feature_gates_flag(spec: ClusterSpec) -> dict[str, str]:
    if not spec.feature_gates:
        return {}
    gates = [f"{gate}={str(is_on).lower()}" for gate, is_on in spec.feature_gates.items()]
    return {"feature-gates": ",".join(gates)}


def without_none(values: Mapping[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in values.items() if value is not None}
