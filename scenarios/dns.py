"""DNS inside the cluster: CoreDNS is scaled, killed, misconfigured in two ways, and repaired."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial

from kubedrill.api import (
    ChangeConfigMap,
    CheckResult,
    Fault,
    KillPod,
    Lab,
    NotUndone,
    PodSnapshot,
    Scale,
    checks,
    recovery,
    scenario,
    workload,
)

NAMESPACE, DEPLOYMENT, KEY = "kube-system", "coredns", "Corefile"
SELECTOR = "k8s-app=kube-dns"
WRONG_DOMAIN = "cluster.drill"
WRONG_ZONE = f"kubernetes {WRONG_DOMAIN} "
# Seconds for which a pod still responds after it is told to terminate (lameduck of the plugin
# health, in kubeadm's Corefile).
LAMEDUCK = 5
# Seconds. A pod starts in about 2 s here, and its readiness is probed every second. kube-proxy
# follows within a second.
READY, PROXY = 3, 1
# Seconds. The kubelet lists running containers every second (PLEG). It restarts a container at once
# after its first death.
DIED = 1
# Seconds that the kubelet waits after the second death.
# https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#restart-policy
BACK_OFF = 10
# Seconds, shortest and longest. The kubelet updates the files of a pod's ConfigMaps when it syncs
# the pod, 60 to 90 s after the last time (syncFrequency 1 min, and up to half as much jitter).
# CoreDNS reads its file every 30 s (https://coredns.io/plugins/reload/). Its jitter of 15 s means
# up to 7.5 s less or more (setup.go of that plugin).
SYNC, RELOAD = (60, 90), (22.5, 37.5)


@scenario(control_planes=1, workers=2, shared=True)
def dns(lab: Lab, *, alone: bool = False, mended: bool = True) -> None:
    """Scale CoreDNS, kill one of its pods, then all, break and repair its Corefile;
    names fail only when they must.

    Its negative controls take a remedy away, and end after the part that tests this remedy.

    Args:
        alone: kill CoreDNS while it has a single pod, so that no other can take over.
        mended: whether the Corefile is repaired during the run; False leaves that to the end of the
            run.
    """
    asking = workload.run_hello(lab, 2)[0].name
    if lab.shared:
        _gently(lab)
        return
    found, replicas = corefile(lab), len(servers(lab))
    lab.assume_true("CoreDNS has two pods, kubeadm's default", replicas == 2, f"{replicas} pods")
    lab.assume_true(
        "the Corefile is kubeadm's",
        _zone(lab) in found and "reload" in found,
        f"{len(found)} characters",
    )
    lab.baseline(5)
    if alone:
        with lab.fault(Scale(NAMESPACE, DEPLOYMENT, replicas, 1)):
            _settled(lab, 1, LAMEDUCK + 2)
            crash = _one_dies(lab)
        _judge_crash(lab, crash)
        return
    if not mended:
        _names_vanish(lab, asking, found, NotUndone)
        return
    scaled = _scaled(lab, replicas)
    deleted = _one_is_deleted(lab)
    crash = _one_dies(lab)
    all_gone = _all_die(lab)
    unreadable = _unreadable(lab, asking, found)
    broken = _names_vanish(lab, asking, found)
    _settled(lab, replicas, READY)
    lab.hold(3)
    same = (corefile(lab) == found, len(servers(lab)) == replicas)

    lab.verify()
    for what, part in (
        ("scaling", scaled),
        ("deleting one pod", deleted),
        ("an unreadable Corefile", unreadable),
    ):
        lab.require_downtime("pod-dns", 0, between=part, when=what)
    _require_crash(lab, crash)
    gap = _gap(lab, all_gone)
    lab.require("users notice when all pods of CoreDNS die", gap > 0, f"longest outage {gap:.2f} s")
    lab.require_downtime("pod-dns", 15, between=all_gone, when="all pods died")
    away = _gap(lab, broken)
    lab.require(
        "names fail while the Corefile has the wrong zone",
        away > 5,
        f"none resolved for {away:.1f} s",
    )
    lab.fact("DNS down while the zone was wrong", f"{away:.1f} s")
    lab.require(
        "CoreDNS has its old Corefile and number of pods",
        all(same),
        f"{replicas} pods, Corefile {'the same' if same[0] else 'changed'}",
    )


def _gently(lab: Lab) -> None:
    """Run the parts that leave others their names: CoreDNS is scaled,
    and one of its pods is deleted.

    A single query may be lost: the node of the client remembers for a while to which pod it sent a
    port's last query.
    """
    replicas = len(servers(lab))
    lab.assume_true("CoreDNS has several pods", replicas > 1, f"{replicas} pods")
    lab.baseline(5)
    parts = (("scaling", _scaled(lab, replicas)), ("deleting one pod", _one_is_deleted(lab)))
    lab.hold(3)
    lab.verify()
    for what, part in parts:
        lab.require_downtime("pod-dns", PROXY, between=part, when=what)


def _scaled(lab: Lab, replicas: int) -> tuple[float, float]:
    """Add a pod to CoreDNS, and remove it again.

    A new pod gets queries once it is ready. A pod that is told to terminate gets none any more, 5 s
    before it ends.
    """
    began = lab.now()
    lab.command(
        f"kubectl scale --namespace {NAMESPACE} deployment/{DEPLOYMENT} --replicas={replicas + 1}"
    )
    with lab.fault(Scale(NAMESPACE, DEPLOYMENT, replicas, replicas + 1)):
        _settled(lab, replicas + 1, READY)
        lab.hold(PROXY + 1)
        lab.command(
            f"kubectl scale --namespace {NAMESPACE} deployment/{DEPLOYMENT} --replicas={replicas}"
        )
    lab.say(
        f"prediction: the removed pod responds for another {LAMEDUCK} s (lameduck), "
        f"and gets no queries after {PROXY} s"
    )
    _settled(lab, replicas, LAMEDUCK + 1)
    return began, lab.now()


def _one_is_deleted(lab: Lab) -> tuple[float, float]:
    began, count = lab.now(), len(servers(lab))
    name = servers(lab)[0].name
    lab.command(f"kubectl delete pod --namespace {NAMESPACE} {name}")
    lab.from_now()
    lab.kubectl("delete", "pod", "--namespace", NAMESPACE, name, "--wait=false")
    _settled(lab, count, max(READY, LAMEDUCK + 1))
    return began, lab.now()


def _one_dies(lab: Lab) -> tuple[float, float]:
    """Kill one pod of CoreDNS, twice.

    Until the kubelet notices and kube-proxy knows, the dead pod still gets its share of the
    queries.
    """
    pod, began = servers(lab)[0], lab.now()
    lab.say(
        f"prediction: the queries to {pod.name} are lost for up to {DIED + PROXY} s. "
        "The kubelet restarts its "
        f"container at once; after a second death within ten minutes it waits {BACK_OFF} "
        "s (back-off)"
    )
    for times, wait in enumerate((0, BACK_OFF), 1):
        with lab.fault(_kill(pod), role="runs CoreDNS"):
            lab.expect(
                f"{pod.name} is ready again",
                lambda: servers(lab),
                partial(_restarted, before={pod.name: pod.restarts + times - 1}),
                within=90,
                predicted=wait + DIED + READY,
            )
            recovery.await_requests(lab)
    return began, lab.now()


def _all_die(lab: Lab) -> tuple[float, float]:
    pods, began = servers(lab), lab.now()
    with lab.fault(*(_kill(pod) for pod in pods), role="run CoreDNS"):
        before, fresh = (
            {pod.name: pod.restarts for pod in pods},
            min(pods, key=lambda pod: pod.restarts),
        )
        lab.expect(
            f"{fresh.name}, which had not died before, is ready again",
            lambda: servers(lab),
            partial(_restarted, before={fresh.name: fresh.restarts}),
            within=90,
            predicted=DIED + READY,
        )
        lab.expect(
            "all pods of CoreDNS are ready again: the third death of a pod doubles its back-off",
            lambda: servers(lab),
            partial(_restarted, before=before),
            within=120,
            predicted=2 * BACK_OFF + DIED + READY,
        )
    return began, lab.now()


def _unreadable(lab: Lab, asking: str, found: str) -> tuple[float, float]:
    """Break the syntax of the Corefile: running pods keep their old configuration,
    and new pods cannot start.
    """
    began, pods = lab.now(), servers(lab)
    lab.command(
        f"kubectl edit configmap --namespace {NAMESPACE} {DEPLOYMENT}     (a mistake: "
        "the last brace is missing)"
    )
    with lab.fault(
        ChangeConfigMap(NAMESPACE, DEPLOYMENT, KEY, found, found.rstrip().removesuffix("}"))
    ):
        _nudge(lab)
        lab.command(f"kubectl logs --namespace {NAMESPACE} --selector {SELECTOR}")
        lab.expect(
            "every pod of CoreDNS logs that it cannot parse the Corefile",
            lambda: {pod.name: _said(lab, pod.name, "parse failed", began) for pod in pods},
            lambda said: (_every(said), "; ".join(map(str, said.values()))),
            within=RELOAD[1] + 30,
            predicted=_late(RELOAD, len(pods)) + 2,
            every=1,
        )
        told = _said(lab, pods[0].name, "parse failed", began)
        lab.say(f"{pods[0].name}: {told}")
        answers = [_answer(lab, asking, pod.ip) for pod in pods]
        lab.require(
            "all pods go on with their old Corefile",
            bool(answers) and all(answers),
            ", ".join(answers),
        )
        lab.command(
            f"kubectl delete pod --namespace {NAMESPACE} {pods[0].name}     (the new pod must "
            "read the file)"
        )
        lab.from_now()
        lab.kubectl("delete", "pod", "--namespace", NAMESPACE, pods[0].name, "--wait=false")
        crashing = lab.expect(
            "the new pod crashes again and again",
            lambda: servers(lab, all_of_them=True),
            lambda now: _crashing(now, {pod.name for pod in pods}),
            within=60,
            predicted=DIED + 2,
        )
        name = next(
            pod.name
            for pod in crashing
            if pod.restarts and pod.name not in {pod.name for pod in pods}
        )
        lab.command(f"kubectl logs --namespace {NAMESPACE} {name} --previous")
        why = lab.expect(
            "the log of the new pod says why",
            lambda: _last_words(lab, name),
            lambda words: (bool(words), words or "no line"),
            within=30,
            every=1,
        )
        lab.require("the log names the line of the Corefile", "/etc/coredns/Corefile:" in why, why)
    lab.command(
        f"kubectl delete pod --namespace {NAMESPACE} {name}     (a new pod starts without back-off)"
    )
    lab.from_now()
    lab.kubectl("delete", "pod", "--namespace", NAMESPACE, name, "--wait=false")
    _settled(lab, len(pods), READY)
    return began, lab.now()


def _names_vanish(
    lab: Lab, asking: str, found: str, around: Callable[[Fault], Fault] = lambda fault: fault
) -> tuple[float, float]:
    """Write a valid Corefile with the wrong zone: CoreDNS accepts it, all pods are Ready,
    and no name is found.
    """
    began, pods = lab.now(), servers(lab)
    until_all = _late(SYNC, len(pods)) + _late(RELOAD, 1)
    lab.say(
        f"prediction: the kubelet updates the file within {SYNC[1]} s, "
        "and CoreDNS reads it within another "
        f"{RELOAD[1]:g} s: about {until_all:.0f} s in all, at most {SYNC[1] + RELOAD[1]:.0f} s"
    )
    wrong = found.replace(_zone(lab), WRONG_ZONE)
    lab.command(
        f"kubectl edit configmap --namespace {NAMESPACE} {DEPLOYMENT}     ({_zone(lab)}-> "
        f"{WRONG_ZONE.strip()})"
    )
    with lab.fault(around(ChangeConfigMap(NAMESPACE, DEPLOYMENT, KEY, found, wrong))):
        lab.expect(
            f"every pod of CoreDNS resolves the name below {WRONG_DOMAIN}",
            lambda: _answers(lab, asking, pods, WRONG_DOMAIN),
            lambda now: (_every(now), _told(now)),
            within=SYNC[1] + RELOAD[1] + 20,
            predicted=until_all,
            every=1,
        )
        right = _answers(lab, asking, pods)
        lab.require(
            f"none resolves the name below {lab.cluster.spec.domain}, where clients look for it",
            bool(right) and not any(right.values()),
            _told(right),
        )
        ready, why = checks.pods_running(servers(lab), len(pods))
        lab.require("Kubernetes does not notice: all pods of CoreDNS are Ready", ready, why)
        lab.hold(5)
    _nudge(lab)
    lab.from_now()
    lab.expect(
        "every pod of CoreDNS resolves the name again",
        lambda: _answers(lab, asking, pods),
        lambda now: (_every(now), _told(now)),
        within=RELOAD[1] + 40,
        predicted=_late(RELOAD, len(pods)) + 2,
        every=1,
    )
    return began, lab.now()


def _nudge(lab: Lab) -> None:
    """Make the kubelets update the files of CoreDNS's ConfigMap at once.

    Any change of a pod makes its kubelet sync the pod, and that updates these files.
    """
    for change in ("drill=look", "drill-"):
        line = (
            "annotate",
            "pod",
            "--namespace",
            NAMESPACE,
            "--selector",
            SELECTOR,
            change,
            "--overwrite",
        )
        lab.command(f"kubectl {' '.join(line)}")
        lab.kubectl(*line)


def _judge_crash(lab: Lab, crash: tuple[float, float]) -> None:
    lab.verify()
    _require_crash(lab, crash)


def _require_crash(lab: Lab, crash: tuple[float, float]) -> None:
    lab.require_downtime("pod-dns", DIED + PROXY, between=crash, when="one pod died")
    lab.require_recovery("pod-dns", DIED + PROXY + READY, between=crash, when="one pod died")


def _gap(lab: Lab, part: tuple[float, float]) -> float:
    windows = lab.figures("pod-dns").windows
    return max((end - start for start, end in windows if part[0] <= start < part[1]), default=0.0)


def _settled(lab: Lab, count: int, predicted: float) -> None:
    lab.expect(
        f"CoreDNS has {count} pods, all ready, and none is terminating",
        lambda: servers(lab, all_of_them=True),
        lambda pods: checks.pods_running(pods, count),
        within=90,
        predicted=predicted,
    )


def corefile(lab: Lab) -> str:
    """Return CoreDNS's configuration from its ConfigMap."""
    where = ("get", "configmap", "--namespace", NAMESPACE, DEPLOYMENT)
    return lab.kubectl(*where, "-o", f"jsonpath={{.data.{KEY}}}").stdout


