"""Warn about settings that work in kubedrill's nodes but may fail on the user's real servers."""

from __future__ import annotations

from kubedrill.cluster.config.quantities import parse_duration
from kubedrill.cluster.config.spec import ClusterSpec

_GRACE_PERIOD_FIELD = "shutdownGracePeriod"
# The package unattended-upgrades limits systemd-logind's shutdown delay to this value, and its
# configuration file overrides the kubelet's. With a longer grace period, the kubelet then takes no
# inhibitor lock at all, and pods get no graceful shutdown (kubernetes/kubernetes issue 102818).
_LOGIND_SECONDS = 30
_SHUTDOWN_WARNING = (
    f"warning: {_GRACE_PERIOD_FIELD} above {_LOGIND_SECONDS} s does nothing on a server with "
    "unattended-upgrades; see whether `systemd-inhibit --list` names the kubelet on yours"
)


def add_warnings(spec: ClusterSpec) -> ClusterSpec:
    """Return the settings with any warning added to `imported.changes`, which the user sees."""
    configured = spec.extra_args.get("kubeletConfig", {}).get(_GRACE_PERIOD_FIELD)
    periods = [str(configured).strip("\"'")]  # a field's value is YAML, and may be in quotes
    for edits in spec.imported.edits.values():
        periods += [edit.value for edit in edits if edit.name == _GRACE_PERIOD_FIELD]
    is_too_long = any((parse_duration(period) or 0) > _LOGIND_SECONDS for period in periods)
    if not is_too_long or _SHUTDOWN_WARNING in spec.imported.changes:
        return spec
    imported = spec.imported.with_files({}, changes=[_SHUTDOWN_WARNING])
    return spec.model_copy(update={"imported": imported})
