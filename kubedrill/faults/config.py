"""Faults of configuration: ConfigMaps, the number of pods, and flags of control plane components."""

from __future__ import annotations

import hashlib
import json
from dataclasses import dataclass

from kubedrill._moved import renamed_field
from kubedrill.faults.model import ANY_CONTROL_PLANE, Command, Described, Map, OnNode, Plan, StateIs, Text, node_name
from kubedrill.faults.pods import MANIFESTS, REMOVED
from kubedrill.kube import loadbalancer

_KUBECTL = ("kubectl", "--request-timeout=10s")
# Port and path at which each component tells its health. _PHASE has kubeadm's name for the phase that writes the
# component's manifest.
_HEALTH = {
    "kube-apiserver": "6443/readyz",
    "kube-controller-manager": "10257/healthz",
    "kube-scheduler": "10259/healthz",
}
_PHASE = {name: name.removeprefix("kube-") for name in _HEALTH}


@dataclass(frozen=True)
class ChangeConfigMap(Described):
    """A ConfigMap with another value for one key. The undo writes the old value again.

    Args:
        before: the current value, which the undo writes. If the key has another value, the fault is refused.
    """

    name = Text("change {self.config_map}")
    subject = Text("{self.namespace}/{self.config_map}")
    sentence = Text("change {self.key} of the ConfigMap {self.subject}")
    safe_fields = ("namespace", "config_map", "key")
    namespace: str
    config_map: str
    key: str
    before: str
    after: str

    def plans(self, cluster: Map, mark: str) -> tuple[Plan, ...]:
        field = f"jsonpath='{{.data.{self.key.replace('.', chr(92) + '.')}}}'"
        read = f"{' '.join(_KUBECTL)} get configmap --namespace {self.namespace} {self.config_map} -o {field}"
        digest = hashlib.sha256(self.before.encode()).hexdigest()
        as_before = Command.shell(ANY_CONTROL_PLANE, f"{read} | sha256sum | grep -q ^{digest}")
        return (
            Plan(
                before=(as_before,),
                inject=(self._patch(self.after),),
                undo=(self._patch(self.before),),
                healed=(as_before,),
            ),
        )

    def _patch(self, value: str) -> Command:
        patch = json.dumps({"data": {self.key: value}})
        where = ("configmap", "--namespace", self.namespace, self.config_map)
        return Command(ANY_CONTROL_PLANE, (*_KUBECTL, "patch", *where, "--type=merge", f"--patch={patch}"))


@dataclass(frozen=True)
class Scale(Described):
    """A Deployment with another number of pods.

    The undo sets the old number, and waits until these pods are available.

    Args:
        before: the current number of pods. If the Deployment has another number, the fault is refused.
    """

    name = Text("scale {self.deployment}")
    subject = Text("{self.namespace}/{self.deployment}")
    sentence = Text("scale the Deployment {self.subject} from {self.before} to {self.after}")
    safe_fields = ("namespace", "deployment")
    namespace: str
    deployment: str
    before: int
    after: int

    def plans(self, cluster: Map, mark: str) -> tuple[Plan, ...]:
        where = ("--namespace", self.namespace, f"deployment/{self.deployment}")
        count = f"{' '.join(_KUBECTL)} get {' '.join(where)} -o jsonpath={{.spec.replicas}}"
        as_before = Command.shell(ANY_CONTROL_PLANE, f'test "$({count})" = {self.before}')
        rolled = Command(ANY_CONTROL_PLANE, ("kubectl", "rollout", "status", *where, "--timeout=50s"))
        return (
            Plan(
                before=(as_before,),
                inject=(Command(ANY_CONTROL_PLANE, (*_KUBECTL, "scale", *where, f"--replicas={self.after}")),),
                undo=(Command(ANY_CONTROL_PLANE, (*_KUBECTL, "scale", *where, f"--replicas={self.before}")),),
                healed=(as_before, rolled),
            ),
        )


