"""Check that a Kubernetes upgrade keeps every setting that differs from the defaults.

`kubeadm upgrade` rewrites the static pod manifests and the kubelet's configuration, and so drops
hand edits.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from kubedrill.cluster.config import edits
from kubedrill.cluster.config.edits import KUBELET, Edit
from kubedrill.cluster.twin.components import comparison, live
from kubedrill.cluster.twin.components.comparison import NodeState
from kubedrill.drill.judge.findings import lost_settings
from kubedrill.drill.judge.findings.omissions import DrillClaim
from kubedrill.drill.judge.requirements import mark_undecided
from kubedrill.drill.run.twins import omissions

if TYPE_CHECKING:
    from kubedrill.drill.run.lab import Lab


class SettingsCheck:
    """Compares the nodes' settings before and after an upgrade. Create it before the upgrade."""

    def __init__(self, lab: Lab) -> None:
        self._lab = lab
        lab.record.add_claim(DrillClaim.UPGRADE)
        # Whether the source would lose its edits is known only after the upgrade.
        lab.record.withdraw_omissions("edit")
        self._states_before = self._read_nodes()
        # By a node's short name: its non-default settings before the upgrade.
        self._settings_before = {
            node: comparison.list_non_default_settings(state)
            for node, state in self._states_before.items()
        }
        # Those of them that `require_kept` finds missing afterwards.
        self.lost: dict[str, list[Edit]] = {}

        spec = lab.cluster.spec
        if lacking := omissions.list_edits(omissions.find_untested_edits(spec), spec):
            names = ", ".join(edit.name for edit in lacking)
            lab.say(f"the verdict also rests on hand edits that the twin lacks: {names}")

    def ignore_own_patches(self) -> None:
        """Exclude the edits that the user has declared to survive an upgrade in production.

        In the twin, they survive only through kubedrill's own kubeadm patches, which the user's
        upgrade procedure does not apply.
        """
        edits_by_node = self._lab.cluster.spec.imported.edits
        for node, chosen in self._settings_before.items():
            patched_keys = {edit.key for edit in edits_by_node.get(node, ()) if edit.survives}
            self._settings_before[node] = [edit for edit in chosen if edit.key not in patched_keys]

    def require_kept(self, excuse: str = "") -> None:
        """Require that each node has kept its settings, and that the source would keep its own.

        With an `excuse`, which says what hindered the upgrade, a loss is undecided.
        """
        spec = self._lab.cluster.spec
        states = self._read_nodes()
        self.lost = find_lost(self._settings_before, states)
        descriptions = edits.describe_all(self.lost, spec.node_keys())
        compared_count = sum(len(settings) for settings in self._settings_before.values())
        kept = lost_settings.require_none(descriptions, compared_count)

        dropped = omissions.list_edits(self._find_dropped_in_source(states), spec)
        if excuse:
            dropped = [replace(omission, kind="untested") for omission in dropped]
        self._lab.record.add_omissions(dropped)
        if excuse and kept.state == "not met":
            kept = mark_undecided(replace(kept, proven=False), excuse)
        self._lab.record.add_requirement(kept)
        is_twin = bool(spec.imported.like)
        if is_twin and (descriptions or dropped):
            # This note explains how to declare that an edit survives.
            self._lab.note(edits.PATCH_CAVEAT)

    def _find_dropped_in_source(self, states: Mapping[str, NodeState]) -> dict[str, list[Edit]]:
        """Return the edits that the twin lacked, and that the upgrade has not given it."""
        spec = self._lab.cluster.spec
        dropped: dict[str, list[Edit]] = {}
        gained: dict[str, list[Edit]] = {}
        for node, node_edits in omissions.find_untested_edits(spec).items():
            for edit in node_edits:
                group = gained if self._has_gained(edit, node, states) else dropped
                group.setdefault(node, []).append(edit)
        for line in edits.describe_all(gained, spec.node_keys()):
            self._lab.note(f"your hand edit {line} counts as kept: the upgrade gave it to the twin")
        return dropped

    def _has_gained(self, edit: Edit, node: str, states: Mapping[str, NodeState]) -> bool:
        """Return whether a node has got an edit. For a missing node, all of its role must have."""
        is_control_plane = edit.component != KUBELET or "control" in node
        role = "control-plane" if is_control_plane else "worker"
        nodes = [node] if node in states else [key for key in states if key.startswith(role)]
        return bool(nodes) and all(
            comparison.has_gained(edit, self._states_before[key], states[key]) for key in nodes
        )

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
