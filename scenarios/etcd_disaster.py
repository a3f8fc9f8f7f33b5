"""etcd loses one member, which is replaced, and then its quorum for good:
the cluster is restored from a snapshot.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from kubedrill.api import (
    CheckResult,
    EtcdSnapshot,
    Lab,
    LoseMember,
    LoseQuorum,
    Node,
    RestoreCheck,
    Restored,
    Runbook,
    etcd,
    etcd_faults,
    ledger,
    names,
    network,
    perform,
    recovery,
    require_no_clash,
    scenario,
    static_manifest,
    workload,
)

BUMP = etcd_faults.BUMP
MANIFEST = "/etc/kubernetes/manifests/etcd.yaml"
# Seconds until a member that does not respond counts as gone. It is asked before it is replaced.
GONE = 3
# Seconds until a new member has all data and a vote. The kubelet starts the member as soon as it
# sees the manifest. The time includes an election: the second member of two counts as soon as it is
# added, so the first one has no quorum and stops leading until the second is running (etcd's
# CheckQuorum).
JOINS = GONE + 10
# Seconds until the API server is ready, which restarts to read the restored store.
API_SERVER = 8
# Seconds until the load balancer drops an API server without etcd: 2 s to its next check, and two
# checks of 2 s.
DROPPED = 6.5


@scenario(control_planes=3, workers=1, reuse=False)
def etcd_disaster(lab: Lab, *, stale: bool = False, runbook: Runbook | None = None) -> None:
    """Destroy a member of etcd and replace it; then destroy two of three,
    and restore a snapshot that is too old.

    Nothing acknowledged before the snapshot may be missing. What came after it is lost, and told.

    With --runbook, the user's own playbook or script restores a snapshot instead.

    In its negative control, the snapshot is older than its owner believes.
    """
    if runbook:
        _restore_by_runbook(lab, runbook)
        return

    members = etcd.etcd_nodes(lab.cluster.nodes)
    require_no_clash(lab.cluster, *map(LoseMember, names(members)))
    workload.run_hello(lab, 1)
    lab.baseline(8)
    repair = _member_lost(lab, members[-1])
    one_lost = lab.span()
    restored = _quorum_lost(lab, members, stale)
    lab.hold(3)

    lab.verify()
    check = lab.monitor.writes_check(restored)
    writes = ledger(lab.monitor.samples()["api-write"])
    gone = [write.end for write in writes if write.number in set(check.rolled_back)]
    before = max(
        (write.end for write in writes if write.outcome == "ok" and write.end < restored.at),
        default=0.0,
    )
    known = max(
        (write.end for write in writes if (write.revision or BUMP) <= restored.revision),
        default=before,
    )
    back = min(
        (write.end for write in writes if write.outcome == "ok" and write.end > restored.at),
        default=lab.now(),
    )
    lab.fact(
        "RPO: acknowledged and lost",
        f"{len(gone)} writes, of the {before - known:.1f} s before the disaster",
    )
    lab.fact(
        "RTO: from the last write to the first one after the restore", f"{back - before:.1f} s"
    )
    lab.require(
        "writes after the snapshot are lost, and reported as lost",
        bool(gone),
        f"{len(gone)} writes",
    )
    lab.require_within("after the disaster writes are acknowledged again", before, back, 60)
    for probe, limit in (("api-read", 3), ("api-write", 6)):
        lab.require_downtime(probe, limit, between=one_lost, when="one member lost")
        lab.require_recovery(
            probe, GONE + DROPPED + limit, between=(one_lost[0], repair), when="one member lost"
        )
    lab.require_downtime("service", 2)
    lab.require_writes(restored)
    lab.require_linearizable(restored)


def _restore_by_runbook(lab: Lab, runbook: Runbook) -> None:
    with RestoreCheck(lab, runbook) as check:
        workload.run_hello(lab, 1)
        lab.baseline(5, every=0.5)
        check.take_snapshot()
        check.run_runbook()
        check.require_working_cluster()

    lab.verify()
    check.sum_up()


def _member_lost(lab: Lab, victim: Node) -> float:
    """Destroy a member and replace it. Return when its replacement began."""
    lab.say(f"the data of etcd on {victim.name} is lost; the other two members go on")
    with lab.fault(LoseMember(victim.name), role="one of three members"):
        lab.expect(
            "two members are healthy, and writes succeed",
            lambda: (len(etcd.healthy(lab.cluster)), lab.monitor.silent_for("api-write")),
            lambda seen: (
                seen[0] == 2 and seen[1] < 1,
                f"{seen[0]} healthy, silent for {seen[1]:.1f} s",
            ),
            within=60,
        )
        lab.hold(DROPPED)
        recovery.await_requests(lab)
        lab.say(
            "a member without its data cannot return under its old ID: "
            "remove it, and add a new member"
        )
        lab.command(
            f"etcdctl member remove ID; etcdctl member add {victim.name} "
            f"--peer-urls={network.etcd_peer(victim.address)}"
        )
        lab.command(_start(victim))
        repair = lab.from_now()
        for action in etcd_faults.rejoin(lab.cluster, victim.name):
            perform.mend(lab.cluster, action)
        _whole(lab, JOINS)
    return repair


def _quorum_lost(lab: Lab, members: Sequence[Node], stale: bool) -> Restored:
    survivor, others = members[0], members[1:]
    data, snapshot = etcd_faults.data_of(survivor).on_node, etcd_faults.snapshot_of(survivor)
    lab.command(f"etcdctl snapshot save {snapshot}     (on {survivor.name})")
    with lab.fault(EtcdSnapshot(survivor.name)):
        saved = etcd_faults.snapshot_status(survivor)
        revision = int(saved["revision"])
        lab.say(f"the snapshot holds revision {revision}; {saved['totalSize'] / 1e6:.1f} MB")
        lab.hold(5)
        if stale:
            status: list[dict[str, Any]] = json.loads(
                _etcd(survivor, etcd.ETCDCTL, "endpoint status -w json")
            )
            revision = int(status[0]["Status"]["header"]["revision"])
            lab.say(f"its owner believes that it holds revision {revision}")
            lab.hold(2)
        with lab.fault(LoseQuorum(survivor.name, tuple(names(others))), role="two of three"):
            lab.expect(
                "writes stop", _silent(lab, "api-write"), _at_least(3), within=30, predicted=3
            )
            lab.say(
                f"{survivor.name} has all data, but alone it has no quorum: "
                "nothing can be read or written"
            )
            lab.command(
                f"etcdutl snapshot restore {snapshot} --data-dir {data}/new --name {survivor.name} "
                f"--initial-cluster {survivor.name}={network.etcd_peer(survivor.address)} "
                f"--bump-revision {BUMP} "
                "--mark-compacted"
            )
            lab.command(f"mv {data}/new/member {data}/     (on {survivor.name}, with etcd stopped)")
            restored = Restored(revision, lab.from_now())
            for command in etcd_faults.restore(lab.cluster, survivor.name, names(others)):
                perform.mend(lab.cluster, command)
            recovery.await_answer(
                lab,
                f"writes succeed: {survivor.name} is a cluster with one member",
                ["api-write"],
                within=90,
                predicted=len(others) * GONE + API_SERVER + 2,
            )
            for node in others:
                lab.command(
                    f"etcdctl member add {node.name} --peer-urls={network.etcd_peer(node.address)}"
                )
                lab.command(_start(node))
                lab.from_now()
                for action in etcd_faults.rejoin(lab.cluster, node.name):
                    perform.mend(lab.cluster, action)
                lab.expect(
                    f"{node.name} is a healthy member",
                    lambda: etcd.healthy(lab.cluster),
                    partial(_has, network.etcd_client(node.address)),
                    within=60,
                    predicted=JOINS,
                )
            _whole(lab, JOINS)
    return restored


def _whole(lab: Lab, predicted: float) -> None:
    recovery.await_members(lab, within=90, predicted=predicted)
    recovery.await_apis(lab, within=120, predicted=predicted + API_SERVER)
    recovery.await_nodes(lab, within=120)


def _start(node: Node) -> str:
    """Return the command that starts a new member, as the story shows it."""
    return (
        f"mv /root/etcd.yaml {MANIFEST}     (on {node.name}, with an empty data directory; "
        "the manifest has the "
        "current members in --initial-cluster, and --initial-cluster-state=existing)"
    )


def members_in(manifest: str) -> set[str]:
    """Return the members in the flag --initial-cluster of an etcd manifest.

    A member that had not started when the manifest was written is listed by its ID.
    """
    listed = static_manifest.Manifest("etcd", manifest).flag("initial-cluster")
    return {part.partition("=")[0] for part in listed.split(",") if part}


def _etcd(node: Node, program: str, arguments: str) -> str:
    return node.run(["sh", "-c", f"{program} {arguments}"], timeout=20, show=False).stdout


def _silent(lab: Lab, probe: str) -> Callable[[], float]:
    return partial(lab.monitor.silent_for, probe)


def _has(endpoint: str, healthy: list[str]) -> CheckResult:
    return endpoint in healthy, f"healthy: {', '.join(healthy) or 'none'}"


def _at_least(seconds: float) -> Callable[[float], CheckResult]:
    return lambda quiet: (quiet >= seconds, f"silent for {quiet:.1f} s")
