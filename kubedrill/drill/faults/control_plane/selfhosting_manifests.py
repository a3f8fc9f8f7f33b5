"""Convert the static pod manifests of the control plane into DaemonSets, without side effects.

While one process of a component takes over from another, both listen on the same port
(--permit-port-sharing, SO_REUSEPORT), so the API stays available.

The "checkpoint" here is a script on each control plane, which the systemd timer TIMER runs. It
starts a component as a static pod if no DaemonSet pod can run, such as after a cold boot, and
removes that static pod afterwards. See images/files/usr/local/sbin/kubedrill-selfhosted.
"""

import copy
from collections.abc import Mapping, Sequence
from typing import Any

import yaml

from kubedrill.cluster.kube.components.static_manifest import MANIFESTS as MANIFESTS
from kubedrill.cluster.kube.components.static_manifest import Manifest, SettingsClash

# The components to move, with their ports. etcd stays a static pod, as in kubeadm's own
# self-hosting: the store of the cluster's state cannot depend on that state.
PORTS: Mapping[str, int] = {
    "kube-scheduler": 10259,
    "kube-controller-manager": 10257,
    "kube-apiserver": 6443,
}
# The API server comes last: while it is a static pod, kubectl can repair a mistake with the others.
COMPONENTS: Sequence[str] = tuple(PORTS)
# Label of the DaemonSets and their pods. Its value is the component's name.
LABEL = "kubedrill.local/selfhosted"
# Readiness gate of these pods. On a shared port, the old process may respond to the new pod's
# probe. So the checkpoint script sets this gate once the pod's own process responds.
GATE = "kubedrill.local/serves"
# The flag that lets a second process listen on the same port.
SHARE = "--permit-port-sharing=true"
# Further flags by component. A terminating API server waits up to 60 s for open watches, but is
# killed after 30 s. With this flag it closes the watches and exits in about a second (both measured
# with v1.37.2).
EXTRA: Mapping[str, Sequence[str]] = {
    "kube-apiserver": ("--shutdown-watch-termination-grace-period=3s",)
}
# Directory on each control plane for the saved manifests (in as-found/) and the checkpoint.
HOME = "/etc/kubernetes/selfhosted"
TIMER = "kubedrill-selfhosted.timer"


def flags(component: str) -> tuple[str, ...]:
    """Return the flags that a static pod gets before a DaemonSet replaces it."""
    return (SHARE, *EXTRA.get(component, ()))


def require_movable(manifests: Sequence[Manifest]) -> None:
    """Raise SettingsClash unless one DaemonSet can replace all these static pods of a component."""
    first = manifests[0]
    for manifest in manifests:
        component = manifest.component
        for flag in flags(component):
            name = flag.removeprefix("--").partition("=")[0]
            if name in dict(manifest.flags):
                raise manifest.clash(name, "the drill sets that flag itself, and removes it again")
        port = str(PORTS[component])
        manifest.require_flag("secure-port", port, f"the drill's checkpoint expects {port}")
        if manifest.flag("bind-address", "0.0.0.0") not in ("127.0.0.1", "0.0.0.0", "::"):
            raise manifest.clash("bind-address", "the drill's checkpoint expects it on 127.0.0.1")
        has_one_container = manifest.pod["spec"]["containers"] == [manifest.container]
        if not has_one_container or manifest.words[0] != component:
            raise SettingsClash(
                f"the pod of {manifest} must have one container, whose command is {component}"
            )
        _require_same_settings(manifest, first)


def _require_same_settings(manifest: Manifest, reference: Manifest) -> None:
    """Raise SettingsClash if two nodes' manifests of a component differ in a flag or hostPath."""
    settings = _list_shared_settings(manifest)
    differences = settings ^ _list_shared_settings(reference)
    if not differences:
        return
    setting = min(differences)  # report one difference, and always the same one
    with_setting = manifest if setting in settings else reference
    without_setting = reference if setting in settings else manifest
    raise SettingsClash(
        f"{with_setting} has {setting} and {without_setting.node} has not, "
        "but a DaemonSet is the same everywhere"
    )


def _list_shared_settings(manifest: Manifest) -> set[str]:
    """Return the settings that must be the same on all control planes."""
    volumes = manifest.pod["spec"].get("volumes") or []
    settings = set()
    for name, value in manifest.flags:
        if name != "advertise-address":
            settings.add(f"--{name}={value}")
    for volume in volumes:
        if volume.get("hostPath"):
            settings.add(f"the hostPath {volume['hostPath']['path']}")
    return settings