@renamed_field("entrance", "load_balancer")
@dataclass(frozen=True)
class Reconfigure(OnNode):
    """A component of one control plane that runs with another kubeadm configuration.

    The steps are those of https://kubernetes.io/docs/tasks/administer-cluster/kubeadm/kubeadm-reconfigure/: the
    manifest is saved, and `kubeadm init phase control-plane` writes a new one. The undo restores the saved manifest. It
    is complete when the component runs with the flags of that manifest and is healthy.

    Args:
        component: kube-apiserver, kube-controller-manager or kube-scheduler.
        config: YAML with kubeadm's InitConfiguration of that node and the ClusterConfiguration.
        load_balancer: its name, or '' if there is none. It sends no new connections to this control plane during
            the change. The drill admits the control plane again once the component is healthy (loadbalancer.set_state);
            the undo does so in any case.
    """

    name = Text("reconfigure {self.component}")
    sentence = Text("rewrite the manifest of {self.component} on {self.node}")
    component: str
    config: str
    load_balancer: str = ""

    def __post_init__(self) -> None:
        if self.component not in _HEALTH:
            raise ValueError(f"{self.component!r} is none of {', '.join(_HEALTH)}")

    def plans(self, cluster: Map, mark: str) -> tuple[Plan, ...]:
        node = node_name(cluster, self.node)
        here, saved = f"{MANIFESTS}/{self.component}.yaml", saved_manifest(self.component, mark)
        config = f"{REMOVED}/kubeadm.{mark}.yaml"
        # The copy gets its final name in one step, so the undo never restores half a copy.
        save = f"mkdir -p {REMOVED} && cp -p {here} {saved}.new && mv {saved}.new {saved}"
        back = (
            f"if test -e {saved}; then mv {saved} {here}; fi; rm -f {config} {saved}.new; "
            f"rmdir {REMOVED} 2>/dev/null || true"
        )
        phase = ("kubeadm", "init", "phase", "control-plane", _PHASE[self.component], "--config", config)
        return (
            Plan(
                before=(StateIs(node, "running"), Command(node, ("test", "-e", here))),
                inject=(
                    *at_balancer(cluster, self.load_balancer, loadbalancer.set_state(node, "drain")),
                    Command.shell(node, save),
                    Command.shell(node, f"umask 077 && cat > {config}", stdin=self.config),
                    Command(node, phase),
                ),
                undo=(
                    *at_balancer(cluster, self.load_balancer, loadbalancer.set_state(node, "drain")),
                    Command.shell(node, back),
                    # This check is an action, because the undo repeats actions until they work. So the load balancer
                    # sends no connections to a component that is not healthy.
                    *([as_written(node, self.component)] if self.load_balancer else []),
                    *at_balancer(cluster, self.load_balancer, loadbalancer.set_state(node, "ready")),
                ),
                healed=(Command(node, ("test", "!", "-e", saved)), as_written(node, self.component)),
            ),
        )


def at_balancer(cluster: Map, load_balancer: str, order: tuple[str, ...]) -> tuple[Command, ...]:
    """Return the command that gives an order to the load balancer, or nothing if `load_balancer` is ''."""
    return (Command(cluster.node(load_balancer).name, order, until_boot=True),) if load_balancer else ()


def saved_manifest(component: str, mark: str) -> str:
    """Return the path of the saved manifest, which the undo restores."""
    return f"{REMOVED}/{component}.{mark}.yaml"


def as_written(node: str, component: str) -> Command:
    """Return a check that a component is healthy and runs with exactly the flags in its manifest."""
    file = f"{MANIFESTS}/{component}.yaml"
    script = (
        f"wanted=$(sed -n 's/^    - \\(--.*\\)$/\\1/p' {file} | sort); "
        f"pid=$(pgrep -o -f '^{component} ') || {{ echo {component} is not running; exit 1; }}; "
        "flags=$(tr '\\0' '\\n' < /proc/$pid/cmdline | grep '^--' | sort); "
        '[ "$wanted" = "$flags" ] || { echo its flags differ from its manifest; exit 1; }; '
        f"curl --silent --show-error --fail --insecure --max-time 3 https://127.0.0.1:{_HEALTH[component]}"
    )
    return Command.shell(node, script)
