"""The API servers get new flags, one control plane after another;
then a flag that they do not know.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Callable
from functools import partial

from kubedrill.api import (
    ChangeConfigMap,
    CheckResult,
    Lab,
    Node,
    Reconfigure,
    config_faults,
    etcd,
    kubeadm_config,
    loadbalancer,
    names,
    perform,
    pod_faults,
    recovery,
    scenario,
    static_manifest,
    targets,
    workload,
)

MANIFESTS = pod_faults.MANIFESTS
COMPONENT = "kube-apiserver"
BALANCER = "load-balancer"
NAMESPACE, CONFIG_MAP, KEY = "kube-system", "kubeadm-config", "ClusterConfiguration"
# Feature gates that only the API server reads, that users do not notice, and that are off in
# Kubernetes 1.36 and 1.37.
# The drill takes the first one that is off on every control plane. So the others matter only once
# Kubernetes has switched that one on, or removed it. (KMSv1 allows an old kind of encryption, which
# nobody configures here.)
GATES = ("APIServingWithRoutine", "ShardedListAndWatch", "KMSv1")
FLAG = {"event-ttl": "2h0m0s"}
BAD = {"no-such-flag": "true"}
# Seconds. An API server that is told to terminate stops listening at once, but runs for its whole
# grace period (30 s, terminationGracePeriodSeconds) while clients watch through it. The kubelet
# checks every 10 to 15 s whether the next one may start (allowPodStart in
# pkg/kubelet/pod_workers.go). The new one then needs some 5 s until it is ready.
ENDS, LOOKS, STARTS = 30, 12.5, 5
GONE = ENDS + LOOKS / 2
RESTART = GONE + STARTS
# Seconds. The kubelet of a control plane reports to its own API server, and its node becomes
# NotReady after 50 s of silence (--node-monitor-grace-period). If a rollout waits longer than that
# for one control plane, the machine is slow.
PATIENCE = 90
# Seconds between two checks inside a node. Each check runs a command there, and five checks per
# second would take half a core from the component that is starting.
LOOK = 1.0


@scenario(control_planes=3, workers=1, reuse=False)
def configuration_change(lab: Lab, *, at_once: bool = False) -> None:
    """Roll out a feature gate and a flag to the API servers, then an unknown flag;
    users notice neither.

    Its negative control changes all control planes at once instead of one after another.
    """
    planes = lab.control_planes()
    _require_no_clash(lab)
    workload.run_hello(lab, 1)
    gate = _a_gate_that_is_off(lab)
    found, manifests = configuration(lab), {node.name: _sum(node) for node in planes}
    wanted = kubeadm_config.with_arguments(
        found, "apiServer", {"feature-gates": f"{gate}=true", **FLAG}
    )
    lab.baseline(8)

    lab.say(
        "change the ConfigMap first, "
        "so that later joins and upgrades keep the flags (apiServer.extraArgs)"
    )
    lab.command(f"kubectl edit configmap --namespace {NAMESPACE} {CONFIG_MAP}")
    with lab.fault(ChangeConfigMap(NAMESPACE, CONFIG_MAP, KEY, found, wanted)):
        with contextlib.ExitStack() as changed:
            if at_once:
                changed.enter_context(lab.fault(*(_change(node, wanted) for node in planes)))
                _healthy(lab, planes, planes)
            else:
                for node in planes:
                    _tell(lab, node)
                    changed.enter_context(lab.fault(_change(node, wanted)))
                    _healthy(lab, [node], planes)
                    _differs(lab, node, gate)
                _in_force(lab, gate)
                _wrong(lab, wanted)
            lab.say("restore the old flags, one control plane after another")
        _healthy(lab, planes, planes)
    same = configuration(lab) == found
    lab.hold(3)

    lab.verify()
    recovery.note_help_of_balancer(lab)
    now = {node.name: _sum(node) for node in planes}
    lab.require(
        "manifests and ConfigMap are as before, byte for byte",
        same and now == manifests,
        f"{sum(now[name] == manifests[name] for name in now)} of {len(now)} manifests the "
        "same, ConfigMap "
        f"{'the same' if same else 'changed'}",
    )
    for number, _ in enumerate(planes, 1):
        lab.fact(
            f"the API of control plane {number} itself was down at most",
            f"{lab.figures(f'cp-{number}').longest:.1f} s",
        )
    lab.require_never_together(
        [f"cp-{number}" for number, _ in enumerate(planes, 1)], "API servers"
    )
    # On a small machine, a starting API server uses both cores for some seconds, and requests of
    # others wait longer than the probe does. An API server without a replacement is away for 40 s
    # and more.
    lab.require_downtime("api-read", 2)
    lab.require_downtime("api-write", 2)
    lab.require_no_failure("service")
    lab.require_writes()


def _require_no_clash(lab: Lab) -> None:
    """Stop before the first change if the rollout would drop a setting of the user's,
    or overrule it.
    """
    found = configuration(lab)
    for node in lab.control_planes():
        config = kubeadm_config.phase_config(found, node.name, node.address)
        config_faults.require_no_edits(node, COMPONENT, config)
        manifest = static_manifest.read(node, COMPONENT)
        for flag in FLAG:
            manifest.require_flag(flag, "", "the drill sets that flag itself")


def _change(node: Node, wanted: str) -> Reconfigure:
    config = kubeadm_config.phase_config(wanted, node.name, node.address)
    return Reconfigure(node.name, COMPONENT, config, load_balancer=BALANCER)


def _tell(lab: Lab, node: Node) -> None:
    lab.say(
        f"take {node.name} out of the load balancer first, "
        "so that its API server gets no new connections"
    )
    lab.command(f"{loadbalancer.set_state(node.name, 'drain')[-1]}     (on {BALANCER})")
    lab.command(
        f"cp {MANIFESTS}/{COMPONENT}.yaml /root/     (on {node.name}; "
        "the kubelet starts all files in its directory)"
    )
    lab.command(f"kubeadm init phase control-plane apiserver --config FILE     (on {node.name})")
    lab.say(
        "FILE: the ClusterConfiguration of the ConfigMap, "
        "and an InitConfiguration with this node's own address"
    )


def _healthy(lab: Lab, changed: list[Node], planes: list[Node]) -> None:
    """Wait until the cluster is healthy enough to change the next control plane.

    Raises:
        Unmet: the cluster is not healthy in time, so the rollout stops here.
    """
    for node in changed:
        lab.expect(
            f"the API server of {node.name} runs with the flags of its manifest, "
            "and its /readyz says ok",
            partial(perform.holds, lab.cluster, config_faults.as_written(node.name, COMPONENT)),
            _itself,
            within=PATIENCE,
            predicted=RESTART,
            every=LOOK,
        )
        lab.node(BALANCER).run(loadbalancer.set_state(node.name, "ready"))
    recovery.await_members(lab, within=30)
    recovery.await_balancer(lab, within=30, predicted=RESTART + 1)
    recovery.await_nodes(lab, within=PATIENCE)


def _differs(lab: Lab, node: Node, gate: str) -> None:
    """Check that kubeadm changed only the requested flags."""
    lab.command(f"diff /root/{COMPONENT}.yaml {MANIFESTS}/{COMPONENT}.yaml     (on {node.name})")
    saved = node.run(
        ["sh", "-c", f"cat $(ls -tr {pod_faults.REMOVED}/{COMPONENT}.*.yaml | head -1)"], show=False
    )
    old, new = (
        static_manifest.Manifest(COMPONENT, saved.stdout),
        static_manifest.read(node, COMPONENT),
    )
    changed = {name for name, _ in set(old.flags) ^ set(new.flags)}
    lab.require(
        f"{node.name}: kubeadm changed these flags, and no others",
        changed == {"feature-gates", *FLAG} and f"{gate}=true" in new.flag("feature-gates"),
        "; ".join(f"--{name}={new.flag(name)}" for name in sorted(changed)),
    )


def _in_force(lab: Lab, gate: str) -> None:
    for node in lab.control_planes():
        on, flagz = _gates(lab, node).get(gate), _own(lab, node, "/flagz")
        told = next(
            (line for line in flagz.splitlines() if line.startswith("event-ttl")), "no /flagz"
        )
        lab.require(
            f"{node.name}: the gate {gate} is on, and the flag is in force",
            on == 1 and (told == "no /flagz" or FLAG["event-ttl"] in told),
            f"kubernetes_feature_enabled {on}, {told}",
        )


def _wrong(lab: Lab, good: str) -> None:
    """Set a flag that the API server does not know: kubeadm writes it,
    and only the API server itself refuses it.
    """
    planes = lab.control_planes()
    first, others = planes[0], planes[1:]
    bad = kubeadm_config.with_arguments(good, "apiServer", BAD)
    untouched = {node.name: _sum(node) for node in others}
    began = lab.now()
    with lab.fault(ChangeConfigMap(NAMESPACE, CONFIG_MAP, KEY, good, bad)):
        _tell(lab, first)
        with lab.fault(_change(first, bad)):
            lab.command(f"crictl ps --all --name {COMPONENT}; crictl logs ID     (on {first.name})")
            said = lab.expect(
                f"the API server of {first.name} does not start, and its log says why",
                lambda: _last_words(first),
                lambda words: ("unknown flag" in words, words[-160:] or "it has not exited"),
                within=PATIENCE,
                predicted=GONE + 1,
                every=LOOK,
            )
            lab.require(
                "the log names the flag",
                "--no-such-flag" in said,
                said.strip().splitlines()[-1][:160],
            )
            lab.require(
                "the health check of the rollout fails, so the rollout stops here",
                *_not(perform.holds(lab.cluster, config_faults.as_written(first.name, COMPONENT))),
            )
            behind = lab.expect(
                "the load balancer uses the other control planes",
                lambda: _behind(lab),
                _all_of(names(others)),
                within=20,
                predicted=5,
            )
            healthy = etcd.healthy(lab.cluster)
            lab.require(
                "all members of etcd stay healthy",
                len(healthy) == len(planes),
                f"{len(healthy)} members healthy; behind the load balancer: {', '.join(behind)}",
            )
            lab.require(
                "no other control plane was changed",
                untouched == {node.name: _sum(node) for node in others},
                ", ".join(untouched),
            )
            lab.command(f"mv /root/{COMPONENT}.yaml {MANIFESTS}/     (on {first.name})")
        _healthy(lab, [first], planes)
        lab.fact("from the wrong flag to a healthy control plane", f"{lab.now() - began:.1f} s")
        lab.command(
            f"kubectl edit configmap --namespace {NAMESPACE} {CONFIG_MAP}     (restore the "
            "flags that work)"
        )


def configuration(lab: Lab) -> str:
    """Return the ClusterConfiguration that kubeadm keeps in the cluster."""
    where = ("get", "configmap", "--namespace", NAMESPACE, CONFIG_MAP)
    return lab.kubectl(*where, "-o", f"jsonpath={{.data.{KEY}}}").stdout


def _a_gate_that_is_off(lab: Lab) -> str:
    lab.command("kubectl get --raw /metrics | grep kubernetes_feature_enabled")
    states = [_gates(lab, node) for node in lab.control_planes()]
    gate = next((name for name in GATES if all(state.get(name) == 0 for state in states)), "")
    lab.assume_true(
        "a feature gate that is off on every control plane", bool(gate), gate or f"none of {GATES}"
    )
    return gate


def _gates(lab: Lab, node: Node) -> dict[str, int]:
    return feature_gates(_own(lab, node, "/metrics"))


def feature_gates(metrics: str) -> dict[str, int]:
    """Return the feature gates in a component's metrics: {name: 1 if it is on, else 0}."""
    lines = [
        line for line in metrics.splitlines() if line.startswith("kubernetes_feature_enabled{")
    ]
    return {
        line.split('name="')[1].split('"')[0]: int(float(line.rsplit(" ", 1)[1])) for line in lines
    }


