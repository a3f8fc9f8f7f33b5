"""Judge a Kubernetes upgrade by a user's runbook: final versions, version skew and settings.

A "mistake" is a flaw that would also occur in production, and fails the run. A cause that exists
only in the test cluster makes the run inconclusive instead.
"""

from __future__ import annotations

import contextlib

from kubedrill.config.edits import KUBELET
from kubedrill.errors import KubedrillError
from kubedrill.judge.findings import flaws
from kubedrill.judge.findings.flaws import Flaw
from kubedrill.providers.base import KUBERNETES_ROLES
from kubedrill.providers.nodes import filter_by_role
from kubedrill.runbooks.upgrades import node_packages, problems
from kubedrill.runbooks.upgrades.node_packages import NodePackages
from kubedrill.runbooks.upgrades.offer import UpgradeOffer
from kubedrill.runbooks.upgrades.problems import FailureCauses, UpgradedNode
from kubedrill.scenario.checks.runbook_session import RUNS_TO_ITS_END, RunbookSession
from kubedrill.scenario.checks.settings_check import SettingsCheck
from kubedrill.scenario.lab import Lab


class UpgradeCheck:
    """The upgrade of one runbook. Create this before the runbook starts."""

    def __init__(self, lab: Lab, session: RunbookSession, offer: UpgradeOffer) -> None:
        self._lab = lab
        self._session = session
        self._offer = offer
        self._settings = SettingsCheck(lab)
        self._settings.ignore_own_patches()

    def judge_aborted_runbook(self) -> None:
        """Judge a runbook that stopped with an error: fail it only for a mistake of its own."""
        session = self._session
        failure = session.find_failure()
        nodes = self._read_nodes()
        api_restart = problems.explain_failed_api_call(session.output, nodes, session.ended_at)
        if failure:
            nodes = [node for node in nodes if node.name == failure.node]
            place = f'the task "{failure.task}" failed on {failure.node}'
        else:
            moment = session.log.describe_moment((session.ended_at, session.ended_at))
            place = f"it broke off {moment}"
        causes = self._diagnose(nodes)
        if causes.mistakes:
            first, *others = causes.mistakes
            located_mistakes = [Flaw(f"{place}: {first.problem}", first.cure), *others]
            self._lab.add_requirement(flaws.require_none(RUNS_TO_ITS_END, located_mistakes, ""))
        else:
            reasons = filter(None, [session.problem, api_restart, causes.excuse])
            session.add_undecided(RUNS_TO_ITS_END, "; ".join(reasons))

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
            session.add_undecided(text, f"{skews[0].problem}, but {block}")
        else:
            lab.add_requirement(flaws.require_none(text, skews, "none was"))
        if is_healthy and not session.has_broken_off:
            self._require_new_version(nodes)
            self._require_settings(nodes)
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
        causes = self._diagnose(nodes) if outdated else FailureCauses()
        block = self._session.describe_block()
        if not_restarted and block:
            self._session.add_undecided(text, f"{not_restarted[0].problem}, but {block}")
        # Nothing that the nodes lack keeps a runbook from restarting a kubelet.
        elif causes.excuse and not not_restarted:
            self._session.add_undecided(text, f"{outdated[0].problem}, but {causes.excuse}")
        else:
            all_flaws = [*not_restarted, *causes.mistakes, *outdated]
            text_if_met = "all their programs do"
            self._lab.add_requirement(flaws.require_none(text, all_flaws, text_if_met))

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

    def _diagnose(self, nodes: list[UpgradedNode]) -> FailureCauses:
        block = self._session.describe_block()
        if block:
            return FailureCauses(excuse=block)
        return problems.diagnose(self._session.output, nodes, self._offer.old, self._offer.new)

    def _read_nodes(self) -> list[UpgradedNode]:
        """Return each node with its history and packages. kubeadm upgrades no external etcd."""
        session = self._session
        session.read_histories()
        nodes = []
        for node in filter_by_role(session.servers, *KUBERNETES_ROLES):
            packages = NodePackages()
            with contextlib.suppress(KubedrillError):  # the node is down
                packages = node_packages.read(node, session.start_timestamp)
            history = session.histories[node.name]
            nodes.append(UpgradedNode(node.name, node.role, node.address, history, packages))
        return nodes
