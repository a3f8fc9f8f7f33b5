"""Inject a fault, and make sure that it is undone whatever happens in between.

How each kind of interruption is handled:
- An exception, Ctrl-C, or an injection that fails half-way: the undo runs, then the exception
  propagates.
- SIGTERM, a closed terminal, a broken output pipe, or the death of the command that started the
  drill: the same as Ctrl-C. system/endings.py turns these into exceptions.
- Ctrl-C while an injection command runs on a node: the signal is delayed until the command has
  ended, or the command would keep running during its own undo.
- Ctrl-C during the undo: the signal is delayed until the undo is complete. undo/interruptions.py
  has the exceptions: a second Ctrl-C, and a cluster that is removed anyway.
- kill -9, a power cut, or a signal just before the undo begins: the undo stays in the journal, and
  `kubedrill heal` runs it.
"""

import contextlib
import secrets
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import TYPE_CHECKING

from kubedrill.cluster.kube import client
from kubedrill.cluster.kube.components.static_manifest import FRESH, SettingsClash
from kubedrill.cluster.nodes.base import ClusterNodes
from kubedrill.drill.faults import needs
from kubedrill.drill.faults.errors import BrokenJournal, FaultRefused, HealFailed, Unsupported
from kubedrill.drill.faults.model import (
    ANY_CONTROL_PLANE,
    Action,
    Check,
    ClusterUndo,
    Fault,
    Plan,
)
from kubedrill.drill.faults.perform import await_before, holds, mend, perform, verify
from kubedrill.drill.faults.undo import interruptions, older_entries
from kubedrill.system import endings, parallel
from kubedrill.system.errors import ClusterHint, KubedrillError, TimedOut

if TYPE_CHECKING:  # callers pass the journal: this module needs only its types
    from kubedrill.drill.faults.undo.journal import Entry, Journal

# A function that shows a line of progress.
Tell = Callable[[str], None]


@contextlib.contextmanager
def inject(
    fault: Fault,
    cluster: ClusterNodes,
    journal: Journal,
    tell: Tell = lambda _: None,
    *,
    note: Tell | None = None,
    before_undo: Callable[[Exception | None], None] = lambda _: None,
) -> Iterator[Entry]:
    """Inject a fault for as long as the block runs, then undo it.

    Args:
        tell: receives progress messages.
        note: receives notices from the undo that the user must see, such as where an edited file
            was saved. By default, `tell` receives them.
        before_undo: called with the fault still in place, and with the error of the injection or
            the block, if any. It is not called after a signal.

    Yields:
        The journal entry: the fault in words, and how it is done.

    Raises:
        FaultRefused: the fault cannot be injected here and now; nothing was changed.
        Busy: another running process is breaking this cluster.
        HealFailed: the undo failed, or a check after it did not hold. The fault is still in the
            journal. If the block ended with an error, that error is `during`, the cause, and a part
            of the evidence.
        KubedrillError: the injection failed, and was undone.
    """
    _require_no_leftovers(journal)
    mark = secrets.token_hex(4)
    plan = _choose_plan(fault, cluster, mark, is_nested=not journal.is_empty())
    _require_no_data_loss(fault, cluster, plan)
    endings.raise_if_requested()
    entry = journal.entry(mark, str(fault), plan.means, plan.undo, plan.healed)
    skips_undo = False
    block_error = None
    with endings.raising_interrupts():
        try:
            journal.write(entry)
            with _calling_at_end(before_undo):
                _run_injection(cluster, plan)
                means = f" (by {entry.means})" if entry.means else ""
                tell(f"injected: {entry.fault}{means}")
                # A plan may ask to stay in place (`NotUndone`). That applies only after a complete
                # injection, so the flag is set here and no earlier.
                skips_undo = plan.left_out
                yield entry
        except BaseException as error:
            block_error = error
            raise
        finally:
            if skips_undo:
                tell(f"left as it is: {entry.fault}")
            elif not interruptions.is_undo_needless():
                _undo_or_raise(
                    entry, cluster, journal, tell, note or tell, block_error, at_once=plan.at_once
                )


@contextlib.contextmanager
def _calling_at_end(callback: Callable[[Exception | None], None]) -> Iterator[None]:
    try:
        yield
    except Exception as error:
        callback(error)
        raise
    callback(None)


@contextlib.contextmanager
def going_back(whole: ClusterUndo, journal: Journal, back: Callable[[], None]) -> Iterator[Entry]:
    """Allow a change of the whole cluster for as long as the block runs, then undo the change.

    This yields and raises as `inject` does.

    Args:
        whole: describes the undo, such as restoring a checkpoint. It is written to the journal, so
            that `kubedrill heal` can run it if this process is killed.
        back: the function that runs the same undo in this process, at the end of the block.
    """
    endings.raise_if_requested()
    _require_no_leftovers(journal)
    mark = secrets.token_hex(4)
    entry = journal.entry(mark, str(whole), means="", undo=(), healed=(), whole=whole)
    block_error = None
    with endings.raising_interrupts():
        try:
            journal.write(entry)
            yield entry
        except BaseException as error:
            block_error = error
            raise
        finally:
            with interruptions.delaying_signals():
                # If writing the entry failed, the block never ran.
                if journal.has(entry) and not interruptions.is_undo_needless():
                    try:
                        back()
                    except (KubedrillError, OSError) as error:
                        raise _build_heal_error(journal, entry, error, block_error) from block_error
                    journal.remove(entry)