def _own(lab: Lab, node: Node, path: str) -> str:
    """Return a page of one control plane's API server, bypassing the load balancer."""
    return lab.kubectl(
        f"--server=https://{node.address}:6443", "get", "--raw", path, check=False
    ).stdout


def _behind(lab: Lab) -> list[str]:
    return sorted(target.node for target in targets.behind_balancer(lab.cluster))


def _last_words(node: Node) -> str:
    """Return the log of the API server's newest container if that has exited;
    empty if it is running.
    """
    listed = node.run(
        ["crictl", "ps", "--all", "--name", COMPONENT, "-o", "json"], show=False
    ).stdout
    containers = sorted(
        json.loads(listed or "{}").get("containers") or [],
        key=lambda container: int(container["createdAt"]),
    )
    if not containers or containers[-1]["state"] != "CONTAINER_EXITED":
        return ""
    return node.run(
        ["crictl", "logs", "--tail", "5", containers[-1]["id"]], check=False, show=False
    ).output


def _sum(node: Node) -> str:
    return node.run(["sha256sum", f"{MANIFESTS}/{COMPONENT}.yaml"], show=False).stdout.split()[0]


def _itself(verdict: CheckResult) -> CheckResult:
    return verdict[0], verdict[1].rpartition("exit status ")[2]


def _not(verdict: CheckResult) -> CheckResult:
    return not verdict[0], _itself(verdict)[1]


def _all_of(wanted: list[str]) -> Callable[[list[str]], CheckResult]:
    return lambda found: (found == sorted(wanted), ", ".join(found))
