"""etcd goes back to a snapshot, while controllers remember what came after it."""

from __future__ import annotations

from kubedrill.api import (
    CheckResult,
    EtcdSnapshot,
    Interruption,
    Lab,
    Reaction,
    RestoreSnapshot,
    check_controllers,
    etcd,
    etcd_faults,
    names,
    recovery,
    require_no_clash,
    scenario,
)

FORGOTTEN = "forgotten"


@scenario(workers=2, controllers=True)
def etcd_restore(lab: Lab, *, bump: bool = True) -> None:
    """Restore etcd from a snapshot of some seconds ago:
    controllers must follow the restored state, not their caches.

    What was written in these seconds is lost. Its negative control restores without a higher
    revision.
    """
    first, *others = etcd.etcd_nodes(lab.cluster.nodes)
    restore = RestoreSnapshot(first.name, tuple(names(others)), bump)
    require_no_clash(lab.cluster, restore)
    with check_controllers(lab) as controllers, lab.fault(EtcdSnapshot(first.name)):
        revision = int(etcd_faults.snapshot_status(first)["revision"])

        def resolve() -> dict[str, str]:
            return controllers.built_in.resolve(FORGOTTEN)

        def is_forgotten(_: str) -> CheckResult:
            answers = resolve()
            stale = [pod for pod, address in answers.items() if address]
            return bool(answers) and not stale, f"{', '.join(stale)} still resolves it"

        # A starting API server writes a little. It would refuse a revision that is only just newer
        # as too old.
        lab.hold(10)
        controllers.built_in.add_service(FORGOTTEN)
        lab.assume(
            "a Service that is newer than the snapshot resolves",
            resolve,
            lambda answers: (bool(answers) and all(answers.values()), str(answers)),
        )
        flags = f" --bump-revision {etcd_faults.BUMP} --mark-compacted" if bump else ""
        lab.command(
            f"etcdutl snapshot restore {etcd_faults.snapshot_of(first)}{flags}     (on "
            f"{first.name})"
        )
        with lab.fault(restore, role="has the snapshot"):
            restored = lab.now()  # the restore is the undo, so it is finished even after Ctrl-C
        recovery.await_api(lab, within=120, predicted=10)
        forgets = Reaction(
            "a Service that the snapshot lacks stops resolving", lambda _: None, is_forgotten
        )
        controllers.await_recovery(
            Interruption(since=restored, zero=lab.now(), restored=revision), more=[forgets]
        )
        controllers.require_recovery()
