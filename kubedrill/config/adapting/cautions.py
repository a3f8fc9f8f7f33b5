"""Warn of settings that work in kubedrill's nodes, and may not work on real servers. Pure."""

from __future__ import annotations

from kubedrill.config.quantities import parse_duration
from kubedrill.config.spec import ClusterSpec

_SHUTDOWN = "shutdownGracePeriod"
# unattended-upgrades limits logind's delay to this, and its file wins over the kubelet's. The
# kubelet then takes no lock at all (kubernetes/kubernetes issue 102818).
_LOGIND_SECONDS = 30
_SHUTDOWN_WARNING = (
    f"warning: {_SHUTDOWN} above {_LOGIND_SECONDS} s does nothing on a server with "
    "unattended-upgrades; see whether `systemd-inhibit --list` names the kubelet on yours"
)


def add_warnings(spec: ClusterSpec) -> ClusterSpec:
    """Return a configuration with its warnings among the changes that users are told of."""
    periods = [spec.extra_args.get("kubeletConfig", {}).get(_SHUTDOWN)]
    for edits in spec.imported.edits.values():
        periods += [edit.value for edit in edits if edit.name == _SHUTDOWN]
    is_too_long = any(parse_duration(str(period)) > _LOGIND_SECONDS for period in periods)
    if not is_too_long or _SHUTDOWN_WARNING in spec.imported.changes:
        return spec
    imported = spec.imported.with_files({}, changes=[_SHUTDOWN_WARNING])
    return spec.model_copy(update={"imported": imported})
