"""Judge a Kubernetes upgrade by a user's runbook: final versions, version skew and settings.

A "mistake" is a flaw that would also occur in production, and fails the run. A cause that exists
only in the test cluster makes the run inconclusive instead.
"""

import contextlib

from kubedrill.cluster.config.edits import KUBELET
from kubedrill.cluster.nodes.base import KUBERNETES_ROLES
from kubedrill.cluster.nodes.nodes import filter_by_role
from kubedrill.drill.judge.findings import flaws
from kubedrill.drill.judge.findings.flaws import Flaw
from kubedrill.drill.run.lab import Lab
from kubedrill.production.runbook.checks.runbook_session import RunbookSession
from kubedrill.production.runbook.checks.settings_check import SettingsCheck
from kubedrill.production.runbook.stops import known_errors
from kubedrill.production.runbook.stops.diagnosis import SUPPLY_THE_LACK
from kubedrill.production.runbook.stops.model import FailedStep, StopCause, StopSide
from kubedrill.production.runbook.upgrades import node_packages, problems
from kubedrill.production.runbook.upgrades.node_packages import NodePackages
from kubedrill.production.runbook.upgrades.offer import UpgradeOffer
from kubedrill.production.runbook.upgrades.problems import UpgradedNode
from kubedrill.system.errors import KubedrillError


class UpgradeCheck:
    """The upgrade of one runbook. Create this before the runbook starts."""

    def __init__(self, lab: Lab, session: RunbookSession, offer: UpgradeOffer) -> None:
        self._lab = lab
        self._session = session
        self._offer = offer
        self._settings = SettingsCheck(lab)
        self._settings.ignore_own_patches()

    def explain_stop(self, step: FailedStep) -> StopCause | None:
        """Return the cause of a failed step, if it is one that only an upgrade has."""
        nodes = self._read_nodes()
        failed_nodes = [node for node in nodes if node.name in step.nodes or not step.nodes]
        cause = problems.explain_error(step.error, failed_nodes, self._offer.old, self._offer.new)
        return cause or problems.explain_failed_api_call(step.error, nodes, self._session.ended_at)

    def require_upgraded(self, *, is_healthy: bool) -> None:
        """Require the new version everywhere, reached in the right order, with no setting lost.

        Versions and settings are checked only if the runbook has run to its end, and the cluster
        `is_healthy`. Packages without `apt-mark hold` cause a warning.
        """
        lab = self._lab
        session = self._session
        nodes = self._read_nodes()
        skews = problems.list_skews(nodes, session.log)
        text = "no kubelet is ever newer than its API servers"
        block = session.describe_block()
        if skews and block:  # the blocked step may have been the upgrade of that server
            session.add_undecided(text, f"{skews[0].problem}, but {block}", SUPPLY_THE_LACK)
        else:
            lab.record.add_requirement(flaws.require_none(text, skews, "none was"))
        if is_healthy and not session.has_broken_off:
            self._require_new_version(nodes)
            self._require_settings(nodes)
        early_kubelets = problems.describe_early_kubelets(nodes, session.log)
        if early_kubelets:
            lab.omit(early_kubelets, "early-kubelet", "untested" if block else "harm")
        self._warn_of_unheld_packages(nodes)

    def _warn_of_unheld_packages(self, nodes: list[UpgradedNode]) -> None:
        unheld = []
        for node in nodes:
            if node.packages.unheld:
                unheld.append(f"{', '.join(node.packages.unheld)} on {node.name}")
        if unheld:
            self._lab.note(
                "warning: the next OS patch could upgrade what is left without a hold: "
                f"{'; '.join(unheld)}"
            )

    def _require_new_version(self, nodes: list[UpgradedNode]) -> None:
        """Require the new version of each program of Kubernetes that ran before."""
        text = f"all nodes run Kubernetes {self._offer.new}"
        not_restarted, outdated = problems.list_old_programs(
            nodes, self._offer.new, self._session.log
        )
        session = self._session
        # The runbook went on after each error, so any part of its output may tell the cause.
        cause = problems.explain_error(session.output, nodes, self._offer.old, self._offer.new)
        block = session.describe_block()
        # Nothing that the nodes lack keeps a runbook from restarting a kubelet.
        excuse = block if not_restarted else block or known_errors.find_excuse(session.output)
        old_programs = [*not_restarted, *outdated]
        if old_programs and excuse:
            session.add_undecided(text, f"{old_programs[0].problem}, but {excuse}", SUPPLY_THE_LACK)
        elif outdated and not not_restarted and cause and cause.side is not StopSide.PRODUCTION:
            session.add_undecided(text, f"{outdated[0].problem}, but {cause.problem}", cause.cure)
        else:
            is_explained = outdated and cause and cause.side is StopSide.PRODUCTION
            mistakes = [Flaw(cause.problem, cause.cure)] if cause and is_explained else []
            all_flaws = [*not_restarted, *mistakes, *outdated]
            self._lab.record.add_requirement(
                flaws.require_none(text, all_flaws, "all their programs do")
            )

    def _require_settings(self, nodes: list[UpgradedNode]) -> None:
        """Require that no setting was lost. For lost ones, note which task rewrote the file."""
        self._settings.require_kept(excuse=self._session.find_hindrance())
        by_name = {node.name: node for node in nodes}
        for short_name, edits in self._settings.lost.items():
            node = by_name[f"{self._lab.cluster.spec.name}-{short_name}"]
            for component in dict.fromkeys(edit.component for edit in edits):
                file = node_packages.KUBELET_SETTINGS if component == KUBELET else component
                written_at = node.packages.written.get(file)
                if written_at is not None:
                    moment = self._session.log.describe_moment((written_at, written_at))
                    self._lab.note(
                        f"the settings of {component} on {node.name} were written anew {moment}"
                    )

    def _read_nodes(self) -> list[UpgradedNode]:
        """Return each node with its history and packages. kubeadm upgrades no external etcd."""
        session = self._session
        session.records.read_histories()
        nodes = []
        for node in filter_by_role(session.servers, *KUBERNETES_ROLES):
            packages = NodePackages()
            with contextlib.suppress(KubedrillError):  # the node is down
                packages = node_packages.read(node, session.records.start_timestamp)
            history = session.records.histories[node.name]
            nodes.append(UpgradedNode(node.name, node.role, node.address, history, packages))
        return nodes
