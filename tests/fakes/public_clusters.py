"""Clusters with the public settings in tests/data/twin/public, as their APIs would show them.

A file has what the ConfigMaps add to kubeadm's defaults (`cluster`, `kubelet`, `proxy`), the hand
edits of all nodes (`kubeletEdits`, `apiServerEdits`), `daemonSets`, and perhaps a `corefile`.
"""

from typing import Any

from source_cluster import SourceCluster

from kubedrill.cluster.twin.components import computed, node_agents, static_pods
from kubedrill.system import generated_yaml
from kubedrill.system.paths import repository

_DIRECTORY = repository() / "tests" / "data" / "twin" / "public"
NAMES = sorted(file.stem for file in _DIRECTORY.glob("*.yaml"))
# What kind has changed in the recorded cluster.
_FIELDS_OF_KIND = ("cgroupRoot", "evictionHard", "failSwapOn", "imageGCHighThresholdPercent")
_FLAGS_OF_KIND = ("runtime-config", "enable-hostpath-provisioner")


def read(name: str) -> SourceCluster:
    return build(generated_yaml.load((_DIRECTORY / f"{name}.yaml").read_text()))


def build(settings: dict[str, Any]) -> SourceCluster:
    """Return a cluster of one control plane and one worker."""
    source = SourceCluster()
    source.nodes = [node for node in source.nodes if node["metadata"]["name"] in ("a", "w")]
    source.pods = [pod for pod in source.pods if pod["spec"]["nodeName"] == "a"]
    source.daemon_sets = settings.get("daemonSets", source.daemon_sets)
    cluster = {"etcd": {"local": {}}, **settings.get("cluster", {})}
    _write_static_pods(source, cluster, settings.get("apiServerEdits", {}))
    _write_kubeadm_config(source, cluster)
    _write_kubelets(source, settings.get("kubelet", {}), settings.get("kubeletEdits", {}))
    if settings.get("proxy", {}) is None:
        del source.config_maps["kube-proxy"]
    else:
        with source.config_map("kube-proxy") as proxy:
            proxy |= {"mode": "", "conntrack": {}, "iptables": {}, **settings.get("proxy", {})}
    if "corefile" in settings:
        source.config_maps["coredns"]["Corefile"] = settings["corefile"]
    return source


def _write_kubeadm_config(source: SourceCluster, cluster: dict[str, Any]) -> None:
    for component in static_pods.COMPONENTS:
        section: Any = static_pods.find_section(component, cluster)
        if "extraArgs" in section:
            flags = section["extraArgs"].items()
            section["extraArgs"] = [{"name": name, "value": value} for name, value in flags]
    with source.config_map("kubeadm-config") as document:
        for key in ("apiServer", "controllerManager", "clusterName", "controlPlaneEndpoint", "dns"):
            del document[key]
        document |= cluster


def _write_static_pods(
    source: SourceCluster, cluster: dict[str, Any], edits: dict[str, str | None]
) -> None:
    pods = {component: source.pod("a", component) for component in static_pods.COMPONENTS}
    if "external" in cluster["etcd"]:
        source.pods.remove(pods.pop("etcd"))
    for component, pod in pods.items():
        settings = static_pods.read_pod(component, pod)
        settings |= dict.fromkeys(static_pods.read_computed(component, pod))
        settings |= computed.compute(component, cluster, pods)
        settings |= static_pods.read_configuration(component, cluster)
        flags = {key.name: value for key, value in settings.items() if key.type == "flag"}
        configured = static_pods.find_section(component, cluster).get("extraArgs", {})
        flags |= {name: configured.get(name) for name in _FLAGS_OF_KIND}
        if component == "kube-apiserver":
            flags |= edits
        container = source.container("a", component)
        arguments = [f"--{name}={value}" for name, value in flags.items() if value is not None]
        container["command"] = [component, *arguments]
        container["volumeMounts"] = []
        pod["spec"]["volumes"] = []
        for key, value in settings.items():
            if key.type == "volume" and value:
                _mount(pod, key.name, value)
        container["env"] = static_pods.find_section(component, cluster).get("extraEnvs")


def _mount(pod: dict[str, Any], path: str, volume: dict[str, Any]) -> None:
    name = f"volume-{len(pod['spec']['volumes'])}"
    host_path = {"path": volume["hostPath"], "type": volume.get("pathType")}
    pod["spec"]["volumes"].append({"name": name, "hostPath": host_path})
    mount = {"name": name, "mountPath": path, "readOnly": volume.get("readOnly")}
    pod["spec"]["containers"][0]["volumeMounts"].append(mount)


def _write_kubelets(source: SourceCluster, fields: dict[str, Any], edits: dict[str, Any]) -> None:
    with source.config_map("kubelet-config") as document:
        for name in _FIELDS_OF_KIND:
            del document[name]
        document |= fields
    defaults = {name: node_agents.KUBELET_DEFAULTS.get(name) for name in _FIELDS_OF_KIND}
    for kubelet in source.kubelets.values():
        kubelet |= defaults | fields | edits
