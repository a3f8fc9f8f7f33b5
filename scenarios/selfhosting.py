"""Kubernetes runs Kubernetes: the control plane's static pods become DaemonSets, and must survive failures."""

from __future__ import annotations

import contextlib
import json
import shlex
import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from functools import partial

from kubedrill.api import (
    CheckResult,
    KillNode,
    Lab,
    PodSnapshot,
    Result,
    SelfHosted,
    StopNode,
    inspect,
    loadbalancer,
    names,
    recovery,
    require_no_clash,
    retry,
    scenario,
    to_yaml,
    workload,
)
from kubedrill.api import selfhosting_manifests as hosted

HOME, MANIFESTS, TIMER = hosted.HOME, hosted.MANIFESTS, hosted.TIMER
AGENT = "kubedrill-selfhosted"
# The flag that the drill changes. By default, Events live for an hour.
FLAG = "--event-ttl=55m0s"
CONTROLLERS = ("kube-scheduler", "kube-controller-manager")
# Seconds. The checkpoint checks every 3 s, and a component then starts in about 5 s.
LOOK, START = 3, 5
# Seconds of downtime that the only API server may cost: the old one ends, and a kubelet and the new one start slowly.
SINGLE_RESTART = 60
# Seconds between two checks whether a process itself serves. Each check starts a dozen processes on the node, and five
# checks per second would take a core from the component that is starting.
LOOK_EACH = 1.0
# Seconds between two lists of the components' pods, which are large.
LOOK_API = 0.5


@scenario(control_planes=3, workers=1, reuse=False)
def selfhosting(lab: Lab) -> None:
    """Move the control plane to DaemonSets, restart it, boot it cold, move it back; only that boot stops the API."""
    run(lab)


@scenario(control_planes=1, workers=1, reuse=False)
def selfhosting_single(lab: Lab) -> None:
    """Like selfhosting, with a single control plane: its API is down only while its one API server restarts."""
    run(lab)


def run(lab: Lab, *, checkpoint: bool = True) -> None:
    """Run the drill. Its negative control removes the checkpoint before the cold boot."""
    planes = names(lab.control_planes())
    several = len(planes) > 1
    move = SelfHosted(tuple(planes), "load-balancer" if several else "")
    require_no_clash(lab.cluster, move)
    workload.run_hello(lab, 2, spread=False)
    # Whenever a controller manager or a scheduler is replaced, the next one waits for the Lease.
    takeover = recovery.read_timers(lab).takeover
    # Ten requests a second on each probe would take half of the CPU time that starting components have on two cores.
    lab.baseline(5, every=0.5)
    with lab.fault(move):
        began = lab.from_now()
        lab.say(
            f"switch on the checkpoint, which starts components when the API is down: systemctl enable --now {TIMER}"
        )
        for name in planes:
            lab.node(name).run(["systemctl", "enable", "--quiet", "--now", TIMER])
        _share_ports(lab, planes)
        _pivot(lab, CONTROLLERS, [planes])
        gone = time.time()
        _pivot(lab, ["kube-apiserver"], [[name] for name in planes])
        _await_leaders(lab, gone, takeover)
        lab.fact("the pivot of all three components took", f"{lab.now() - began:.0f} s")
        _delete(lab, planes, takeover)
        _change(lab, planes, takeover)
        _found_as(lab, "DaemonSet", planes[0])
        rolled = lab.now()
        if several:
            _reboot(lab, planes)
        if not checkpoint:
            lab.say("remove the checkpoint")
            for name in planes:
                lab.node(name).run(
                    [
                        "sh",
                        "-c",
                        f"systemctl disable --quiet --now {TIMER}; rm -r {HOME}/checkpoint",
                    ]
                )
        recovered = _cold_boot(lab, planes, takeover)
    back = lab.now()
    _static_again(lab, planes)
    lab.hold(3)
    lab.verify()
    recovery.note_help_of_balancer(lab)
    # With several control planes, another one always responds. But three API servers that start at once on one machine
    # leave little CPU to others. A single API server restarts three times: for the flag that lets two share its port,
    # after its pod is deleted, and for the return to a static pod.
    limit, longest = 10 if several else SINGLE_RESTART, 0.0
    for probe in ("api-read", "api-write"):
        lab.require_downtime(probe, limit, between=(began, rolled), when="pivot, rollouts, deletion, changed flag")
        lab.require_downtime(probe, limit, between=(recovered, lab.now()), when="return to static pods")
        bad = [
            end - start for start, end in lab.figures(probe).windows if began <= start < rolled or start >= recovered
        ]
        lab.fact(f"{probe}: moments without a response, but for the boots", f"{len(bad)}, {sum(bad):.1f} s in all")
        longest = max([longest, *bad])
    lab.fact("the way back took", f"{back - recovered:.0f} s")
    lab.require_writes()
    down = f"down for {longest:.1f} s at worst" if longest else "never down"
    lab.summary = (
        f"the control plane hosted itself and survived a cold boot; but for boots, the API was {down}, "
        "and no write was lost"
    )


