"""Check that an upgrade keeps every setting that differs from the defaults."""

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
    """The settings of all nodes, as the API shows them when this object is created."""

    def __init__(self, lab: Lab) -> None:
        self._lab = lab
        # Both map a node's short name to settings: those that differ from the defaults now, and
        # those that `require_kept` has missed afterwards.
        self._chosen = {
            node: comparison.list_chosen(state) for node, state in self._read_nodes().items()
        }
        self.lost: dict[str, list[Edit]] = {}

    def ignore_own_patches(self) -> None:
        """Do not check the edits that would survive an upgrade in production.

        In the twin, only kubedrill's own patches keep those edits.
        """
        for node, node_edits in self._lab.cluster.spec.imported.edits.items():
            patched_keys = {edit.key for edit in node_edits if edit.survives}
            chosen = self._chosen.get(node, ())
            self._chosen[node] = [edit for edit in chosen if edit.key not in patched_keys]

    def require_kept(self) -> None:
        """Require that each node still runs with all settings that were not its defaults."""
        spec = self._lab.cluster.spec
        self.lost = find_lost(self._chosen, self._read_nodes())
        descriptions = edits.describe_all(self.lost, spec.node_keys())
        compared_count = sum(len(settings) for settings in self._chosen.values())
        self._lab.add_requirement(lost_settings.require_none(descriptions, compared_count))
        if descriptions and spec.imported.like:
            self._lab.note(edits.LIKE_A_PATCH)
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
    """Return the settings that each node had, and has no longer."""
    return {
        node: comparison.list_missing(settings, states[node]) for node, settings in chosen.items()
    }
