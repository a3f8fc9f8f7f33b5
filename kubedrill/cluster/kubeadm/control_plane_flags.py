"""Switch the flags that depend on whether a cluster has one control plane or several.

kubeadm gives a joining control plane the flags in the ConfigMap `kubeadm-config`, which were chosen
at `kubeadm init`. So both the ConfigMap and the existing control plane need new flags. For example,
a single control plane on a slow node runs without leader election, which would let two controller
managers act at the same time. And all etcd members must agree on heartbeat and election timeout.
"""

import contextlib
import time
from collections.abc import Mapping
from typing import Any, NamedTuple

from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.kube.components import static_manifest
from kubedrill.cluster.kube.components.static_manifest import Manifest
from kubedrill.cluster.kube.network import POOL, Addresses, to_yaml
from kubedrill.cluster.kubeadm import init_phases, kubeadm_config, slow_nodes
from kubedrill.cluster.kubeadm.init_phases import HELD_MANIFESTS, MANIFESTS
from kubedrill.cluster.nodes import speed
from kubedrill.cluster.nodes.base import File, Node
from kubedrill.cluster.nodes.nodes import await_api_server
from kubedrill.system import generated_yaml
from kubedrill.system.errors import TimedOut
from kubedrill.system.shell import Result
from kubedrill.system.wait import CheckResult, Clock, until


class _SwitchedComponent(NamedTuple):
    """A static pod, and kubeadm's own values of its flags that change. '' means "not set"."""

    name: str
    kubeadm_flags: Mapping[str, str]


_ELECTION_FLAGS = {
    "leader-elect": "true",
    "leader-elect-lease-duration": "",
    "leader-elect-renew-deadline": "",
    "leader-elect-retry-period": "",
}
_COMPONENTS_BY_PART = {
    "etcd": _SwitchedComponent("etcd", {"heartbeat-interval": "", "election-timeout": ""}),
    "controllerManager": _SwitchedComponent("kube-controller-manager", _ELECTION_FLAGS),
    "scheduler": _SwitchedComponent("kube-scheduler", _ELECTION_FLAGS),
}
# Limits in seconds, if nodes are not slow: until static pods run with their new flags, and until
# the API server has found a restarted etcd.
_RUN_SECONDS = 60
_SERVE_SECONDS = 120
_STAGED_ETCD_MANIFEST = "/etc/kubernetes/kubedrill-etcd.yaml"
# Manifests are parked in HELD_MANIFESTS while their pods must not run. START_CONTROLLERS is the
# command `sh -c SCRIPT` that moves them back.
_MOVE_MANIFESTS_BACK = init_phases.START_CONTROLLERS[-1]
# Cleans up after a killed run: removes that directory if it is empty, or else moves its files back.
_RESTORE_MANIFESTS = (
    f"if [ -d {HELD_MANIFESTS} ] && ! rmdir {HELD_MANIFESTS} 2>/dev/null; "
    f"then {_MOVE_MANIFESTS_BACK}; fi"
)


def replace_flags(configuration: str, slow: float, *, is_single: bool) -> str:
    """Return a ClusterConfiguration with the flags for one control plane, or for several.

    A flag whose value is not kubedrill's default was set by the user, and is kept.
    """
    cluster = generated_yaml.load(configuration)
    old_defaults = _list_default_flags(slow, is_single=not is_single)
    new_defaults = _list_default_flags(slow, is_single=is_single)
    for part in _COMPONENTS_BY_PART:
        section = _find_section(cluster, part)
        if section is not None:
            _replace_defaults(section, old_defaults[part], new_defaults[part])
    return to_yaml([cluster])