def servers(lab: Lab, *, all_of_them: bool = False) -> tuple[PodSnapshot, ...]:
    """Return the pods of CoreDNS, without those that are terminating."""
    pods = lab.read(lambda: lab.api.pods(NAMESPACE, SELECTOR))
    return tuple(pod for pod in pods if all_of_them or not pod.deleting)


def _kill(pod: PodSnapshot) -> KillPod:
    return KillPod(pod.node, NAMESPACE, pod.name, "coredns")


def _said(lab: Lab, pod: str, what: str, since: float) -> str:
    """Return the newest line of a pod's log that contains some words."""
    ago = f"{lab.now() - since + 1:.0f}s"
    log = lab.kubectl("logs", "--namespace", NAMESPACE, pod, f"--since={ago}", check=False).stdout
    return next((line.strip() for line in reversed(log.splitlines()) if what in line), "")


def _last_words(lab: Lab, pod: str) -> str:
    """Return what a crashing pod logs about its Corefile; empty while no log mentions it.

    This reads the present log and the one before. The last line alone would not do: standard output
    and standard error reach the log in either order.
    """
    for which in ((), ("--previous",)):
        log = lab.kubectl("logs", "--namespace", NAMESPACE, pod, *which, check=False).stdout
        if told := [line.strip() for line in log.splitlines() if "Corefile" in line]:
            return told[-1][-160:]
    return ""


