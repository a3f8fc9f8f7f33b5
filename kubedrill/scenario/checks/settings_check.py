"""Check that every setting that somebody chose outlives an upgrade."""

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
        self._chosen = {key: comparison.list_chosen(state) for key, state in self._read().items()}
        # By the key of a node, what `require_kept` has found.
        self.lost: dict[str, list[Edit]] = {}

    def ignore_own_patches(self) -> None:
        """Leave out the edits that survive in production,
        and that only kubedrill's patches keep in the twin.
        """
        for key, of_node in self._lab.cluster.spec.imported.edits.items():
            patched = {edit.key for edit in of_node if edit.survives}
            self._chosen[key] = [
                edit for edit in self._chosen.get(key, ()) if edit.key not in patched
            ]

    def require_kept(self) -> None:
        """Require that each node still runs with all settings that were not its defaults."""
        spec = self._lab.cluster.spec
        self.lost = find_lost(self._chosen, self._read())
        lost = edits.describe_all(self.lost, spec.node_keys())
        compared = sum(map(len, self._chosen.values()))
        self._lab.add_requirement(lost_settings.require_none(lost, compared))
        if lost and spec.imported.like:
            self._lab.note(edits.LIKE_A_PATCH)
        if spec.imported.untried:
            untried = "; ".join(spec.imported.untried)
            self._lab.note(
                f"the twin lacks these hand edits, which an upgrade drops, too: {untried}"
            )
        if spec.imported.unread:
            self._lab.note(f"not read, and so not tested: {'; '.join(spec.imported.unread)}")

    def _read(self) -> dict[str, NodeState]:
        spec = self._lab.cluster.spec
        keys = {f"{spec.name}-{key}": key for key in spec.node_keys()}
        states = self._lab.read(lambda: live.read_nodes(self._lab.api, keys), within=60)
        return {keys[node]: state for node, state in states.items()}


def find_lost(
    chosen: Mapping[str, Sequence[Edit]], now: Mapping[str, NodeState]
) -> dict[str, list[Edit]]:
    """Return the settings that each node had, and has no longer."""
    return {node: comparison.list_missing(before, now[node]) for node, before in chosen.items()}