def _share_ports(lab: Lab, planes: Sequence[str]) -> None:
    """Restart the static pods with the flags that let a second process share their ports: steps 1 to 3."""
    for component in hosted.COMPONENTS:
        mirror = lab.read(partial(_mirrors, lab, component, planes))
        lab.say(f"1/9: who starts {component}? kubectl -n kube-system get pod {component}-{planes[0]} -o yaml")
        static = len(mirror) == len(planes) and all(pod.owner == f"Node/{pod.node}" for pod in mirror)
        owners = ", ".join(pod.owner for pod in mirror)
        lab.assume_true(f"{component} is a static pod on each control plane", static, owners)
        lab.say(f"2/9: add {' '.join(hosted.flags(component))} to {MANIFESTS}/{component}.yaml")
    # One node after another: each change takes its node's API down for a moment.
    for name in planes:
        lab.from_now()
        with _out_of_the_balancer(lab, [name] if len(planes) > 1 else []):
            lab.node(name).run(["sh", "-c", hosted.replace_static(hosted.COMPONENTS, "shared")])
            for component in reversed(hosted.COMPONENTS):
                lab.expect(
                    f"3/9: the static pod of {component} on {name} serves again, and can share its port",
                    partial(_serves_with, lab, name, component, hosted.SHARE),
                    _yes,
                    within=180,
                    every=LOOK_EACH,
                    predicted=2 * START,
                )


def _pivot(lab: Lab, components: Sequence[str], groups: Sequence[Sequence[str]]) -> None:
    """Turn the static pods of components into DaemonSets, on one group of nodes after another: steps 4 to 9."""
    began, who, first = lab.from_now(), " and ".join(components), lab.node(groups[0][0])
    saved = [first.run(["cat", f"{HOME}/as-found/{component}.shared"], show=False).stdout for component in components]
    lab.say(
        f"4/9: build a DaemonSet from the pod of {who}: no ports (they would keep a second pod off the node), the "
        "node's address from status.hostIP, only control planes with a label, all taints tolerated, no token"
    )
    lab.say("5/9: kubectl apply -f daemonset.yaml: it starts no pod, because no node has its label yet")
    lab.kubectl_retrying("apply", "--validate=false", "-f", "-", stdin=to_yaml(map(hosted.daemon_set, saved)))
    labels, done = [f"{hosted.node_label(component)}=" for component in components], list[str]()
    for group in groups:
        done += group
        with _out_of_the_balancer(lab, group if len(groups) > 1 else []):
            lab.change(f"6/9: kubectl label node {' '.join([*group, *labels])}")
            lab.kubectl_retrying("label", "node", *group, *labels, "--overwrite")
            for component in components:
                what = f"6/9: the DaemonSet's own {component} serves on {', '.join(group)}"
                own = partial(_own_pods, lab, component)
                lab.expect(what, own, _served(done), within=180, every=LOOK_API, predicted=START + LOOK)
            lab.change(f"7/9: mv the manifest of {who} out of {MANIFESTS}: the kubelet stops the static pod")
            for name in group:
                lab.node(name).run(["rm", *(f"{MANIFESTS}/{component}.yaml" for component in components)])
            for component in components:
                what = f"8/9: no static pod of {component} is left on {', '.join(group)}"
                left = partial(_mirrors, lab, component, group)
                lab.expect(what, left, lambda pods: (not pods, _told(pods)), within=60, every=LOOK_API, predicted=3)
    recovery.await_api(lab, "9/9: /readyz of the API says ok", within=30, predicted=1)
    lab.fact(f"{who}: from static pods to DaemonSets", f"{lab.now() - began:.1f} s")


def _await_leaders(lab: Lab, since: float, takeover: float) -> None:
    """Wait until the leases have been renewed since a time (seconds since 1970) when no static pod was left."""
    lab.expect(
        f"instances of the DaemonSets renew the leases of {' and '.join(CONTROLLERS)}",
        lab.api.leaders,
        lambda renewed: (all(renewed.get(controller, 0) > since for controller in CONTROLLERS), str(renewed)),
        within=45 + takeover,
    )


@contextlib.contextmanager
def _out_of_the_balancer(lab: Lab, nodes: Sequence[str]) -> Iterator[None]:
    """Take control planes out of the load balancer for the duration of the block, then wait until they are back in."""
    for name in nodes:
        lab.node("load-balancer").run(loadbalancer.set_state(name, "drain"))
    yield
    for name in nodes:
        lab.node("load-balancer").run(loadbalancer.set_state(name, "ready"))
    if nodes:
        recovery.await_balancer(lab, within=60)