def _replace_defaults(
    component: dict[str, Any], old: Mapping[str, str], new: Mapping[str, str]
) -> None:
    """Give a component's extraArgs the new default of each flag that still has its old default."""
    arguments = component.get("extraArgs") or []
    names_to_replace = set()
    for name in old.keys() | new.keys():
        values = [argument["value"] for argument in arguments if argument["name"] == name]
        old_values = [old[name]] if old.get(name) else []
        has_old_default = values == old_values
        if has_old_default and old.get(name) != new.get(name):
            names_to_replace.add(name)
    if names_to_replace:
        kept_arguments = [
            argument for argument in arguments if argument["name"] not in names_to_replace
        ]
        new_flags = {name: value for name, value in new.items() if name in names_to_replace}
        component["extraArgs"] = [*kept_arguments, *kubeadm_config.flags(new_flags)]


def with_flags(manifest: str, part: str, configuration: str) -> str:
    """Return the text of a static pod manifest, updated to the flags of a ClusterConfiguration.

    Only the flags in _COMPONENTS_BY_PART change. Regenerating the manifest with `kubeadm init
    phase` would lose the user's edits, and etcd's `--initial-cluster`, which must not change.

    `configuration` is YAML text, and `part` is 'etcd', 'controllerManager' or 'scheduler'.
    """
    component = _COMPONENTS_BY_PART[part]
    defaults = component.kubeadm_flags
    section = _find_section(generated_yaml.load(configuration), part) or {}
    wanted_flags = []
    for argument in section.get("extraArgs") or []:
        if argument["name"] in defaults:
            wanted_flags.append((argument["name"], argument["value"]))
    configured_names = {name for name, _ in wanted_flags}
    for name, value in defaults.items():
        if value and name not in configured_names:
            wanted_flags.append((name, value))

    old_manifest = Manifest(component.name, manifest)
    old_flags = [(name, value) for name, value in old_manifest.flags if name in defaults]
    if sorted(wanted_flags) == sorted(old_flags):
        return manifest
    arguments = [f"--{name}={value}" for name, value in wanted_flags]
    return old_manifest.with_flags(arguments, without=defaults).text


def apply(node: Node, configuration: str, slow: float, clock: Clock = time) -> None:
    """Restart the only control plane's components with new flags, and wait until they run.

    The flags come from `configuration`. A component is skipped if it has these flags already, or
    is not a static pod on this node, such as an external etcd.

    Args:
        node: the control plane. No other node may run a controller manager or a scheduler.
    """
    node.run(["sh", "-c", _RESTORE_MANIFESTS])
    within = speed.stretch_timeout(_RUN_SECONDS, slow)
    new_manifests = {}
    for part, component in _COMPONENTS_BY_PART.items():
        manifest = static_manifest.find(node, component.name)
        if not manifest:
            continue
        text = with_flags(manifest.text, part, configuration)
        if text != manifest.text:
            new_manifests[component.name] = text
    etcd_manifest = new_manifests.pop("etcd", "")
    if etcd_manifest:
        _restart_etcd(
            node, etcd_manifest, within, speed.stretch_timeout(_SERVE_SECONDS, slow), clock
        )
    if new_manifests:
        _restart_controllers(node, new_manifests, within, clock)


def _restart_etcd(
    node: Node, manifest: str, run_seconds: float, serve_seconds: float, clock: Clock
) -> None:
    """Restart etcd with another manifest, and wait until the API server has found it.

    The API is unavailable for a minute: the kubelet tries to delete the old mirror pod before it
    starts the new etcd.
    """
    node.write([File(_STAGED_ETCD_MANIFEST, manifest, 0o600)])
    # Move it into place, because the kubelet must not read half a file.
    node.run(["mv", _STAGED_ETCD_MANIFEST, f"{MANIFESTS}/etcd.yaml"])
    _await_new_flags(node, "etcd", run_seconds, clock)
    await_api_server(node, serve_seconds)


