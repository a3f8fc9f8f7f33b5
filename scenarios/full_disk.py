"""The disk of a control plane is full to the last byte."""

from __future__ import annotations

from collections.abc import Sequence

from kubedrill.api import (
    CheckResult,
    Fault,
    FillDisk,
    Lab,
    NotUndone,
    PodSnapshot,
    checks,
    etcd,
    scenario,
    static_manifest,
    workload,
)

# etcd's file has holes, and etcd exits if a write into a hole finds no free block.
ALLOCATE = 'fallocate --length "$(stat --format %s "$1")" "$1"'


@scenario(workers=0, provider="vagrant")
def full_disk(lab: Lab, *, healed: bool = True) -> None:
    """Fill a control plane's disk: no new pod starts until there is space again,
    and no acknowledged write is lost.

    Its negative control leaves the disk full.
    """
    leader = lab.control_planes()[0]
    lab.say(
        "prediction: no container can start, because each needs new files; "
        "etcd goes on in space that it already has"
    )
    lab.apply(workload.deployment("hello", 1), workload.service("hello", workload.NODE_PORT))
    lab.expect("a pod of hello is ready", lambda: lab.pods("hello"), _one, within=90)
    # No pod samples from inside: it would write its log to the disk that is going to be full.
    lab.baseline(4, inside=None)
    fill: Fault = FillDisk(leader.name)
    # An external etcd has its file on another node.
    if manifest := static_manifest.find(leader, "etcd"):
        file = f"{etcd.DataDirectory.of(manifest).on_node}/member/snap/db"
        leader.run(["sh", "-c", ALLOCATE, "sh", file], timeout=60)
    with lab.fault(fill if healed else NotUndone(fill)):
        left = leader.run(["df", "--output=avail", "/var/lib"], timeout=60).stdout.split()[-1]
        lab.require("the disk is full", left == "0", f"{left} KiB available")
        told = leader.run(
            [
                "sh",
                "-c",
                "echo x >/var/lib/kubedrill/one-more 2>&1; cat /var/lib/kubedrill/one-more",
            ],
            check=False,
            timeout=60,
        )
        lab.require(
            "no new file can be written", told.stdout.strip() != "x", told.output.strip()[-120:]
        )
        lab.apply(workload.deployment("late", 1, everywhere=True))
        lab.hold(3)
        pods = lab.read(lambda: lab.pods("late"))
        lab.require(
            "no new pod starts while the disk is full",
            not any(pod.ready for pod in pods),
            _words(pods),
        )
    lab.require_seen(
        "the new pod starts once the disk has space", lambda: lab.pods("late"), _one, within=90
    )
    lab.require_seen(
        "writes succeed",
        lambda: lab.monitor.works("api-write"),
        lambda works: (works, "writes succeed" if works else "writes fail"),
        within=60,
    )
    lab.verify()
    lab.require_writes()


def _one(pods: Sequence[PodSnapshot]) -> CheckResult:
    return checks.pods_running(pods, 1)


def _words(pods: Sequence[PodSnapshot]) -> str:
    return ", ".join(f"{pod.name} {pod.phase}" for pod in pods) or "no pod yet"