def heal(
    cluster: ClusterNodes,
    journal: Journal,
    tell: Tell = lambda _: None,
    whole: Callable[[ClusterUndo], None] | None = None,
    *,
    note: Tell | None = None,
) -> list[str]:
    """Undo everything in the journal, the last fault first.

    If one undo fails, the others still run.

    Args:
        whole: the function that runs a cluster-wide undo, such as restoring a checkpoint (see
            kubedrill.drill.faults.undo.whole_cluster). Without it, such entries fail.
        note: receives notices, such as where an edited file was saved. By default, they are added
            to the returned sentences.

    Returns:
        A sentence for each fault that was undone; empty if there was nothing to undo.

    Raises:
        Busy: a fault belongs to another running process; nothing was undone.
        HealFailed: at least one undo failed. The others ran all the same; the evidence has the
            result of each.
        BrokenJournal: a file of the journal cannot be read. All other faults were undone.
    """
    entries, unreadable_files = journal.read_unless_busy()
    reports: list[str] = []
    failures = []
    with interruptions.delaying_signals():
        for entry in reversed(entries):
            tell(f"healing: {entry.fault}")
            error_of_undo = _try_undo(entry, cluster, journal, note or reports.append, whole)
            if error_of_undo:
                failures.append(f"{entry.fault}: {error_of_undo}")
            else:
                reports.append(f"healed: {entry.fault}")
    if failures:
        raise HealFailed(
            "some faults could not be healed",
            cluster=journal.cluster,
            evidence=[*failures, *unreadable_files, *reports],
        )
    if unreadable_files:
        raise BrokenJournal(
            "some files of the journal cannot be read, so their faults cannot be undone",
            cluster=journal.cluster,
            evidence=[*unreadable_files, *reports],
        )
    return reports


def describe_unhealed(journal: Journal) -> list[str]:
    """Return the lines that say what `heal` must still undo; none if the journal is empty."""
    entries, _ = journal.read()
    lines = [f"not undone yet: {entry.fault}" for entry in reversed(entries)]
    return [*lines, f"to undo that: kubedrill heal --name {journal.cluster}"] if lines else []


def _require_no_leftovers(journal: Journal) -> None:
    """Raise if the journal has faults of a killed run, or files that cannot be read."""
    entries, unreadable_files = journal.read_unless_busy()
    leftovers = [entry.fault for entry in entries if entry.owner != journal.owner]
    if leftovers or unreadable_files:
        raise FaultRefused(
            "a killed run left faults in this cluster",
            evidence=[*leftovers, *unreadable_files],
            todo=[ClusterHint("run: kubedrill heal")],
        )


def _require_no_data_loss(fault: Fault, cluster: ClusterNodes, plan: Plan) -> None:
    """Raise FaultRefused if a plan evicts a node's pods, and that would delete a user's data."""
    if plan.evicts:
        from kubedrill.drill.faults import user_data

        user_data.require_evictable(cluster, plan.evicts, str(fault))


def _run_injection(cluster: ClusterNodes, plan: Plan) -> None:
    """Run the actions of `plan.inject`. Unless the plan is interruptible, signals wait for each."""
    for action in plan.inject:
        if plan.interruptible:
            perform(cluster, action)
        else:
            with interruptions.delaying_signals():
                perform(cluster, action)


def require_no_clash(cluster: ClusterNodes, *faults: Fault) -> None:
    """Raise FaultRefused if the cluster's configuration conflicts with one of these faults.

    Nothing is changed: building a fault's plans detects the conflict. A drill with several faults
    calls this first, so that it does not stop half-way.
    """
    for fault in faults:
        _list_plans_or_refuse(fault, cluster, secrets.token_hex(4))


def _list_plans_or_refuse(fault: Fault, cluster: ClusterNodes, mark: str) -> tuple[Plan, ...]:
    """Return a fault's plans. Raise FaultRefused if the cluster's configuration conflicts."""
    try:
        return fault.plans(cluster, mark)
    except SettingsClash as clash:
        raise FaultRefused(clash.what, evidence=clash.evidence, todo=clash.todo) from clash


def _require_passing_undo_checks(
    fault: Fault, cluster: ClusterNodes, plan: Plan, *, is_nested: bool
) -> None:
    """Raise FaultRefused if a check that must hold after the undo does not hold now.

    Args:
        is_nested: whether another fault of this run is in place, which may have stopped the API.
    """

    def require(check: Check) -> None:
        is_met, reason = await_before(cluster, check)
        if is_met:
            return
        # An outer fault may have stopped the API on purpose. That says nothing about this undo.
        is_excused = is_nested and _failed_for_lack_of_api(check, reason)
        if not is_excused:
            raise FaultRefused(
                f"this fault could not be undone, so it was not injected: {fault!s}",
                evidence=[f"a check of its undo fails already: {reason}"],
                todo=[ClusterHint("see what is broken: kubedrill status"), f"or {FRESH}"],
            )

    # The checks of `plan.before` have passed already.
    untested_checks = [check for check in plan.healed if check not in plan.before]
    _run_steps(require, untested_checks, at_once=plan.at_once)


