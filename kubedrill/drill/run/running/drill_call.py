"""Call a drill's function, and turn whatever ends it into an `Ending`."""

from collections.abc import Sequence
from dataclasses import replace

from kubedrill.cluster.kube.components.static_manifest import SettingsClash
from kubedrill.cluster.operate.membership.drain import DrainFailed
from kubedrill.drill.faults.errors import FaultRefused, HealFailed
from kubedrill.drill.judge.findings.omissions import DrillClaim
from kubedrill.drill.judge.limits import DOWNTIME
from kubedrill.drill.judge.services.record import ProbeLimit, ServicesRecord
from kubedrill.drill.judge.verdict import (
    INTERRUPTED,
    Ending,
    Inconclusive,
    InterruptedWithResults,
    Unmet,
)
from kubedrill.drill.results.doubts import Doubt, DoubtKind
from kubedrill.drill.run import Scenario, timeouts
from kubedrill.drill.run.lab import Lab
from kubedrill.drill.run.lab_parts import entering
from kubedrill.drill.run.output import mistakes
from kubedrill.drill.run.user_services import service_record
from kubedrill.drill.run.user_services.watching import Watching
from kubedrill.system.check_results import VacuousCheck
from kubedrill.system.errors import KubedrillError


def call(drill: Scenario, lab: Lab, watching: Watching) -> Ending:
    """Call a drill's function, and return how it ended."""
    try:
        with entering.recording() as calls:
            ending = _call_body(drill, lab, watching)
        if ending.error:
            lab.record.notice_failure(ending.error)
    except KeyboardInterrupt:
        return INTERRUPTED
    return _check_faults_began(drill, lab, calls, ending)


def _call_body(drill: Scenario, lab: Lab, watching: Watching) -> Ending:
    lab.services.target = watching.target
    lab.record.accept(watching.accepted)
    lab.probe_limits.user_limits = [
        ProbeLimit(limit.probe_name, limit.kind or DOWNTIME, limit.seconds)
        for limit in watching.parse_limits()
    ]
    lab.services.declare(ServicesRecord(saved_grace=service_record.measure_saved_grace(drill, lab)))
    lab.internal.is_users_drill = drill.is_users
    try:
        _claim_control_plane(drill, lab)
        for service in watching.services:
            lab.services.add(service)
        _reject_false_result(drill.body(lab))
    except InterruptedWithResults:
        return Ending(is_interrupted=True)
    except (Unmet, DrainFailed) as error:
        return _end_with_failure(lab, error)
    except Inconclusive as error:
        return Ending.of(error)
    except VacuousCheck as error:
        # A `VacuousCheck` is a mistake in the drill's code.
        return Ending.of(Inconclusive(f"{mistakes.locate(error)}: {error}"))
    except (FaultRefused, SettingsClash) as error:
        return _end_inconclusively(lab, f"refused: {error}")
    except HealFailed as error:
        # The undo failed while Ctrl-C was being handled. The interruption must still end the
        # program.
        if isinstance(error.during, KeyboardInterrupt):
            lab.say(f"the heal failed: {error}")
            raise error.during from error
        first_error = _find_error_before_undos(error)
        if isinstance(first_error, Unmet | DrainFailed):
            _end_with_failure(lab, first_error)
        ending = _end_inconclusively(lab, f"the heal failed: {error}")
        return replace(ending, late=error.late)
    except KubedrillError as error:
        ending = _end_inconclusively(lab, f"the drill broke off: {error}")
        return replace(ending, wait=timeouts.find_wait(error, lab.now()))
    return Ending()


def _claim_control_plane(drill: Scenario, lab: Lab) -> None:
    """Record that a drill restarts or stops API servers. End it if production cannot bear that."""
    if drill.endpoint or not drill.reuse:
        lab.record.claims.add(DrillClaim.CONTROL_PLANE)
    for omission in lab.record.omissions:
        is_open = omission.name not in lab.record.accepted_omissions
        if drill.endpoint and omission.kind == "load-balancer" and is_open:
            raise Inconclusive(omission.text)


def _check_faults_began(
    drill: Scenario, lab: Lab, calls: Sequence[entering.FaultCall], ending: Ending
) -> Ending:
    """Return the drill's ending; an inconclusive one if `lab.fault` was called without `with`."""
    unentered_calls = [call for call in calls if not call.entered]
    if unentered_calls and not ending.doubt:
        first = unentered_calls[0]
        mistake = f"{first.function}(...) breaks nothing; put `with` before it"
        return Ending.of(Inconclusive(f"{first.file}, line {first.line}: {mistake}"))
    if not calls and not ending.error and drill.is_users:
        lab.note("this drill has injected no fault")
    return ending


def _end_with_failure(lab: Lab, error: Unmet | DrainFailed) -> Ending:
    lab.record.add_failure(error)
    wait = timeouts.find_wait(error, lab.now())
    return Ending(str(error), wait=wait, is_after_sampling=lab.internal.has_verified)


def _find_error_before_undos(error: BaseException | None) -> BaseException | None:
    """Return the error that ended a block, however many undos have failed after it."""
    while isinstance(error, HealFailed):
        error = error.during
    return error


def _end_inconclusively(lab: Lab, reason: str) -> Ending:
    ending = Ending(is_after_sampling=lab.internal.has_verified)
    return ending.with_doubt(Doubt(DoubtKind.BROKEN, reason))


def _reject_false_result(result: object) -> None:
    """Raise if a drill returns False or (False, why), as if it were a check."""
    truth_value = result[0] if isinstance(result, tuple) and result else result
    if truth_value is False:
        raise Inconclusive(
            f"the drill returned {result}, which judges nothing; give that to lab.require"
        )
