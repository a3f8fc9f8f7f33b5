"""Watch an installed application during each drill on its cluster."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from kubedrill.apps.rehearsal.install import installation
from kubedrill.apps.rehearsal.install.installation import Installed
from kubedrill.apps.rehearsal.install.site import Site
from kubedrill.apps.rehearsal.play import drill_player
from kubedrill.cluster.config import versions
from kubedrill.cluster.manifests.sources.files import SETTINGS_FILE
from kubedrill.drill.judge.verdict import Inconclusive
from kubedrill.drill.results.doubts import Doubt
from kubedrill.drill.run import Scenario
from kubedrill.drill.run.extension import Extension, RunOptions
from kubedrill.drill.run.lab import Lab
from kubedrill.drill.run.user_services.watching import Watching

_KEYS_NOTE = f"with --apply, flags such as --timeout and --needs are keys of a {SETTINGS_FILE}"


@dataclass(frozen=True)
class FailedInstallation(Extension):
    """Ends each run before its drill. The run's report has the cause, and the nodes' logs."""

    error: Exception

    def adapt_drill(self, drill: Scenario) -> Scenario:
        def body(lab: Lab) -> None:
            lab.note(_KEYS_NOTE)
            raise Inconclusive(f"the application did not start: {self.error}")

        return replace(drill, body=body)

    def adapt_run(self, options: RunOptions) -> RunOptions:
        return replace(options, watching=Watching(accepted=options.watching.accepted))


@dataclass(frozen=True)
class InstalledApplication(Extension):
    """Measures the application in each run.

    Args:
        omissions: those of the installation, which each report repeats, as it does the `notes`.
    """

    installed: Installed
    site: Site
    omissions: Sequence[Doubt]
    notes: Sequence[str]
    has_upgrade_runbook: bool

    def adapt_run(self, options: RunOptions) -> RunOptions:
        names = [*options.watching.accepted, *self.installed.plan.accepted_omissions]
        watching = replace(options.watching, accepted=tuple(dict.fromkeys(names)))
        return replace(options, watching=watching)

    def adapt_drill(self, drill: Scenario) -> Scenario:
        def body(lab: Lab) -> object:
            self._begin(lab, drill)
            with installation.measure_in_drill(lab, self.installed, self.site, drill) as installed:
                return drill_player.play(lab, installed, drill)

        return replace(drill, body=body)

    def _begin(self, lab: Lab, drill: Scenario) -> None:
        for note in self.notes:
            lab.note(note)
        for omission in self.omissions:
            lab.add_omission(omission)
        upgrades = self.has_upgrade_runbook or drill.needs.get("kubernetes") == versions.PREVIOUS
        if upgrades and self.installed.has_edited_api_servers:
            raise Inconclusive(
                "the API servers have flags with which they adapt the chart's pods, and the "
                "upgrade would drop these; give --apply the output of `helm template`"
            )
