"""Faults of configuration: ConfigMaps, the number of pods,
and flags of control plane components.
"""

from __future__ import annotations

import hashlib
import json
from dataclasses import dataclass

from kubedrill._renamed import OldName, old_parameters
from kubedrill.faults.model import (
    ANY_CONTROL_PLANE,
    ClusterView,
    Command,
    Described,
    NodeHandle,
    OnNode,
    Plan,
    StateIs,
    Text,
    node_name,
)
from kubedrill.faults.pods import MANIFESTS, REMOVED
from kubedrill.faults.undo.steps import KeepEdits, RunsAsWritten, TakeBackKey
from kubedrill.kube.components import loadbalancer, static_manifest
from kubedrill.kube.components.static_manifest import Manifest, SettingsClash
from kubedrill.kube.components.static_pods import STATIC_PODS

_KUBECTL = ("kubectl", "--request-timeout=10s")
# kubeadm's name for the phase that writes each component's manifest.
_PHASE = {name: name.removeprefix("kube-") for name in STATIC_PODS if name != "etcd"}


@dataclass(frozen=True)
class ChangeConfigMap(Described):
    """A ConfigMap with another value for one key.

    The undo takes that change back, and keeps later edits.

    Args:
        before: the current value. If the key has another value, the fault is refused.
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

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        field = f"jsonpath='{{.data.{self.key.replace('.', chr(92) + '.')}}}'"
        read = (
            f"{' '.join(_KUBECTL)} get configmap --namespace {self.namespace} "
            f"{self.config_map} -o {field}"
        )
        old, new = (
            hashlib.sha256(value.encode()).hexdigest() for value in (self.before, self.after)
        )
        as_before = Command.shell(ANY_CONTROL_PLANE, f"{read} | sha256sum | grep -q ^{old}")
        # Only a value that was read counts, so the pipe must not hide a failure of kubectl.
        taken_back = Command.shell(
            ANY_CONTROL_PLANE, f"{read} >/dev/null && ! {read} | sha256sum | grep -q ^{new}"
        )
        undo = TakeBackKey(
            ANY_CONTROL_PLANE, self.namespace, self.config_map, self.key, self.before, self.after
        )
        return (
            Plan(
                before=(as_before,),
                inject=(self._patch(self.after),),
                undo=(undo,),
                healed=(as_before if old == new else taken_back,),
            ),
        )

    def _patch(self, value: str) -> Command:
        patch = json.dumps({"data": {self.key: value}})
        where = ("configmap", "--namespace", self.namespace, self.config_map)
        return Command(
            ANY_CONTROL_PLANE, (*_KUBECTL, "patch", *where, "--type=merge", f"--patch={patch}")
        )


@dataclass(frozen=True)
class Scale(Described):
    """A Deployment with another number of pods.

    The undo sets the old number, unless somebody has set a third one since. It waits until the pods
    are available.

    Args:
        before: the current number of pods. If the Deployment has another number, the fault is
            refused.
    """

    name = Text("scale {self.deployment}")
    subject = Text("{self.namespace}/{self.deployment}")
    sentence = Text("scale the Deployment {self.subject} from {self.before} to {self.after}")
    safe_fields = ("namespace", "deployment")
    namespace: str
    deployment: str
    before: int
    after: int

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        where = ("--namespace", self.namespace, f"deployment/{self.deployment}")
        count = f"{' '.join(_KUBECTL)} get {' '.join(where)} -o jsonpath={{.spec.replicas}}"
        as_before = Command.shell(ANY_CONTROL_PLANE, f'test "$({count})" = {self.before}')
        back = f"{' '.join((*_KUBECTL, 'scale', *where))} --replicas={self.before}"
        undo = f'now=$({count}) && if [ "$now" = {self.after} ]; then {back}; fi'
        taken_back = Command.shell(
            ANY_CONTROL_PLANE, f'now=$({count}) && [ "$now" != {self.after} ]'
        )
        rolled = Command(
            ANY_CONTROL_PLANE, ("kubectl", "rollout", "status", *where, "--timeout=50s")
        )
        return (
            Plan(
                before=(as_before,),
                inject=(
                    Command(
                        ANY_CONTROL_PLANE, (*_KUBECTL, "scale", *where, f"--replicas={self.after}")
                    ),
                ),
                undo=(Command.shell(ANY_CONTROL_PLANE, undo),),
                healed=(as_before if self.before == self.after else taken_back, rolled),
            ),
        )


@old_parameters(entrance="load_balancer")
@dataclass(frozen=True)
class Reconfigure(OnNode):
    """A component of one control plane that runs with another kubeadm configuration.

    The steps are those of
    https://kubernetes.io/docs/tasks/administer-cluster/kubeadm/kubeadm-reconfigure/: the manifest
    is saved, and `kubeadm init phase control-plane` writes a new one. That drops edits by hand: see
    `require_no_edits`. The undo restores the saved manifest, with later edits. It is complete when
    the component runs with the flags of that manifest and is healthy.

    Args:
        component: kube-apiserver, kube-controller-manager or kube-scheduler.
        config: YAML with kubeadm's InitConfiguration of that node and the ClusterConfiguration.
        load_balancer: its name, or '' if there is none. It sends no new connections to this control
            plane during the change. The drill admits the control plane again once the component is
            healthy (loadbalancer.set_state); the undo does so in any case.
    """

    needs_consent = True
    name = Text("reconfigure {self.component}")
    sentence = Text("rewrite the manifest of {self.component} on {self.node}")
    component: str
    config: str
    load_balancer: str = ""

    def __post_init__(self) -> None:
        if self.component not in _PHASE:
            raise ValueError(f"{self.component!r} is none of {', '.join(_PHASE)}")

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        node = node_name(cluster, self.node)
        here, saved = f"{MANIFESTS}/{self.component}.yaml", saved_manifest(self.component, mark)
        config, written = f"{REMOVED}/kubeadm.{mark}.yaml", f"{saved}.written"
        # A copy beside the manifest would hide the change.
        static_manifest.find(cluster.node(node), self.component)
        # The copy gets its final name in one step, so the undo never restores half a copy.
        save = f"mkdir -p {REMOVED} && cp -p {here} {saved}.new && mv {saved}.new {saved}"
        back = (
            f"if test -e {saved}; then mv {saved} {here}; fi; "
            f"rm -f {config} {saved}.new {written}*; "
            f"rmdir {REMOVED} 2>/dev/null || true"
        )
        phase = (
            "kubeadm",
            "init",
            "phase",
            "control-plane",
            _PHASE[self.component],
            "--config",
            config,
        )
        return (
            Plan(
                before=(StateIs(node, "running"), Command(node, ("test", "-e", here))),
                inject=(
                    *at_balancer(
                        cluster, self.load_balancer, loadbalancer.set_state(node, "drain")
                    ),
                    Command.shell(node, save),
                    Command.shell(node, f"umask 077 && cat > {config}", stdin=self.config),
                    Command(node, phase),
                    Command.shell(
                        node, f"cp -p {here} {written}.new && mv {written}.new {written}"
                    ),
                ),
                undo=(
                    *at_balancer(
                        cluster, self.load_balancer, loadbalancer.set_state(node, "drain")
                    ),
                    KeepEdits(node, here, saved, written, mark),
                    Command.shell(node, back),
                    # This check is an action, because the undo repeats actions until they work. So
                    # the load balancer sends no connections to a component that is not healthy.
                    *([as_written(node, self.component)] if self.load_balancer else []),
                    *at_balancer(
                        cluster, self.load_balancer, loadbalancer.set_state(node, "ready")
                    ),
                ),
                healed=(
                    Command(node, ("test", "!", "-e", saved)),
                    as_written(node, self.component),
                ),
            ),
        )

    # Name of earlier releases.
    entrance = OldName("load_balancer")


@old_parameters(entrance="load_balancer")
def at_balancer(
    cluster: ClusterView, load_balancer: str, order: tuple[str, ...]
) -> tuple[Command, ...]:
    """Return the command that gives an order to the load balancer,
    or nothing if `load_balancer` is ''.
    """
    return (
        (Command(cluster.node(load_balancer).name, order, until_boot=True),)
        if load_balancer
        else ()
    )


def saved_manifest(component: str, mark: str) -> str:
    """Return the path of the saved manifest, which the undo restores."""
    return f"{REMOVED}/{component}.{mark}.yaml"


def as_written(node: str, component: str) -> RunsAsWritten:
    """Return a check that a component is healthy and runs with exactly the flags
    in its manifest.
    """
    return RunsAsWritten(node, component)


def require_no_edits(node: NodeHandle, component: str, config: str) -> None:
    """Raise if kubeadm would drop a setting when it writes a component's manifest again.

    Nothing is changed.

    Raises:
        SettingsClash: the manifest has a flag, a volume or a variable that this configuration does
            not give it.
    """
    current = static_manifest.read(node, component)
    # kubeadm writes into a directory that only this command sees.
    script = (
        f"mount -t tmpfs tmpfs {MANIFESTS} && "
        f"kubeadm init phase control-plane {_PHASE[component]} --config /dev/stdin >&2 && cat "
        f"{current.path}"
    )
    output = node.run(
        ["unshare", "--mount", "sh", "-c", script], stdin=config, show=False, timeout=120
    ).stdout
    theirs, kubeadms = _list_settings(current), _list_settings(Manifest(component, output))
    edits = [setting for setting in theirs if setting not in kubeadms]
    edits += [
        f"no {setting}"
        for setting in kubeadms
        if setting.startswith("--") and setting not in theirs
    ]
    if edits:
        raise SettingsClash(
            f"{current} has {edits[0]}, which kubeadm would drop: "
            "the ConfigMap kubeadm-config does not say so",
            evidence=[f"and {edit}" for edit in edits[1:]],
        )


def _list_settings(manifest: Manifest) -> list[str]:
    container = manifest.container
    return [
        *(f"--{name}={value}" for name, value in manifest.flags),
        *(f"a volume at {mount['mountPath']}" for mount in container.get("volumeMounts") or []),
        *(f"the variable {variable['name']}" for variable in container.get("env") or []),
    ]
