"""Check that a Kubernetes upgrade keeps every setting that differs from the defaults.

`kubeadm upgrade` rewrites the static pod manifests and the kubelet's configuration, and so drops
hand edits.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from kubedrill.config import edits
from kubedrill.config.edits import Edit
from kubedrill.judge.findings import lost_settings
from kubedrill.kube.settings import comparison, live
from kubedrill.kube.settings.comparison import NodeState

if TYPE_CHECKING:
    from kubedrill.scenario.lab import Lab


class SettingsCheck:
    """Compares the nodes' settings before and after an upgrade. Create it before the upgrade."""

    def __init__(self, lab: Lab) -> None:
        self._lab = lab
        # By a node's short name: its non-default settings before the upgrade.
        self._settings_before = {
            node: comparison.list_non_default_settings(state)
            for node, state in self._read_nodes().items()
        }
        # Those of them that `require_kept` finds missing afterwards.
        self.lost: dict[str, list[Edit]] = {}

    def ignore_own_patches(self) -> None:
        """Exclude the edits that the user has declared to survive an upgrade in production.

        In the twin, they survive only through kubedrill's own kubeadm patches, which the user's
        upgrade procedure does not apply.
        """
        for node, node_edits in self._lab.cluster.spec.imported.edits.items():
            patched_keys = {edit.key for edit in node_edits if edit.survives}
            chosen = self._settings_before.get(node, ())
            self._settings_before[node] = [edit for edit in chosen if edit.key not in patched_keys]

    def require_kept(self) -> None:
        """Require that each node still has all the non-default settings that it had before."""
        spec = self._lab.cluster.spec
        self.lost = find_lost(self._settings_before, self._read_nodes())
        descriptions = edits.describe_all(self.lost, spec.node_keys())
        compared_count = sum(len(settings) for settings in self._settings_before.values())
        self._lab.add_requirement(lost_settings.require_none(descriptions, compared_count))
        is_twin = bool(spec.imported.like)
        if descriptions and is_twin:
            # This note explains how to declare that an edit survives.
            self._lab.note(edits.PATCH_CAVEAT)
        self._note_untested_settings()

    def _note_untested_settings(self) -> None:
        """Name the production cluster's settings that the twin does not have."""
        spec = self._lab.cluster.spec
        if spec.imported.untried:
            untried = "; ".join(spec.imported.untried)
            self._lab.note(
                f"the twin lacks these hand edits, which an upgrade drops, too: {untried}"
            )
        if spec.imported.unread:
            self._lab.note(f"not read, and so not tested: {'; '.join(spec.imported.unread)}")

    def _read_nodes(self) -> dict[str, NodeState]:
        spec = self._lab.cluster.spec
        short_names = {f"{spec.name}-{key}": key for key in spec.node_keys()}
        states = self._lab.read(lambda: live.read_nodes(self._lab.api, short_names), within=60)
        return {short_names[node]: state for node, state in states.items()}


def find_lost(
    chosen: Mapping[str, Sequence[Edit]], states: Mapping[str, NodeState]
) -> dict[str, list[Edit]]:
    """Return, by node, the settings in `chosen` that the node's present state lacks."""
    return {
        node: comparison.list_missing_edits(settings, states[node])
        for node, settings in chosen.items()
    }