def _failed_for_lack_of_api(check: Check, reason: str) -> bool:
    """Return whether a check failed only because the API did not respond."""
    uses_api = check.node == ANY_CONTROL_PLANE
    # `reason` ends with the output of kubectl, whose words these are.
    return uses_api and (client.is_connection_failure(reason) or "was refused" in reason)


def _choose_plan(fault: Fault, cluster: ClusterNodes, mark: str, *, is_nested: bool) -> Plan:
    """Return the first plan of a fault that is possible here.

    Raises:
        Unsupported: no plan is possible.
        FaultRefused: the target is broken already, or a setting of the user's is in the way.
    """
    lacks: list[needs.Lack] = []
    for plan in _list_plans_or_refuse(fault, cluster, mark):
        _require_intact_target(fault, cluster, plan)
        plan_lacks = needs.find_plan_lacks(cluster.node, plan.needs)
        if not plan_lacks:
            _require_passing_undo_checks(fault, cluster, plan, is_nested=is_nested)
            return plan
        lacks += plan_lacks
    raise _explain_lacks(fault, lacks)


def _explain_lacks(fault: Fault, lacks: list[needs.Lack]) -> Unsupported:
    """Return the error for a fault without a possible plan, with advice on what is missing."""
    unmet_needs = {lack.need for lack in lacks if lack.is_certain}
    todo = []
    if unmet_needs & needs.KERNEL_FEATURES_BY_NEED.keys():
        todo.append(needs.OTHER_KERNEL_ADVICE)
    elif needs.OWN_MACHINE in unmet_needs:
        todo.append("use VMs, on a machine that runs Linux: docs/reference/builds.md")
    return Unsupported(f"the nodes do not support this fault: {fault!s}", lacks, todo=todo)


def _require_intact_target(fault: Fault, cluster: ClusterNodes, plan: Plan) -> None:
    """Raise FaultRefused unless all checks of `plan.before` hold."""
    try:
        results = [holds(cluster, check) for check in plan.before]
    except KubedrillError as error:
        raise FaultRefused(
            f"this fault cannot be injected: {fault!s}",
            evidence=[str(error)],
            todo=[ClusterHint("see the nodes: kubedrill status")],
        ) from error
    problems = [reason for is_met, reason in results if not is_met]
    if problems:
        raise FaultRefused(
            f"this fault cannot be injected: {fault!s}",
            evidence=[f"its target is broken already: {reason}" for reason in problems],
            todo=[
                ClusterHint("see what is broken: kubedrill status"),
                ClusterHint("undo earlier faults: kubedrill heal"),
            ],
        )


def _undo_or_raise(
    entry: Entry,
    cluster: ClusterNodes,
    journal: Journal,
    tell: Tell,
    note: Tell,
    block_error: BaseException | None,
    *,
    at_once: bool,
) -> None:
    """Undo a fault at the end of its block, without interruption by signals.

    Raise HealFailed if that fails.
    """
    with interruptions.delaying_signals():
        # Nothing was written, so nothing was injected; or `down` removed the cluster.
        if not journal.has(entry):
            return
        error_of_undo = _try_undo(entry, cluster, journal, note, at_once=at_once)
        if error_of_undo:
            raise _build_heal_error(journal, entry, error_of_undo, block_error) from block_error
        tell(f"healed: {entry.fault}")


def _build_heal_error(
    journal: Journal, entry: Entry, error_of_undo: Exception, block_error: BaseException | None
) -> HealFailed:
    return HealFailed(
        f"could not heal: {entry.fault}",
        cluster=journal.cluster,
        evidence=[str(error_of_undo)],
        during=block_error,
        late=isinstance(error_of_undo, TimedOut),
    )


def _try_undo(
    entry: Entry,
    cluster: ClusterNodes,
    journal: Journal,
    note: Tell,
    whole: Callable[[ClusterUndo], None] | None = None,
    *,
    at_once: bool = False,
) -> Exception | None:
    """Run an undo, check the result, and only then remove the entry.

    Return the error if one of these steps fails.
    """

    def undo(action: Action) -> None:
        notice = mend(cluster, action)
        if notice:
            note(notice)

    try:
        if entry.whole is not None:
            if whole is None:
                raise KubedrillError("only `kubedrill heal` can undo a change of the whole cluster")
            whole(entry.whole)
        entry = older_entries.migrate(cluster, entry)
        _run_steps(undo, entry.undo, at_once=at_once)
        _run_steps(partial(verify, cluster), entry.healed, at_once=at_once)
        journal.remove(entry)
    except (KubedrillError, OSError) as error:
        return error
    return None


def _run_steps[Step](
    run_step: Callable[[Step], None], steps: Iterable[Step], *, at_once: bool
) -> None:
    """Run steps one after another, or all at the same time."""
    if at_once:
        parallel.each(run_step, steps)
        return
    for step in steps:
        run_step(step)
