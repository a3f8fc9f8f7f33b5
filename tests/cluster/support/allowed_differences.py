"""How a cluster of `up` may differ from plain kubeadm's, for each row of CONTRIBUTING.md."""

from collections.abc import Mapping
from dataclasses import dataclass
from fnmatch import fnmatchcase

MISSING = "(missing)"


@dataclass(frozen=True)
class Allowance:
    """Patterns of a path of `cluster_settings.flatten`, and of the value that `up` gives it."""

    path: str
    value: str = "*"
    depends_on_host: bool = False
    needs_single_control_plane: bool = False

    def covers(self, path: str, value: str) -> bool:
        return fnmatchcase(path, self.path) and fnmatchcase(value, self.value)


_KUBEADM = "ConfigMap/kube-system/kubeadm-config data ClusterConfiguration"
_PROXY = "ConfigMap/kube-system/kube-proxy data config.conf"
_SERVING = "/etc/kubernetes/serving"
_SECTIONS = {"kube-controller-manager": "controllerManager", "kube-scheduler": "scheduler"}


def _container(component: str) -> str:
    return f"control-plane-? {component}.yaml spec containers {component}"


def _allow_flag(component: str, flag: str, value: str, **when: bool) -> list[Allowance]:
    return [
        Allowance(f"{_KUBEADM} {_SECTIONS[component]} extraArgs {flag} value", value, **when),
        Allowance(f"{_container(component)} command --{flag}", value, **when),
    ]


def _allow_serving_certificate(component: str) -> list[Allowance]:
    return [
        *_allow_flag(component, "cert-dir", _SERVING),
        Allowance(f"{_KUBEADM} {_SECTIONS[component]} extraVolumes serving *"),
        Allowance(f"{_container(component)} volumeMounts serving mountPath", _SERVING),
        Allowance(f"control-plane-? {component}.yaml spec volumes serving *"),
    ]


def _allow_kubelet_field(field: str, value: str, **when: bool) -> list[Allowance]:
    places = ("ConfigMap/kube-system/kubelet-config data kubelet", "* config.yaml", "* configz")
    return [Allowance(f"{place} {field}", value, **when) for place in places]


def _allow_quick_election(component: str) -> list[Allowance]:
    flag = "leader-elect-retry-period"
    return _allow_flag(component, flag, "500ms", needs_single_control_plane=True)


# The keys are the first column of the page's table.
ALLOWED: dict[str, list[Allowance]] = {
    "`clusterName`, `serviceSubnet` and kube-proxy's `mode` are set.": [
        Allowance(f"{_KUBEADM} clusterName"),
        Allowance(f"{_container('kube-controller-manager')} command --cluster-name"),
        Allowance(f"{_KUBEADM} networking serviceSubnet"),
        Allowance("control-plane-? * command --service-cluster-ip-range"),
        Allowance(f"{_PROXY} mode", "iptables"),
    ],
    "`controlPlaneEndpoint` is always set.": [
        Allowance(f"{_KUBEADM} controlPlaneEndpoint", "NET.*:6443", needs_single_control_plane=True)
    ],
    "`certSANs` has localhost and all addresses of the API.": [
        Allowance(f"{_KUBEADM} apiServer certSANs *", name)
        for name in ("localhost", "127.0.0.1", "NET.*")
    ],
    "The kubelet has `node-ip`.": [
        Allowance("* kubeadm-flags.env --node-ip", "NET.*"),
        Allowance("* flags --node-ip", "NET.*"),
    ],
    "The kubelet has its own `resolvConf`.": _allow_kubelet_field(
        "resolvConf", "/etc/kubedrill/resolv.conf"
    ),
    "The kubelet accepts swap and cgroup v1.": [
        *_allow_kubelet_field("failSwapOn", "false", depends_on_host=True),
        *_allow_kubelet_field("failCgroupV1", "false", depends_on_host=True),
    ],
    "The kubelet collects no unused images. It evicts pods only on nodes that have a "
    "[size](docs/reference/configuration.md#settings-of-nodes).": [
        *_allow_kubelet_field("imageGCHighThresholdPercent", "100"),
        *_allow_kubelet_field("evictionHard *", "0%"),
        Allowance("* configz evictionHard *", MISSING),
    ],
    "`oomScoreAdj` is 0 if nodes lack CAP_SYS_RESOURCE.": [
        *_allow_kubelet_field("oomScoreAdj", "0", depends_on_host=True),
        Allowance(f"{_PROXY} oomScoreAdj", "0", depends_on_host=True),
    ],
    "Nodes reject traffic to unknown Service addresses.": [Allowance("* 10-services.conf")],
    "CoreDNS resolves `host.kubedrill.internal`.": [
        Allowance("ConfigMap/kube-system/coredns data Corefile host.kubedrill.internal:53")
    ],
    "A volume provisioner and a NetworkPolicy controller run.": [
        Allowance("*/local-path*"),
        Allowance("StorageClass/standard *"),
        Allowance("*/network-policies *"),
    ],
    "Keys are ECDSA-P256, and serving certificates are made in advance.": [
        Allowance(f"{_KUBEADM} encryptionAlgorithm", "ECDSA-P256"),
        *_allow_serving_certificate("kube-controller-manager"),
        *_allow_serving_certificate("kube-scheduler"),
    ],
    "The controller manager has `kube-api-burst` 200.": _allow_flag(
        "kube-controller-manager", "kube-api-burst", "200"
    ),
    "With one control-plane node, `leader-elect-retry-period` is 500 ms.": [
        *_allow_quick_election("kube-controller-manager"),
        *_allow_quick_election("kube-scheduler"),
    ],
    "The readiness of the control plane is checked every 10 s.": [
        Allowance(f"{_container(component)} readinessProbe periodSeconds", "10")
        for component in ("etcd", "kube-apiserver", "kube-scheduler")
    ],
    "The readiness of CoreDNS is checked every second.": [
        Allowance("Deployment/kube-system/coredns * readinessProbe periodSeconds", "1")
    ],
}


def list_violations(
    plain: Mapping[str, str], ours: Mapping[str, str], allowances: list[Allowance]
) -> list[str]:
    """Return each difference that is not allowed, and each allowance that no difference needs."""
    violations = []
    used = set()
    for path in sorted(plain.keys() | ours.keys()):
        plain_value = plain.get(path, MISSING)
        our_value = ours.get(path, MISSING)
        if plain_value == our_value:
            continue
        covering = [allowance for allowance in allowances if allowance.covers(path, our_value)]
        used.update(covering)
        if not covering:
            violations.append(f"not listed: {path}: {our_value!r}, with kubeadm {plain_value!r}")
    for allowance in allowances:
        if allowance not in used and not allowance.depends_on_host:
            violations.append(f"no longer differs: {allowance.path}: {allowance.value!r}")
    return violations


def list_allowances(control_planes: int) -> list[Allowance]:
    allowances = [allowance for row in ALLOWED.values() for allowance in row]
    if control_planes == 1:
        return allowances
    return [allowance for allowance in allowances if not allowance.needs_single_control_plane]