def replace_static(components: Sequence[str], suffix: str) -> str:
    """Return a script that replaces static pods by their saved manifests, if these differ.

    The saved manifests are the files HOME/as-found/COMPONENT.SUFFIX. The suffix is 'yaml' for the
    originals, and 'shared' for the versions with the flag SHARE.

    To save time, the script stops the old containers and restarts the kubelet. Otherwise the
    kubelet would give an old API server 30 s to exit, and would notice its exit up to 15 s late
    (allowPodStart in pkg/kubelet/pod_workers.go).
    """
    return f"""set -e
old=
for c in {" ".join(components)}; do
    cmp -s {HOME}/as-found/$c.{suffix} {MANIFESTS}/$c.yaml && continue
    old="$old $(crictl ps --quiet --label "io.kubernetes.pod.name=$c-$(hostname)")"
    cp -p {HOME}/as-found/$c.{suffix} {HOME}/.put && mv {HOME}/.put {MANIFESTS}/$c.yaml
done
if [ -n "$old" ]; then
    for id in $old; do crictl stop --timeout 3 "$id" >/dev/null || true; done
    systemctl restart kubelet
fi"""


def daemon_set_name(component: str) -> str:
    return f"self-hosted-{component}"


def node_label(component: str) -> str:
    """Return the label of the nodes on which a component's DaemonSet runs.

    The nodes get it one after the other.
    """
    return f"{LABEL}-{component}"


def daemon_set(manifest: str) -> dict[str, Any]:
    """Build a DaemonSet from a static pod's manifest, for control planes with the `node_label`.

    Raises:
        ValueError: the manifest lacks the flag SHARE, so a second process could not start.
    """
    pod = yaml.safe_load(manifest)
    component = pod["metadata"]["name"]
    spec = copy.deepcopy(pod["spec"])
    _adapt_container(spec["containers"][0], Manifest(component, manifest))
    _adapt_pod_spec(spec, component)
    labels = {LABEL: component, "tier": "control-plane"}
    return {
        "apiVersion": "apps/v1",
        "kind": "DaemonSet",
        "metadata": {
            "name": daemon_set_name(component),
            "namespace": "kube-system",
            "labels": labels,
        },
        "spec": {
            "selector": {"matchLabels": {LABEL: component}},
            # The new pod serves before the old one ends, even on a single control plane.
            "updateStrategy": {
                "type": "RollingUpdate",
                "rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0},
            },
            "template": {"metadata": {"labels": labels}, "spec": spec},
        },
    }


def _adapt_container(container: dict[str, Any], manifest: Manifest) -> None:
    """Change a static pod's container in place, so that it works on every control plane."""
    component = manifest.component
    container["command"] = manifest.words
    container.pop("args", None)
    if SHARE not in container["command"]:
        raise ValueError(f"the flag {SHARE} is missing in the manifest of {component}")
    # With a host port, the scheduler would not place a second pod beside the first.
    container.pop("ports", None)
    for kind in ("livenessProbe", "readinessProbe", "startupProbe"):
        if "httpGet" in container.get(kind, {}):
            container[kind] = _adapt_probe(kind, container[kind], component)
    # All nodes share this template, so the kubelet fills in the address of its own node.
    container["command"] = [_use_host_ip(word) for word in container["command"]]
    host_ip = {"name": "HOST_IP", "valueFrom": {"fieldRef": {"fieldPath": "status.hostIP"}}}
    container["env"] = [*(container.get("env") or []), host_ip]


def _adapt_pod_spec(spec: dict[str, Any], component: str) -> None:
    """Change a static pod's spec in place, so that it fits a DaemonSet's template."""
    # The admission plugin Priority computes this value from the priority class.
    spec.pop("priority", None)
    spec["nodeSelector"] = {"node-role.kubernetes.io/control-plane": "", node_label(component): ""}
    spec["tolerations"] = [{"operator": "Exists"}]
    # An API server ends its watches within 3 s (EXTRA). Any other open connection would keep it for
    # 30 s.
    spec["terminationGracePeriodSeconds"] = 5
    # The components use certificates and kubeconfigs of the node. To get a token, they would need
    # the API that they themselves provide.
    spec["automountServiceAccountToken"] = False
    # On a shared port, the other process may respond to this pod's readiness probe. So readiness
    # also depends on a gate, which the checkpoint script sets.
    spec["readinessGates"] = [{"conditionType": GATE}]


def _adapt_probe(kind: str, probe: Mapping[str, Any], component: str) -> dict[str, Any]:
    """Return a kubelet probe of the static pod, changed to work on every control plane."""
    request = {**probe["httpGet"], "port": PORTS[component]}
    if component == "kube-apiserver":
        # Without a host, the kubelet probes the pod's own address, which is the node's.
        request.pop("host", None)
    adapted_probe = dict(probe)
    if kind == "startupProbe":
        # kubeadm's probe starts after 10 s. A probe every second notices a running component
        # earlier, and waits as long for a slow one.
        adapted_probe.update(initialDelaySeconds=0, periodSeconds=1, failureThreshold=240)
    adapted_probe["httpGet"] = request
    return adapted_probe


def _use_host_ip(word: str) -> str:
    return "--advertise-address=$(HOST_IP)" if word.startswith("--advertise-address=") else word