def _restart_controllers(
    node: Node, manifests: Mapping[str, str], within: float, clock: Clock
) -> None:
    """Stop the controller manager and scheduler, delete their Leases, and start them anew.

    This is faster than editing the manifests in place, which matters because joining nodes wait for
    the controller manager to sign their certificates. After an edit in place, the kubelet takes 10
    to 15 s to notice that the old pod has ended (allowPodStart in pkg/kubelet/pod_workers.go), and
    the old Lease stays valid for 15 s.

    Args:
        manifests: {component: text of its new manifest}.
    """
    node.write(
        [
            File(f"{HELD_MANIFESTS}/{component}.yaml", text, 0o600)
            for component, text in manifests.items()
        ]
    )
    kubectl = ["kubectl", "--namespace", "kube-system"]
    pods = [f"{component}-{node.name}" for component in manifests]
    get_pods = [*kubectl, "get", "pods", "--ignore-not-found", "-o", "name", *pods]

    def are_gone(result: Result) -> CheckResult:
        return result.status == 0 and not result.stdout.strip(), result.output.strip()[-200:]

    try:
        node.run(["rm", "-f", *(f"{MANIFESTS}/{component}.yaml" for component in manifests)])
        with contextlib.suppress(TimedOut):  # after a timeout, the restart only takes longer
            # A mirror pod disappears once the kubelet has finished with its static pod.
            until(
                lambda: node.run(get_pods, check=False),
                are_gone,
                within=within,
                every=0.3,
                what=f"the end of {', '.join(pods)}",
                clock=clock,
            )
            node.run([*kubectl, "delete", "lease", "--ignore-not-found", *manifests], timeout=60)
    finally:
        node.run(init_phases.START_CONTROLLERS)
    for component in manifests:
        _await_new_flags(node, component, within, clock)


def read_slowdown(node: Node) -> float:
    """Return the `slow` with which a node was set up, derived from its kubeadm timeouts."""
    files = f"{kubeadm_config.INIT_CONFIG} {kubeadm_config.JOIN_CONFIG}"
    script = f"sed -n 's/^  kubernetesAPICall: //p' {files} 2>/dev/null"
    # The output is a timeout such as '1020s'. It is empty if the node has kubeadm's defaults.
    timeouts = node.run(["sh", "-c", script], check=False, show=False).stdout.split()
    return slow_nodes.slowdown_from_timeout(timeouts[0]) if timeouts else 1.0


def _await_new_flags(node: Node, component: str, within: float, clock: Clock) -> None:
    """Wait until the process of a static pod has exactly the flags of its manifest."""
    until(
        lambda: static_manifest.runs_as_written(node, component),
        lambda result: result,
        within=within,
        every=0.5,
        what=f"{component} of {node.name} with the flags of its manifest",
        clock=clock,
    )


def _find_section(cluster: dict[str, Any], part: str) -> dict[str, Any] | None:
    """Return the part of a ClusterConfiguration that has extraArgs; None for external etcd."""
    if part != "etcd":
        cluster[part] = cluster.get(part) or {}
        component: dict[str, Any] = cluster[part]
        return component
    return (cluster.get("etcd") or {}).get("local")


def _list_default_flags(slow: float, *, is_single: bool) -> Mapping[str, Mapping[str, str]]:
    """Return the flags that kubedrill sets for each part if the user sets none."""
    # Generate the configuration of a dummy cluster, and read the flags back from it.
    spec = ClusterSpec().model_copy(update={"control_planes": 1 if is_single else 2})
    facts = kubeadm_config.NodeFacts(cgroup=1, etcd_tag=None, dns_tag=None, slow=slow)
    text = kubeadm_config.init_config(spec, Addresses(POOL), facts, kubeadm_config.Secrets("", ""))
    documents = {document["kind"]: document for document in generated_yaml.load_all(text)}
    default_flags = {}
    for part in _COMPONENTS_BY_PART:
        section = _find_section(documents["ClusterConfiguration"], part) or {}
        default_flags[part] = {flag["name"]: flag["value"] for flag in section["extraArgs"]}
    return default_flags
