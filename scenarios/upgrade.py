"""The cluster is upgraded to the next Kubernetes version under load.

The upgrade is interrupted and resumed.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Sequence
from functools import partial

from kubedrill.api import (
    CheckResult,
    Cluster,
    Console,
    InvalidSpec,
    KubedrillError,
    Lab,
    Node,
    NodeSnapshot,
    PutBack,
    SettingsCheck,
    build,
    checkpoints,
    checks,
    cluster,
    kubeadm_config,
    logs,
    names,
    recovery,
    scenario,
    status,
    upgrades,
    user_data,
    versions,
    whole_cluster,
    workload,
)

CHECKPOINT = "before-upgrade"
# Seconds. An API server that is told to terminate keeps running for 30 s while clients watch
# through it. The kubelet checks every 10 to 15 s whether the next one may start, which needs some 5
# s (see configuration_change.py). With one control plane, the API is away for this time. With
# several, the load balancer uses the others.
API_SERVER = 30 + 12.5 / 2 + 5
# Seconds. etcd, the controller manager and the scheduler exit at once, but the kubelet checks no
# more often.
OTHERS = 3 * (12.5 / 2 + 3)
# Seconds. A pod of CoreDNS still responds for 5 s (lameduck), and the second pod waits until the
# first one is replaced.
DRAIN, KUBELET = 12, 3
# Seconds. kubeadm changes one static pod after another. Then the new kubelet restarts all of them
# at the same time: it stops the old ones after 2 s, and probes the new ones after 10 s
# (initialDelaySeconds of their probes).
AGAIN = 2 + 5 + 10
PLANE = OTHERS + API_SERVER + 10 + DRAIN + KUBELET + AGAIN
WORKER = DRAIN + KUBELET
# Maximum seconds of the longest outage of reads and of writes: with one control plane, and with
# several.
GAPS = {False: (75, 75), True: (3, 6)}
_TRY = "/root/kubeadm-upgrade-try.yaml"
# Checksums of everything that a refused upgrade must not change.
FOUND = (
    "sha256sum /etc/kubernetes/manifests/*.yaml /etc/kubernetes/*.conf "
    "/var/lib/kubelet/config.yaml /usr/bin/kube*"
)
IMAGES = "jsonpath={range .items[*]}{range .spec.containers[*]}{.image}{'\\n'}{end}{end}"


class CutOff(KubedrillError):
    """The process that ran the upgrade is gone."""


class Cutting(Console):
    """A console that interrupts the upgrade as soon as a certain step begins."""

    def __init__(self, step: str) -> None:
        super().__init__()
        self._step = step

    @contextlib.contextmanager
    def step(self, what: str) -> Iterator[None]:
        """Print when a step ends.

        Raise CutOff instead of beginning the step at which the upgrade is interrupted.
        """
        if what == self._step:
            raise CutOff(f"cut off before '{what}'")
        with super().step(what):
            yield


@scenario(control_planes=1, workers=1, kubernetes=versions.PREVIOUS, reuse=False)
def upgrade(lab: Lab, *, replicas: int = 2, linger: str = "5s") -> None:
    """Upgrade all nodes to the next Kubernetes version, interrupted half-way and resumed:
    no failed request.

    No acknowledged write is lost, and no setting of a static pod or a kubelet. Skipping a minor is
    refused before anything changes. The cluster is put back to a checkpoint at the end.

    In its negative control, the Service has a single pod that terminates at once, and no disruption
    budget.
    """
    platform, console, name = cluster.local_platform(Console()), Console(), lab.cluster.spec.name
    provider = lab.cluster.spec.provider
    lab.assume_true(
        "nodes are not pods, which have no checkpoints", lab.cluster.spec.kind.checkpoints, provider
    )
    # Check this before the undo exists, because the undo would restore that old checkpoint.
    left = CHECKPOINT in [
        checkpoint.name for checkpoint in checkpoints.listed(platform.provider, name)
    ]
    lab.assume_true(
        "no checkpoint of an earlier drill is left",
        not left,
        f"{CHECKPOINT} exists; restore it: "
        f"invoke restore {CHECKPOINT} --name {name}; then remove it: "
        f"invoke checkpoint --remove {CHECKPOINT} --name {name}"
        if left
        else "none",
    )
    stored = user_data.stored(lab.cluster)
    lab.assume_true(
        "no other pods store data: the drill restores a checkpoint",
        not stored,
        user_data.summary(stored),
    )
    with lab.way_back(PutBack(CHECKPOINT), lambda: _put_back(lab, platform, console)):
        lab.command(f"invoke checkpoint {CHECKPOINT} --name {name}")
        checkpoints.create(platform.provider, lab.cluster, CHECKPOINT, console)
        try:
            _run(lab, platform, console, replicas, linger)
        finally:
            if not all(requirement.ok for requirement in lab.requirements) or not lab.requirements:
                directory = cluster.log_folder(name)
                # While the nodes are as the drill left them.
                logs.collect(lab.cluster.nodes, directory)
                lab.fact("the logs of the nodes, before they were put back", directory)


def _run(
    lab: Lab, platform: cluster.Platform, console: Console, replicas: int, linger: str
) -> None:
    several = len(lab.control_planes()) > 1
    old = versions.minor_of(lab.cluster.spec.version())
    version = build.ensure(
        platform.docker, versions.next_minor(old), platform.missing, console.say
    ).store.kubernetes
    hello = workload.deployment("hello", replicas, spread=False, everywhere=True, linger=linger)
    lab.apply(hello, workload.service("hello", workload.NODE_PORT))
    if replicas > 1:
        lab.apply(workload.budget("hello", replicas - 1))
    workload.await_hello(lab, replicas)
    lab.baseline(5)
    _refused(lab, platform, old)
    settings = SettingsCheck(lab)
    order = [*lab.control_planes(), *lab.workers()]
    second = order[1]
    lab.say(
        f"the first attempt is interrupted after the drain of {second.name}, "
        "before this node gets its new kubelet"
    )
    began = lab.from_now()
    with contextlib.suppress(CutOff):
        _upgrade(lab, platform, Cutting(f"{second.name}: kubelet {version}"), version)
    half = status.cluster_status(cluster.attach(platform.provider, lab.cluster.spec.name))
    seen = {node.name: node.kubernetes for node in half.nodes}
    told = f"{half.kubernetes}; {', '.join(f'{name}: {seen[name]}' for name in names(order))}"
    lab.require(
        "half-way, `invoke status` reports the unfinished upgrade",
        not half.healthy and f"on its way to {versions.parse(version)}" in half.kubernetes,
        told,
    )
    lab.hold(3)
    lab.say("resume the upgrade: finished steps are not repeated")
    lab.from_now()
    there = _upgrade(lab, platform, console, version)
    lab.fact(f"from {lab.cluster.spec.version()} to {version} in", f"{lab.now() - began:.0f} s")
    lab.hold(3)
    lab.verify()
    recovery.note_help_of_balancer(lab)
    settings.require_kept()
    _complete(lab, there, version)
    lab.require_no_failure("service")
    lab.require_no_failure("pod-service")
    reads, writes = GAPS[several]
    lab.require_downtime("api-read", reads)
    lab.require_downtime("api-write", writes)
    lab.require_writes()


def _upgrade(lab: Lab, platform: cluster.Platform, console: Console, version: str) -> Cluster:
    name, new = lab.cluster.spec.name, versions.parse(version)
    lab.command(f"invoke upgrade --to {new} --name {name}")

    def done(node: Node) -> None:
        lab.expect(
            f"{node.name} has Kubernetes {version}, and accepts new pods",
            lab.api.nodes,
            partial(_there, node.name, version),
            within=60,
            predicted=PLANE if node.role == "control-plane" else WORKER,
        )
        lab.from_now()

    # Leave the probe's pod alone: no controller owns it, so it would not be replaced after a drain.
    now = cluster.attach(platform.provider, name)
    return upgrades.upgrade(platform, now, new, console, stay="app!=kubedrill-probe", done=done)


def _refused(lab: Lab, platform: cluster.Platform, old: str) -> None:
    """Check that `invoke upgrade` and kubeadm refuse to skip a minor version,
    before anything changes.
    """
    first = lab.control_planes()[0]
    before = _found(lab)
    far = versions.next_minor(versions.next_minor(old))
    lab.command(f"invoke upgrade --to {far} --name {lab.cluster.spec.name}")
    said = "the upgrade was not refused"
    try:
        upgrades.upgrade(platform, lab.cluster, far, Console())
    except InvalidSpec as error:
        said = error.what
    lab.require(
        f"`invoke upgrade` refuses to go from {old} to {far}",
        "more than one minor version" in said,
        said,
    )
    # The checks of CoreDNS are left out, because they would refuse first.
    lab.command(f"kubeadm upgrade apply v{far}.0     (on {first.name})")
    config = kubeadm_config.upgrade_config(f"v{far}.0", has_own_dns=True, is_control_plane=True)
    refused = first.run(
        [
            "sh",
            "-c",
            f"cat >{_TRY}; kubeadm upgrade apply --yes --config {_TRY}; s=$?; rm {_TRY}; exit $s",
        ],
        stdin=config,
        check=False,
        timeout=180,
    )
    reason = next(
        (line.strip() for line in refused.output.splitlines() if "too high" in line),
        refused.output[-200:],
    )
    lab.require(
        f"kubeadm refuses it, too: exit status {refused.status}",
        refused.status != 0 and "too high" in reason,
        reason,
    )
    same = _found(lab) == before
    lab.require(
        "nothing was changed",
        same,
        "manifests, kubeconfigs, kubelets, binaries and kubeadm-config compared",
    )


def _complete(lab: Lab, there: Cluster, version: str) -> None:
    nodes = lab.read(lab.api.nodes)
    kubelets = sorted({node.version for node in nodes})
    lab.require(f"every kubelet is {version}", kubelets == [version], ", ".join(kubelets))
    closed = [node.name for node in nodes if node.unschedulable]
    lab.require("every node accepts new pods", not closed, ", ".join(closed) or "none is cordoned")
    pods = lab.kubectl("--namespace", "kube-system", "get", "pods", "-o", IMAGES).stdout
    programs = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy")
    images = sorted(
        {line for line in pods.splitlines() if any(f"/{program}:" in line for program in programs)}
    )
    installed = [
        program for program in programs if program != "kube-proxy" or there.spec.has_kube_proxy
    ]
    wanted = sorted(f"registry.k8s.io/{program}:{version}" for program in installed)
    proxy = (
        f" and kube-proxy has {version}"
        if there.spec.has_kube_proxy
        else f" has {version}, and no kube-proxy"
    )
    lab.require(f"every control plane{proxy}", images == wanted, ", ".join(images))
    seen = status.cluster_status(there)
    lab.require(
        f"`invoke status` reports a healthy cluster with {version}",
        seen.healthy and seen.kubernetes == version,
        f"{seen.kubernetes}, API: {seen.api}",
    )


def _put_back(lab: Lab, platform: cluster.Platform, console: Console) -> None:
    """Restore the version that the cluster had before, whatever happened."""
    name = lab.cluster.spec.name
    lab.monitor.stop()
    lab.command(
        f"invoke restore {CHECKPOINT} --name {name}; "
        f"invoke checkpoint --remove {CHECKPOINT} --name {name}"
    )
    whole_cluster.put_back(platform.provider, name, CHECKPOINT, console)


def _found(lab: Lab) -> list[str]:
    nodes = [*lab.control_planes(), *lab.workers()]
    config = lab.kubectl(
        "--namespace", "kube-system", "get", "configmap", "kubeadm-config", "-o", "jsonpath={.data}"
    )
    on_disk = [node.run(["sh", "-c", FOUND], check=False, show=False).stdout for node in nodes]
    return [*on_disk, config.stdout]


def _there(name: str, version: str, nodes: Sequence[NodeSnapshot]) -> CheckResult:
    node = next((node for node in nodes if node.name == name), None)
    if node is None:
        return False, "not registered"
    ready, why = checks.nodes_ready(nodes, [name])
    return ready and not node.unschedulable and node.version == version, f"{node.version}; {why}"
