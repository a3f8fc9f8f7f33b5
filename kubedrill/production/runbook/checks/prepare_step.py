"""Run the file of `--prepare`, and hand a healthy cluster with empty records to the runbook.

The preparation has a session of its own on the runbook's jump host. All that it has started must
end before the baseline, or a late reboot would count as the runbook's work.
"""

import contextlib
import shlex
from dataclasses import replace

from kubedrill.cluster.firewall import service
from kubedrill.cluster.firewall.rules import Purpose
from kubedrill.cluster.nodes.base import Node
from kubedrill.drill.judge.findings import flaws
from kubedrill.drill.judge.findings.flaws import Flaw
from kubedrill.drill.judge.verdict import Inconclusive
from kubedrill.drill.results.doubts import Doubt
from kubedrill.drill.run.lab import Lab
from kubedrill.production.runbook import loading, manifests, work
from kubedrill.production.runbook.checks import wholeness
from kubedrill.production.runbook.checks.runbook_session import RunbookSession
from kubedrill.production.runbook.preparation import HOME
from kubedrill.system import live_line
from kubedrill.system.errors import TimedOut
from kubedrill.system.terminal.console import join_first
from kubedrill.system.wait import CheckResult

# Seconds in which the cluster must be healthy after the preparation.
_HEALTH_TIMEOUT = 180
# Seconds within which a kubelet reads its manifests again, by default.
_MANIFEST_SECONDS = 20
_LEAVE_IT_WORKING = "let the preparation start again what it stops, and uncordon what it cordons"
_ON_EVERY_MACHINE = f"""\
set -e; cd {HOME}
sh log_calls.sh
{service.build_reset_script(Purpose.RUNBOOK)}
rm -f lookout.log
"""
# Ansible keeps its connections open, and a session from before would lack its user's new groups.
_ON_JUMP_HOST = """\
pkill -x ssh || true
rm -f status
truncate --size=0 tasks package-tasks output
touch units-before
"""
# Without the stop, the witness would write its last line into the new log.
_ON_SERVER = """\
systemctl stop kubedrill-witness
: >witness.log
systemctl list-units --plain --no-legend --full '*.timer' 'run-*.service' >units-before
echo '*** System restart required ***' >/run/reboot-required
systemctl start kubedrill-witness
"""


def run(lab: Lab, session: RunbookSession) -> None:
    """Run the preparation of a session that has begun, if it has one.

    Raises:
        Inconclusive: the preparation failed. The session has ended, as after any other error.
    """
    with contextlib.ExitStack() as on_error:
        on_error.callback(session.end)
        step = session.create_preparation()
        if step:
            _run_step(lab, step)
        on_error.pop_all()


def _run_step(lab: Lab, step: RunbookSession) -> None:
    name = step.name
    lab.fact("preparation", name)
    manifests_before = [manifests.read(node) for node in step.servers]
    step.run()
    has_ended_well = not step.has_broken_off
    step.await_background_jobs()
    lab.record.set_tasks(())
    if has_ended_well and step.has_broken_off:
        cure = "let it wait for its jobs, and install a program that must keep running as a service"
        problem: Flaw | None = Flaw(step.problem, cure)
    else:
        problem = _find_problem(lab, step)
    if not problem:
        step.jump_host.extend_life()
        problem = _await_health(lab, step)
    if not problem and manifests_before != [manifests.read(node) for node in step.servers]:
        # The old static pods may still have run, and looked healthy.
        lab.hold(_MANIFEST_SECONDS)
        problem = _await_health(lab, step)
    if problem:
        reason = f"the preparation {name} failed, so the runbook did not run: {problem.problem}"
        obstacle = Flaw(reason, problem.cure)
        missed = flaws.leave_undecided("the preparation succeeds", obstacle, ends_drill=True)
        lab.record.add_requirement(
            replace(missed, found={**missed.found, flaws.SIDE: "preparation"})
        )
        raise Inconclusive(reason)
    _reset_jump_host(step.jump_host.node)
    for node in step.servers:
        _reset_server(node)
    lab.note(f"the preparation {name} ran first; nothing that it did was measured")
    step.note_skipped_parts()
    lab.from_now()


def _find_problem(lab: Lab, step: RunbookSession) -> Flaw | None:
    """Return why the nodes may not be as the user wants them."""
    block = _judge_connections(lab, step)
    if step.has_broken_off and block:
        cure = "it has no network: put what it needs into its directory"
        return Flaw(f"{step.problem}; {block.problem}", cure)
    if step.has_broken_off:
        cure = f"correct {step.name}; its output is above"
        return Flaw(step.problem, cure)
    if block:
        return block
    for play, group in step.list_unknown_groups():
        problem = f'no node is in {group}, which the play "{play}" names'
        return Flaw(problem, loading.advise_on_group(group))
    if step.runbook.upgrade_to:
        for kind in step.list_unchecked_work():
            if kind in work.UPGRADE_WORK:
                return Flaw(f"it {kind.value}", "leave that to the runbook")
    return None


def _judge_connections(lab: Lab, step: RunbookSession) -> Flaw | None:
    """Record the blocked connections that the user has accepted, and describe the others."""
    targets = step.records.list_blocked_targets()
    accepted = [
        Doubt("connection", f"the firewall kept the preparation from {target}", target)
        for target in targets
        if target in lab.record.accepted_omissions
    ]
    lab.record.add_omissions(accepted)
    others = [target for target in targets if target not in lab.record.accepted_omissions]
    if not others:
        return None
    return Flaw(
        f"the firewall kept it from {join_first(others)}",
        "put what it needs into its directory; "
        f"if that does not matter, add --accept {shlex.quote(others[0])}",
    )


def _await_health(lab: Lab, step: RunbookSession) -> Flaw | None:
    """Return what stays wrong with the cluster, for which the runbook would be blamed."""
    since = step.records.start_timestamp + lab.now()

    def check_health() -> CheckResult:
        damage = [flaw.problem for flaw in step.list_lost_programs()]
        damage += wholeness.list_stopped_balancers(lab)
        if damage:
            return False, "; ".join(damage)
        boots = {
            node: step.records.start_timestamp + history.reboots[-1][1]
            for node, history in step.records.histories.items()
            if history.reboots
        }
        return wholeness.check_health(lab, boots, since)

    try:
        with live_line.waiting_for("the cluster to be healthy after the preparation"):
            lab.poll(check_health, lambda result: result, within=_HEALTH_TIMEOUT, every=2)
    except TimedOut as error:
        state = "; ".join(error.evidence)
        problem = f"the cluster was not healthy {_HEALTH_TIMEOUT} s later; {state}"
        return Flaw(problem, _LEAVE_IT_WORKING)
    cordoned = list(wholeness.list_cordoned(lab))
    if cordoned:
        return Flaw(f"it left {join_first(cordoned)} cordoned", _LEAVE_IT_WORKING)
    return None


def _reset_jump_host(node: Node) -> None:
    """Empty the records from which a runbook is judged: they hold the preparation's work."""
    node.run(["sh", "-c", _ON_EVERY_MACHINE + _ON_JUMP_HOST], timeout=60)


def _reset_server(node: Node) -> None:
    """Empty the records, and make the patches due again: the preparation may have rebooted."""
    node.run(["sh", "-c", _ON_EVERY_MACHINE + _ON_SERVER], timeout=120)