def _zone(lab: Lab) -> str:
    return f"kubernetes {lab.cluster.spec.domain} "


def _answer(lab: Lab, asking: str, server: str, domain: str = "") -> str:
    name = f"hello.{lab.namespace}.svc.{domain or lab.cluster.spec.domain}"
    answer = lab.in_pod(asking, f"dig +short +time=1 +tries=1 @{server} {name}", check=False)
    return "" if answer.status else answer.stdout.strip()


def _answers(
    lab: Lab, asking: str, pods: Sequence[PodSnapshot], domain: str = ""
) -> dict[str, str]:
    return {pod.name: _answer(lab, asking, pod.ip, domain) for pod in pods}


def _every(answers: Mapping[str, str]) -> bool:
    return bool(answers) and all(answers.values())


def _told(answers: Mapping[str, str]) -> str:
    return ", ".join(f"{pod}: {answer or 'no response'}" for pod, answer in answers.items())


def _restarted(pods: Sequence[PodSnapshot], *, before: Mapping[str, int]) -> CheckResult:
    """Check that every pod has restarted its container, and is ready."""
    now = {pod.name: pod for pod in pods}
    done = all(
        name in now and now[name].restarts > count and now[name].ready
        for name, count in before.items()
    )
    return done, ", ".join(
        f"{pod.name}: {pod.restarts} restarts, {'ready' if pod.ready else 'not ready'}"
        for pod in pods
    )


def _crashing(pods: Sequence[PodSnapshot], before: set[str]) -> CheckResult:
    new = [pod for pod in pods if pod.name not in before]
    return any(pod.restarts >= 1 for pod in new), ", ".join(
        f"{pod.name}: {pod.restarts} restarts" for pod in new
    )


def _late(within: tuple[float, float], count: int) -> float:
    """Return when the last of several processes should act, if each acts once per period,
    at a random moment.
    """
    return sum(within) / 2 * count / (count + 1)