def _restart(component: str) -> tuple[str, ...]:
    return ("rollout", "restart", "daemonset", hosted.daemon_set_name(component))


def _roll_out(lab: Lab, planes: Sequence[str], what: str, changes: Mapping[str, Sequence[str]], within: float) -> None:
    """Change the DaemonSets of components, each with a kubectl command, and wait until all their pods are new."""
    before = {pod.uid for pod in lab.read(lambda: _own_pods(lab, ""))}
    lab.from_now()
    for component, change in changes.items():
        lab.say(f"{what}: kubectl -n kube-system {shlex.join(change)}")
        _change_once(lab, hosted.daemon_set_name(component), *change)
    for component in changes:
        lab.expect(
            f"every pod of {component} is new, and serves",
            partial(_own_pods, lab, component),
            _served(planes, without=before),
            within=within,
            every=LOOK_API,
            predicted=(START + LOOK) * len(planes),
        )


def _delete(lab: Lab, planes: Sequence[str], takeover: float) -> None:
    victims = [pod for pod in lab.read(lambda: _own_pods(lab, "")) if pod.node == planes[-1]]
    # The only API server must outlive the deletion of the others' pods.
    rounds = [victims] if len(planes) > 1 else [[pod] for pod in reversed(victims)]
    for pods in rounds:
        gone = [pod.name for pod in pods]
        lab.change(f"kubectl -n kube-system delete pod {' '.join(gone)}: unlike a static pod, it ends, and is replaced")
        lab.kubectl_retrying("--namespace", "kube-system", "delete", "pod", *gone, "--wait=false", "--ignore-not-found")
        for pod in pods:
            lab.expect(
                f"{pod.labels[hosted.LABEL]} has a new pod on {pod.node}, and serves everywhere",
                partial(_own_pods, lab, pod.labels[hosted.LABEL]),
                _served(planes, without={pod.uid}),
                within=160 + takeover,
                every=LOOK_API,
                predicted=START + LOOK if len(planes) > 1 else 9 + START,
            )
        _without_checkpoints(lab, planes, within=60)


def _change(lab: Lab, planes: Sequence[str], takeover: float) -> None:
    """Roll out new pods of all components: the API servers get another flag, and the others restart."""
    flag = json.dumps([{"op": "add", "path": "/spec/template/spec/containers/0/command/-", "value": FLAG}])
    patch = ("patch", "daemonset", hosted.daemon_set_name("kube-apiserver"), "--type=json", "-p", flag)
    _roll_out(
        lab,
        planes,
        "the cluster changes itself",
        {"kube-apiserver": patch} | {controller: _restart(controller) for controller in CONTROLLERS},
        within=250 + len(planes) * takeover,
    )
    running = [lab.node(node).run(["pgrep", "-a", "-f", "^kube-apiserver "]).stdout for node in planes]
    having = sum(FLAG in text for text in running)
    lab.require(f"every API server runs with {FLAG}", having == len(planes), f"{having} of {len(planes)}")


def _found_as(lab: Lab, kind: str, node: str) -> None:
    """Check what `invoke components NODE` finds, since that command knows nothing about this drill."""
    seen = inspect.components_of(lab.cluster, node)
    found = [
        component.started.kind
        for component in seen
        if component.name in hosted.COMPONENTS and component.state != "absent"
    ]
    right = found.count(kind)
    lab.require(
        f"`invoke components` finds each started by a {kind}",
        right == len(found) == len(hosted.COMPONENTS),
        f"{right} of {len(found)}",
    )


def _reboot(lab: Lab, planes: Sequence[str]) -> None:
    node = planes[-1]
    lab.say(f"a control plane reboots: {node}")
    with lab.fault(StopNode(node), role="a self-hosted control plane"):
        pass
    _await_own(lab, [node], within=120, predicted=15)
    _without_checkpoints(lab, planes, within=60)


def _cold_boot(lab: Lab, planes: Sequence[str], takeover: float) -> float:
    everyone = names(lab.cluster.nodes)
    lab.say(f"cut the power of {', '.join(everyone)}: at boot, no API can tell the kubelets what to run")
    with lab.fault(*(KillNode(name) for name in everyone), role="all nodes at once"):
        lab.hold(2)
    booted = lab.from_now()
    recovery.await_api(lab, "the API responds: the checkpoint started it", within=90, predicted=LOOK + 3 * START)
    recovered = lab.now()
    _await_own(lab, planes, within=180, predicted=40)
    _without_checkpoints(lab, planes, within=60)
    recovery.await_nodes(lab, within=100 + takeover, predicted=40)
    recovery.await_answer(lab, "hello responds", ["service"], within=100 + takeover, predicted=40)
    recovery.await_apis(lab, within=60, predicted=40)
    lab.require_within("after the cold boot the API was back", booted, recovered, 60)
    lab.hold(2)
    return lab.now()


