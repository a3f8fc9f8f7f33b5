"""Static pods: a kubelet starts them from a file, without the API.

The drill also shows how a DaemonSet differs.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Sequence
from typing import Any

from kubedrill.api import (
    ApiUnavailable,
    CheckResult,
    Container,
    Cordon,
    Drain,
    Lab,
    Node,
    PodSnapshot,
    RemoveStaticPod,
    StaticPod,
    Taint,
    bystanders,
    checks,
    containers,
    pod_faults,
    recovery,
    scenario,
    to_yaml,
    workload,
)

MANIFESTS = pod_faults.MANIFESTS
# Seconds. The kubelet is notified of changes in its directory (inotify), and also lists the
# directory every 20 s (fileCheckFrequency:
# https://kubernetes.io/docs/reference/config-api/kubelet-config.v1beta1/). If it did not exist
# before, the kubelet only lists it. kubeadm creates none on workers.
LISTED, NOTICED, START = 20, 1, 2
# Shortest and longest. A static pod waits for the end of the last one of its name, for which the
# kubelet looks after 10 to 15 s (backOffPeriod and jitter, allowPodStart in
# pkg/kubelet/pod_workers.go).
FOLLOWS = (10, 15)
# The same. A kubelet syncs each pod again 60 to 90 s after the last time (syncFrequency, up to half
# as much jitter).
RESYNC = (60, 90)
NAME = "by-file"
MIRROR, HASH = "kubernetes.io/config.mirror", "kubernetes.io/config.hash"


@scenario(control_planes=1, workers=1, shared=True)
def static_pods(lab: Lab, *, static: bool = True) -> None:
    """Create, change and remove a static pod; kubectl cannot delete it,
    and it needs neither API nor scheduler.

    Its negative control uses a plain pod of the same name instead of a static one.
    """
    workload.run_hello(lab, 1)
    worker = lab.workers()[0]
    lab.say(
        f"the kubelet of {worker.name} runs every manifest in {MANIFESTS} (staticPodPath in its "
        "configuration)"
    )
    # Keep the pod that samples from inside off the worker: a drain would remove it, since no
    # controller owns it.
    lab.baseline(5, inside=(lab.control_planes() or lab.workers())[-1].name)
    known = worker.run(["test", "-d", MANIFESTS], check=False).status == 0
    if lab.shared:
        said = worker.run(
            ["grep", "-s", "^staticPodPath:", "/var/lib/kubelet/config.yaml"], check=False
        ).stdout.strip()
        lab.assume_true(
            f"the kubelet runs the manifests in {MANIFESTS}",
            said.endswith(f" {MANIFESTS}"),
            said or "no",
        )
    with (
        lab.fault(StaticPod(worker.name, NAME, manifest(NAME), lab.namespace))
        if static
        else lab.fault()
    ):
        if not static:
            lab.apply(_pod(f"{NAME}-{worker.name}", nodeName=worker.name))
        pod = _appears(lab, worker, known)
        if lab.shared or not static:
            _deleted_by_kubectl(lab, worker, pod)
        _without_the_scheduler(lab, worker)
        _malformed(lab, worker)
        if not lab.shared:  # the rest evicts the pods of others, or stops the control plane
            _changed(lab, worker)
            _drained(lab, worker)
            _without_the_api(lab, worker)
            _against_a_daemon_set(lab, worker)
        lab.command(f"rm {MANIFESTS}/{NAME}.yaml     (on {worker.name})")
    lab.say(
        "the undo of the fault removed the file, "
        "and waited until container and mirror pod were gone"
    )
    _removed(lab, worker)
    workload.await_hello(lab, 1)
    lab.verify()
    left = worker.run(["sh", "-c", f"ls -A {MANIFESTS}"], check=False).stdout.split()
    lab.require(
        "the directory of manifests is as before", not left, ", ".join(left) or "empty or missing"
    )


def manifest(name: str, linger: str = "0s") -> str:
    """Return the manifest of a static pod of `hello`, in the namespace of drills."""
    return to_yaml([_pod(name, linger=linger)])


def _pod(name: str, *, linger: str = "0s", **more: str) -> dict[str, Any]:
    spec = workload.deployment(name, 1, spread=False, linger=linger, grace=2)["spec"]["template"][
        "spec"
    ]
    metadata = {"name": name, "namespace": workload.NAMESPACE, "labels": {"app": NAME}}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {**spec, **more}}


def _appears(lab: Lab, worker: Node, known: bool) -> PodSnapshot:
    lab.command(f"cp {NAME}.yaml {MANIFESTS}/     (on {worker.name})")
    lab.say(
        "prediction: the kubelet notices the file at once, "
        f"and the pod is ready {NOTICED + START} s later"
        if known
        else (
            f"prediction: {MANIFESTS} is a new directory, so the kubelet gets no notice, "
            f"and lists it every {LISTED} s"
        )
    )
    lab.command(f"kubectl get pods --namespace {lab.namespace} -o wide")
    pod = lab.expect(
        f"the mirror pod {NAME}-{worker.name} is Ready",
        lambda: lab.pods(NAME),
        _ready,
        within=LISTED + 30,
        predicted=(NOTICED if known else LISTED / 2) + START,
    )[0]
    expected = f"{NAME}-{worker.name}"
    lab.require(
        "the mirror pod is named after the file's pod and its node", pod.name == expected, pod.name
    )
    lab.require(
        "the mirror pod has the annotation of a mirror, and the Node owns it",
        MIRROR in pod.annotations and pod.owner == f"Node/{worker.name}",
        f"{MIRROR}={pod.annotations.get(MIRROR, '')}, owner {pod.owner or 'none'}",
    )
    return pod


def _deleted_by_kubectl(lab: Lab, worker: Node, pod: PodSnapshot) -> None:
    """Check that kubectl deletes only the mirror pod: the kubelet still has the file,
    and creates another one.
    """
    before = _container(lab, worker, pod.name)
    line = ("delete", "pod", "--namespace", lab.namespace, pod.name, "--wait=false")
    lab.say(
        "prediction: the deletion only marks the mirror pod; "
        "the kubelet notices at its next sync of the static pod, "
        f"{RESYNC[0]} to {RESYNC[1]} s after the last"
    )
    lab.command(f"kubectl {' '.join(line)}")
    lab.from_now()
    lab.kubectl(*line)
    again = lab.expect(
        "kubectl says deleted, and the mirror pod is back",
        lambda: lab.pods(NAME),
        lambda pods: _another(pods, pod.uid),
        within=RESYNC[1] + 15,
        predicted=sum(RESYNC) / 4,
    )[0]
    lab.command(f"crictl ps --name hello     (on {worker.name})")
    after = _container(lab, worker, again.name)
    lab.require(
        "the container kept running: kubectl cannot delete a static pod",
        before == after,
        f"{before.id[:12]} before, {after.id[:12]} after, the same start",
    )


def _changed(lab: Lab, worker: Node) -> None:
    """Check that a changed file makes a new pod.

    The kubelet calculates the pod's uid from the file's content and the node's name.
    """
    before, old = _ready_now(lab), _container(lab, worker, f"{NAME}-{worker.name}")
    lab.command(
        f"sed -i s/0s/1s/ {MANIFESTS}/{NAME}.yaml     (on {worker.name}; "
        "there is no rollout of a static pod)"
    )
    lab.say(
        "prediction: the kubelet stops the old pod at once, "
        f"and checks {FOLLOWS[0]} to {FOLLOWS[1]} s later whether "
        "the new pod of the same name may start"
    )
    lab.from_now()
    _put(worker, NAME, manifest(NAME, linger="1s"))
    after = lab.expect(
        "the kubelet has replaced the pod",
        lambda: lab.pods(NAME),
        lambda pods: _hashed(pods, before.annotations.get(HASH, "")),
        within=60,
        predicted=sum(FOLLOWS) / 2 + START,
    )[0]
    new = _container(lab, worker, after.name)
    lab.require(
        "a changed file gives a new pod: another uid, another hash, another container",
        new.pod_uid != old.pod_uid and new.id != old.id,
        f"{HASH} {before.annotations.get(HASH, '')[:8]} before, "
        f"{after.annotations.get(HASH, '')[:8]} after",
    )


def _without_the_scheduler(lab: Lab, worker: Node) -> None:
    pod = ("get", "pod", "--namespace", lab.namespace, f"{NAME}-{worker.name}", "-o", "json")
    spec = json.loads(lab.kubectl(*pod).stdout)["spec"]
    tolerations = [
        f"{toleration.get('key', 'everything')}:{toleration.get('effect', 'every effect')}"
        for toleration in spec.get("tolerations", [])
    ]
    lab.require(
        "no scheduler placed the pod: "
        "the kubelet set spec.nodeName, and the pod tolerates every NoExecute",
        spec["nodeName"] == worker.name and "everything:NoExecute" in tolerations,
        f"nodeName {spec['nodeName']}, tolerations {', '.join(tolerations)}",
    )


def _drained(lab: Lab, worker: Node) -> None:
    bystanders.assume_drainable(lab, worker.name)
    before = _container(lab, worker, f"{NAME}-{worker.name}")
    line = ("drain", worker.name, "--force", "--delete-emptydir-data", "--timeout=60s")
    with lab.fault(Cordon(worker.name)):
        lab.command(f"kubectl {' '.join(line)}")
        refused = lab.kubectl(*line, check=False).output
        said = next(
            (text for text in refused.splitlines() if "DaemonSet" in text), refused.strip()[-120:]
        )
        lab.require(
            "a drain stops at pods of DaemonSets, and says so",
            "DaemonSet" in said,
            said.strip()[:160],
        )
    messages = lab.kubectl(*line, "--ignore-daemonsets", "--dry-run=client").output
    lab.command(f"kubectl drain {worker.name} --force --delete-emptydir-data --ignore-daemonsets")
    with lab.fault(Drain(worker.name)):
        pods = lab.read(lambda: lab.api.pods(lab.namespace))
        left = [pod.name for pod in pods if pod.node == worker.name and not pod.deleting]
        silent = NAME not in messages
        lab.require(
            "the drain skips the static pod without a message",
            silent and left == [f"{NAME}-{worker.name}"],
            f"left on the node: {', '.join(left)}; named by drain: {'no' if silent else 'yes'}",
        )
    after = _container(lab, worker, f"{NAME}-{worker.name}")
    lab.require("the static pod kept running", before == after, before.id[:12])


def _malformed(lab: Lab, worker: Node) -> None:
    """Check that the kubelet logs an error about a malformed file. Nobody else reads the file."""
    lab.command(f"echo 'kind: Pod: broken' > {MANIFESTS}/malformed.yaml     (on {worker.name})")
    with lab.fault(
        StaticPod(worker.name, "malformed", "apiVersion: v1\nkind: Pod: broken\n", lab.namespace)
    ):
        lab.command(f"journalctl -u kubelet | grep malformed     (on {worker.name})")
        line = lab.expect(
            "the kubelet logs an error",
            lambda: _journal(worker, "malformed.yaml"),
            lambda found: (bool(found), found or "nothing yet"),
            within=LISTED + 10,
            predicted=NOTICED,
        )
        lab.require("the error names the file and the reason", "yaml" in line, line[-200:])
        ready, why = checks.nodes_ready(lab.read(lab.api.nodes), [worker.name])
        pods = lab.read(lambda: lab.api.pods(lab.namespace))
        unseen = not [pod for pod in pods if pod.name.startswith("malformed")]
        lab.require("the node stays Ready, and the API has no such pod", ready and unseen, why)


def _without_the_api(lab: Lab, worker: Node) -> None:
    """Check that a kubelet starts static pods while no API server is running,
    as when a control plane boots.
    """
    name = "without-api"
    mirror = f"{name}-{worker.name}"
    with contextlib.ExitStack() as until_the_end:
        with lab.fault(
            *(RemoveStaticPod(node.name, "kube-apiserver") for node in lab.control_planes())
        ):
            lab.expect(
                "the API does not respond",
                lambda: _answers(lab),
                lambda said: (not said, said),
                within=40,
                predicted=3,
            )
            until_the_end.enter_context(
                lab.fault(StaticPod(worker.name, name, manifest(name), lab.namespace))
            )
            lab.command(f"crictl ps     (on {worker.name}; kubectl needs an API server)")
            lab.expect(
                "a static pod starts without an API server",
                lambda: containers(worker, mirror),
                lambda found: (bool(found), f"{len(found)} containers"),
                within=40,
                predicted=NOTICED + START,
            )
            lab.require(
                "still no API server responds",
                not _answers(lab),
                _answers(lab) or "connection refused",
            )
        lab.expect(
            f"the API is back, and has the mirror pod after the kubelet's next sync ({RESYNC[0]} "
            f"to {RESYNC[1]} s "
            "after the last)",
            lambda: _named(lab.pods(NAME), mirror),
            _ready,
            within=RESYNC[1] + 40,
            predicted=sum(RESYNC) / 2 - 10,
        )


def _answers(lab: Lab) -> str:
    try:
        return lab.api.readyz()
    except ApiUnavailable:
        return ""


def _against_a_daemon_set(lab: Lab, worker: Node) -> None:
    """Compare with a DaemonSet.

    It also runs a pod on each node, but the controller manager creates its pods.
    """
    lab.apply(workload.daemon_set("by-controller", worker.name))
    first = _by_controller(lab, "the DaemonSet's pod is Ready")
    lab.command(f"kubectl delete pod --namespace {lab.namespace} {first.name}")
    lab.from_now()
    lab.kubectl("delete", "pod", "--namespace", lab.namespace, first.name, "--wait=false")
    second = _by_controller(
        lab, "the controller manager has created another pod", other_than=first.uid
    )
    lab.require(
        "the new pod has another name", first.name != second.name, f"{first.name}, {second.name}"
    )
    lab.command(f"kubectl rollout restart --namespace {lab.namespace} daemonset/by-controller")
    lab.kubectl("rollout", "restart", "--namespace", lab.namespace, "daemonset/by-controller")
    status = (
        "rollout",
        "status",
        "--namespace",
        lab.namespace,
        "daemonset/by-controller",
        "--timeout=60s",
    )
    said = lab.kubectl(*status).stdout.strip().splitlines()[-1]
    lab.require("kubectl can roll out a DaemonSet", "successfully rolled out" in said, said)
    _under_a_taint(lab, worker)
    _without_the_controller_manager(lab, worker)


def _under_a_taint(lab: Lab, worker: Node) -> None:
    third = _by_controller(lab, "the DaemonSet's pod is Ready")
    before = _ready_now(lab)
    with lab.fault(Taint(worker.name, "drill=yes:NoSchedule")):
        lab.kubectl("delete", "pod", "--namespace", lab.namespace, third.name)
        lab.from_now()
        _put(worker, NAME, manifest(NAME, linger="2s"))
        lab.expect(
            "a new static pod starts despite the taint NoSchedule",
            lambda: lab.pods(NAME),
            lambda pods: _hashed(pods, before.annotations.get(HASH, "")),
            within=60,
            predicted=sum(FOLLOWS) / 2 + START,
        )
        lab.hold(3)
        there = lab.read(lambda: lab.pods("by-controller"))
        lab.require(
            "the DaemonSet does not tolerate the taint, and creates no pod",
            not there,
            _where(there),
        )
    _by_controller(lab, "without the taint the DaemonSet creates its pod")


def _without_the_controller_manager(lab: Lab, worker: Node) -> None:
    planes = lab.control_planes()
    with lab.fault(*(RemoveStaticPod(node.name, "kube-controller-manager") for node in planes)):
        lab.expect(
            "no controller manager is running",
            lambda: [node.name for node in planes if _runs_controllers(node)],
            lambda left: (not left, ", ".join(left) or "none"),
            within=40,
            predicted=2,
        )
        daemon = lab.read(lambda: lab.pods("by-controller"))[0]
        line = ("delete", "pod", "--namespace", lab.namespace, daemon.name)
        lab.command(f"kubectl {' '.join(line)}")
        lab.kubectl(*line)
        _deleted_by_kubectl(lab, worker, _ready_now(lab))
        there = lab.read(lambda: lab.pods("by-controller"))
        lab.require(
            "without a controller manager a DaemonSet's pod is not replaced, "
            "while a static pod's mirror is",
            not there,
            f"DaemonSet: {_where(there)}",
        )
    takeover = recovery.read_timers(lab).manager.takeover
    _by_controller(
        lab,
        "with the controller manager the DaemonSet has its pod again",
        predicted=takeover + START,
    )


def _runs_controllers(node: Node) -> bool:
    return (
        node.run(["pgrep", "-f", "^kube-controller-manager "], check=False, show=False).status == 0
    )


def _by_controller(
    lab: Lab, what: str, other_than: str = "", predicted: float = START
) -> PodSnapshot:
    """Wait for the only pod of the DaemonSet, and return it."""
    pods = lab.expect(
        what,
        lambda: lab.pods("by-controller"),
        lambda pods: _another(pods, other_than),
        within=predicted + 60,
        predicted=predicted,
    )
    return pods[0]


def _removed(lab: Lab, worker: Node) -> None:
    """Remove the file of another static pod by hand, to measure how long the removal takes."""
    name = "leaving"
    with lab.fault(StaticPod(worker.name, name, manifest(name), lab.namespace)):
        mirror = f"{name}-{worker.name}"
        lab.expect(
            "another static pod is Ready",
            lambda: _named(lab.pods(NAME), mirror),
            _ready,
            within=LISTED + 30,
        )
        lab.command(f"rm {MANIFESTS}/{name}.yaml     (on {worker.name})")
        lab.from_now()
        worker.run(["rm", f"{MANIFESTS}/{name}.yaml"])
        lab.expect(
            "the file is removed: container and mirror pod are gone",
            lambda: (containers(worker, mirror), _named(lab.pods(NAME), mirror)),
            lambda left: (not any(left), f"{len(left[0])} containers, {len(left[1])} mirror pods"),
            within=LISTED + 20,
            predicted=NOTICED + START,
        )


def _put(worker: Node, name: str, text: str) -> None:
    command = pod_faults.write_manifest(worker.name, name, text)
    worker.run(list(command.argv), stdin=command.stdin)


def _ready_now(lab: Lab) -> PodSnapshot:
    return lab.expect("the static pod is Ready", lambda: lab.pods(NAME), _ready, within=30)[0]


def _container(lab: Lab, worker: Node, pod: str) -> Container:
    found = lab.read(lambda: containers(worker, pod))
    return found[-1] if found else Container("none", "", 0)


def _journal(worker: Node, file: str) -> str:
    """Return the newest line of the kubelet's log with an error about a file."""
    lines = worker.run(
        ["journalctl", "--unit=kubelet", "--no-pager", "--lines=400"], show=False
    ).stdout.splitlines()
    return next((line.strip() for line in reversed(lines) if file in line and "err" in line), "")


def _named(pods: Sequence[PodSnapshot], name: str) -> list[PodSnapshot]:
    return [pod for pod in pods if pod.name == name]


def _ready(pods: Sequence[PodSnapshot]) -> CheckResult:
    return bool(pods) and all(pod.ready and not pod.deleting for pod in pods), _where(pods)


def _another(pods: Sequence[PodSnapshot], uid: str) -> CheckResult:
    """Check that there is exactly one pod, that it is ready, and that it is not the old one."""
    return len(pods) == 1 and pods[0].uid != uid and _ready(pods)[0], _where(pods)


def _hashed(pods: Sequence[PodSnapshot], before: str) -> CheckResult:
    """Check that there is exactly one pod, that it is ready,
    and that it comes from another file than the old one.
    """
    other = len(pods) == 1 and pods[0].annotations.get(HASH, "") != before
    return other and _ready(pods)[0], _where(pods)


def _where(pods: Sequence[PodSnapshot]) -> str:
    states = (
        f"{pod.name} {'terminating' if pod.deleting else 'ready' if pod.ready else pod.phase}"
        for pod in pods
    )
    return ", ".join(states) or "no pod"
