"""Keep the API server's health readable without a login, if the user turns anonymous requests off.

The kubelet's probes and the load balancer's checks have no credentials. Without this, the kubelet
kills the API server after about four minutes. All other anonymous requests are still refused.
"""

from __future__ import annotations

from typing import Any

import yaml

from kubedrill.config.component_settings import ExtraVolume, find_on_node
from kubedrill.config.spec import ClusterSpec
from kubedrill.errors import InvalidSpec

_HEALTH = ("/livez", "/readyz", "/healthz")
_OFF, _CONFIG = "anonymous-auth", "authentication-config"
_PATH = "/etc/kubernetes/kubedrill-authentication.yaml"
_EMPTY = {"apiVersion": "apiserver.config.k8s.io/v1beta1", "kind": "AuthenticationConfiguration"}


def allow(spec: ClusterSpec) -> ClusterSpec:
    """Return a configuration whose health checks work, or raise InvalidSpec if there is none."""
    flags, volumes = (
        dict(spec.extra_args.get("apiserver", {})),
        spec.extra_volumes.get("apiserver", ()),
    )
    is_off = str(flags.get(_OFF)).lower() in ("false", "f", "0")
    path = find_on_node(volumes, str(flags.get(_CONFIG, _PATH)))
    config = _parse(spec.imported.contents.get(path, ""))
    anonymous = {"enabled": False} if is_off else config.get("anonymous")
    if not isinstance(anonymous, dict):
        return spec
    allowed = list(anonymous.get("conditions") or ()) if anonymous.get("enabled") else []
    missing = [{"path": health} for health in _HEALTH if {"path": health} not in allowed]
    if not missing or (anonymous.get("enabled") and not allowed):
        return spec
    if (_CONFIG in flags and not config) or any(flag.startswith("oidc-") for flag in flags):
        raise InvalidSpec(
            f"with {_OFF}: false, the kubelet would kill the API server, "
            "whose probes have no login",
            todo=[
                f"in place of that flag, allow {', '.join(_HEALTH)} under `anonymous` in "
                f"your {_CONFIG}"
            ],
        )
    if _CONFIG not in flags:
        flags[_CONFIG], config = _PATH, dict(_EMPTY)
        volume = {
            "name": "kubedrill-authentication",
            "hostPath": _PATH,
            "mountPath": _PATH,
            "pathType": "File",
        }
        volumes = (*volumes, ExtraVolume.model_validate(volume))
    flags.pop(_OFF, None)
    text = yaml.safe_dump(
        {**config, "anonymous": {"enabled": True, "conditions": allowed + missing}}
    )
    paths = ", ".join(condition["path"] for condition in missing)
    change = (
        f"anonymous requests may read {paths}: "
        "the kubelet and the load balancer check health that way"
    )
    update = {
        "extra_args": {**spec.extra_args, "apiserver": flags},
        "extra_volumes": {**spec.extra_volumes, "apiserver": volumes},
        "imported": spec.imported.with_files({path: text}, [change]),
    }
    return spec.model_copy(update=update)


def _parse(text: str) -> dict[str, Any]:
    try:
        return dict(yaml.safe_load(text) or {})
    except (yaml.YAMLError, TypeError, ValueError):  # the API server says what is wrong with it
        return {}
