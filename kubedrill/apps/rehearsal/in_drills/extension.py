"""Install the application of `--apply` on each new cluster, before its first drill."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from kubedrill.apps.rehearsal.in_drills.flags import ApplicationFlags
from kubedrill.apps.rehearsal.in_drills.runs import FailedInstallation, InstalledApplication
from kubedrill.apps.rehearsal.install import installation, site
from kubedrill.cluster.config.node_kinds import CONTAINERS, KINDS
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.firewall import gaps
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.judge.verdict import Inconclusive, Unmet
from kubedrill.drill.run import Scenario, runner
from kubedrill.drill.run.extension import Extension
from kubedrill.system.errors import KubedrillError
from kubedrill.system.terminal.console import Console


@dataclass(frozen=True)
class ApplicationExtension(Extension):
    """The extension of `--apply`. It is only for new clusters: nothing is ever removed.

    Args:
        has_upgrade_runbook: whether the drills run a runbook that upgrades the cluster.
    """

    flags: ApplicationFlags
    has_upgrade_runbook: bool = False

    def adapt_needs(self, drill: Scenario, settings: Mapping[str, Any]) -> Scenario:
        """Give the cluster a firewall, unless its settings already say what it may reach."""
        if settings.get("reach") is not None:
            return drill
        provider = settings.get("provider") or drill.needs.get("provider", CONTAINERS)
        # Without a firewall the setting is invalid, and `require_supported` has the better words.
        if not KINDS[provider].has_firewall:
            return drill
        return replace(drill, needs={**drill.needs, "reach": ()})

    def require_supported(self, drill: Scenario, spec: ClusterSpec) -> None:
        # `up` examines the network plugin.
        gaps.require_none(spec, (), spec.reach or ())

    def prepare_cluster(self, cluster: Cluster, console: Console) -> Sequence[Extension]:
        """Install the application. If that fails, each run on the cluster reports why."""
        with runner.setting_up(cluster, console) as lab:
            try:
                plan = self.flags.read_plan(cluster.spec.version())
                console.say("installing the application")
                drill_site = site.prepare_for_drills(plan, cluster, console)
                installed = installation.install_for_drills(lab, plan, drill_site)
            except (Unmet, Inconclusive, KubedrillError) as error:
                return [FailedInstallation(error)]
            omissions = tuple(lab.record.omissions)
            notes = tuple(lab.record.notes)
        return [
            InstalledApplication(installed, drill_site, omissions, notes, self.has_upgrade_runbook)
        ]