def _static_again(lab: Lab, planes: Sequence[str]) -> None:
    for component in hosted.COMPONENTS:
        lab.expect(
            f"{component} is kubeadm's static pod again",
            partial(_mirrors, lab, component, planes),
            lambda pods: (len(pods) == len(planes) and all(pod.ready for pod in pods), _told(pods)),
            within=90,
            predicted=15,
        )
    left = lab.read(lambda: _own_pods(lab, ""))
    lab.require("no pod of the DaemonSets is left", not left, _told(left))


def _without_checkpoints(lab: Lab, planes: Sequence[str], *, within: float) -> None:
    """Check that no component runs from a checkpoint: the DaemonSets' pods have taken over."""
    find = f"ls {MANIFESTS} | grep -x -E '({'|'.join(hosted.COMPONENTS)})[.]yaml'"
    lab.expect(
        "no component runs from a checkpoint any more",
        lambda: [lab.node(name).run(["sh", "-c", find], check=False, show=False).stdout.split() for name in planes],
        lambda found: (
            not any(found),
            "; ".join(f"{name}: {' '.join(files)}" for name, files in zip(planes, found, strict=True) if files)
            or "none",
        ),
        within=within,
    )


def _change_once(lab: Lab, daemon_set: str, *arguments: str) -> None:
    """Run a kubectl command that changes the template of a DaemonSet, until the API has accepted it.

    The command would make another change each time. So it is repeated only if the DaemonSet's generation is unchanged.
    """

    look = (
        "--namespace",
        "kube-system",
        "get",
        "daemonset",
        daemon_set,
        "-o",
        "jsonpath={.metadata.generation}",
    )
    before = lab.kubectl_retrying(*look).stdout

    def change() -> Result:
        now = lab.kubectl(*look)
        return lab.kubectl("--namespace", "kube-system", *arguments) if now.stdout == before else now

    retry.retry_until_answered(change, patience=lab.patience)


def _mirrors(lab: Lab, component: str, nodes: Sequence[str]) -> list[PodSnapshot]:
    wanted = {f"{component}-{name}" for name in nodes}
    return [pod for pod in lab.api.pods("kube-system", f"component={component}") if pod.name in wanted]


def _own_pods(lab: Lab, component: str) -> Sequence[PodSnapshot]:
    return lab.api.pods("kube-system", f"{hosted.LABEL}={component}" if component else hosted.LABEL)


def _served(nodes: Sequence[str], without: Collection[str] = ()) -> Callable[[Sequence[PodSnapshot]], CheckResult]:
    """Return a check that one pod serves on each node, that none of them is an old one, and that no other is left."""

    def check(pods: Sequence[PodSnapshot]) -> CheckResult:
        serving = [pod for pod in pods if pod.ready and not pod.deleting and pod.uid not in without]
        whole = sorted(pod.node for pod in serving) == sorted(nodes) and len(pods) == len(nodes)
        return whole, f"{len(serving)} of {len(nodes)} serve ({_told(pods)})"

    return check


def _serves_with(lab: Lab, node: str, component: str, flag: str) -> CheckResult:
    """Check that the static pod of a component runs with a flag, and responds."""
    script = f"pgrep -a -f '^{component} ' | grep -q -e '{flag}' && {AGENT} static-serves {component}"
    result = lab.node(node).run(["sh", "-c", script], check=False, show=False)
    return result.status == 0, f"still waiting: {result.output.strip()}"


def _await_own(lab: Lab, nodes: Sequence[str], *, within: float, predicted: float) -> None:
    """Wait until the DaemonSets' pods serve on these nodes."""
    # The API server comes first, because it is the last to serve: each check takes CPU time from those that start.
    for component in reversed(hosted.COMPONENTS):
        for node in nodes:
            lab.expect(
                f"the DaemonSet's {component} serves on {node}",
                partial(_alive_on, lab, node, component),
                _yes,
                within=within,
                predicted=predicted,
                every=LOOK_EACH,
            )


def _alive_on(lab: Lab, node: str, component: str) -> CheckResult:
    """Check that the container of the DaemonSet's pod runs on a node, and responds itself."""
    result = lab.node(node).run([AGENT, "own-serves", component], check=False, show=False)
    return result.status == 0, f"still waiting: {result.output.strip()}"


def _yes(verdict: CheckResult) -> CheckResult:
    return verdict


def _told(pods: Sequence[PodSnapshot]) -> str:
    states = (f"{pod.name}{' terminating' if pod.deleting else '' if pod.ready else ' not ready'}" for pod in pods)
    return ", ".join(states) or "none"
