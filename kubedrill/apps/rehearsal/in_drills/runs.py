"""Watch an installed application during each drill on its cluster."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial

from kubedrill.apps.rehearsal.evidence import RowKind, TableRow
from kubedrill.apps.rehearsal.in_drills import pod_fates
from kubedrill.apps.rehearsal.in_drills.pod_fates import PodFate
from kubedrill.apps.rehearsal.install import installation
from kubedrill.apps.rehearsal.install.installation import Installed
from kubedrill.apps.rehearsal.install.startup import Startup
from kubedrill.apps.rehearsal.judge import limits, measured_row
from kubedrill.apps.rehearsal.plan.rehearsal_plan import RehearsalPlan
from kubedrill.apps.rehearsal.play import pod_history
from kubedrill.apps.rehearsal.play.application import Application
from kubedrill.cluster.config import versions
from kubedrill.cluster.config.omission import RunOmission
from kubedrill.cluster.manifests import readiness
from kubedrill.cluster.manifests.sources.files import SETTINGS_FILE
from kubedrill.drill.judge.verdict import Inconclusive
from kubedrill.drill.results.run import Sample
from kubedrill.drill.run import Scenario
from kubedrill.drill.run.extension import Extension, RunOptions
from kubedrill.drill.run.lab import Lab
from kubedrill.drill.run.probe_limits import UserLimit
from kubedrill.drill.run.user_services.watching import Watching

_KEYS_NOTE = f"with --apply, flags such as --timeout and --needs are keys of a {SETTINGS_FILE}"


def watch_services(watching: Watching, plan: RehearsalPlan) -> Watching:
    """Return what is watched with the application's Services. Raise if a limit is invalid."""
    services = (*plan.rows.probe_pod_requests.values(), *watching.services)
    accepted = tuple(dict.fromkeys([*watching.accepted, *plan.limits.accepted_omissions]))
    watching = replace(watching, services=services, accepted=accepted)
    watching.parse_limits()
    return watching


@dataclass(frozen=True)
class FailedInstallation(Extension):
    """Ends each run before its drill. The run's report has the cause, and the nodes' logs."""

    error: Exception

    def adapt_drill(self, drill: Scenario) -> Scenario:
        def body(lab: Lab) -> None:
            lab.note(_KEYS_NOTE)
            raise Inconclusive(f"the application did not start: {self.error}")

        return _with_body(drill, body)

    def adapt_run(self, options: RunOptions) -> RunOptions:
        return replace(options, watching=Watching(accepted=options.watching.accepted))


@dataclass(frozen=True)
class InstalledApplication(Extension):
    """Adds the application's Services to each run, and says which of its pods were tested.

    Args:
        omissions: those of the installation, which each report repeats, as it does the `notes`.
    """

    installed: Installed
    omissions: Sequence[RunOmission]
    notes: Sequence[str]
    has_upgrade_runbook: bool

    def adapt_run(self, options: RunOptions) -> RunOptions:
        return replace(options, watching=watch_services(options.watching, self.installed.plan))

    def adapt_drill(self, drill: Scenario) -> Scenario:
        def body(lab: Lab) -> object:
            application, startup = self._begin(lab, drill)
            with pod_history.record_pods(lab, application.selector, application.history):
                result = drill.body(lab)
                _record_hits(lab, application, drill)
            _require_return(lab, application, startup)
            return result

        return _with_body(drill, body)

    def _begin(self, lab: Lab, drill: Scenario) -> tuple[Application, Startup]:
        for note in self.notes:
            lab.note(note)
        for omission in self.omissions:
            lab.omit(omission.text, omission.name, omission.kind)
        upgrades = self.has_upgrade_runbook or drill.needs.get("kubernetes") == versions.PREVIOUS
        if upgrades and self.installed.has_edited_api_servers:
            raise Inconclusive(
                "the API servers have flags with which they adapt the chart's pods, and the "
                "upgrade would drop these; give --apply the output of `helm template`"
            )
        _add_limits_of_file(lab, self.installed.plan)
        application, startup = installation.resume(lab, self.installed)
        application.watch(self.installed.plan.rows, sources={})
        for row in application.rows.filter_by_kind(RowKind.HEALTH):
            lab.monitor.sample_filters[row.probe_name] = partial(_filter_checks, application, row)
        return application, startup


def _with_body(drill: Scenario, body: Callable[[Lab], object]) -> Scenario:
    return replace(drill, body=body)


def _filter_checks(
    application: Application, row: TableRow, samples: Sequence[Sample]
) -> list[Sample]:
    """Return the samples of a health check, without those that a stopping pod is right to fail."""
    pods = [pod for pod in application.list_pod_histories() if row.name in pod.rows]
    return list(measured_row.classify_failures(row, samples, pods))


def _add_limits_of_file(lab: Lab, plan: RehearsalPlan) -> None:
    """Add the limits of rehearse.yaml, except those that `--within` replaces."""
    user_limits = lab.probe_limits.user_limits
    replaced = {(limit.probe, limit.kind) for limit in user_limits}
    for row, probe in plan.rows.probe_pod_requests.items():
        for kind, at_most in limits.list_given(plan.limits, row, event="").items():
            if (probe.probe_name, kind) not in replaced:
                user_limits.append(UserLimit(probe.probe_name, kind, at_most))


def _record_hits(lab: Lab, application: Application, drill: Scenario) -> None:
    """Say what has happened to each pod. What the drill has not tested keeps it from passing."""
    samples = lab.monitor.samples()
    rows = application.rows
    probes = {probe.probe_name for probe in rows.probe_pod_requests.values()}
    sampled = [probe_samples for probe_samples in samples.values() if probe_samples]
    if not sampled or not probes <= samples.keys():
        text = f"{drill.name} has sent no requests from pods, so the application was not measured"
        lab.omit(text, "application")
        return
    start = min(probe_samples[0].start for probe_samples in sampled)
    end = max(probe_samples[-1].end for probe_samples in sampled)
    services = lab.internal.services
    pods = [pod for pod in application.list_pod_histories() if pod.rows]
    fates = pod_fates.find(pods, (start, end), services.watched.hit_nodes)
    shorten = lab.monitor.recorder.shorten_node_name
    for note in pod_fates.summarize(fates, shorten):
        lab.note(note)
    lab.fact("pods of the application", "\n".join(pod_fates.describe_each(fates, shorten)))
    # The lab names a spared Service by itself.
    if services.must_be_hit or services.watched.was_asked_for_target:
        hit_rows = {row for pod, fate in fates if fate is not PodFate.SPARED for row in pod.rows}
        for row in rows.filter_by_kind(RowKind.PODS):
            if row.name not in hit_rows:
                lab.omit(f"no pod of {row.service} was hit", f"spared:{row.service}")


def _require_return(lab: Lab, application: Application, startup: Startup) -> None:
    """Require that all workloads are ready again, unless the run has failed already."""
    has_failed = any(requirement.state == "not met" for requirement in lab.requirements)
    if has_failed or lab.internal.is_judged_broken:
        return
    text = "all workloads of the application are ready again"
    lab.from_now()
    within = application.timeout
    if lab.require_seen(text, application.inventory, readiness.all_ready, within=within):
        startup.judge_running_jobs()
