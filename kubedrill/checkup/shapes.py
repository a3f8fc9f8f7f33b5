"""Check the fields that rules read. The API does that for a cluster's objects, but nobody has for files. Pure."""

from __future__ import annotations

import re
from typing import Any

# A shape is a type, a pattern for a number or a text, a list of one shape, or keys with their shapes. '!' marks a key
# that is required, and '*' stands for any key.
_SHARE, _PORT, _TEXT = re.compile(r"\d{1,9}%?"), (int, str), re.compile(r".*", re.DOTALL)
_LABELS = {"*": _TEXT}
_ABOUT = {"labels": _LABELS, "annotations": _LABELS}
_SELECTOR = {
    "matchLabels": _LABELS,
    "matchExpressions": [{"key!": str, "operator!": re.compile("In|NotIn|Exists|DoesNotExist"), "values": [_TEXT]}],
}
_PROBE = {
    "httpGet": {"port": _PORT, "path": str, "httpHeaders": [{"name!": str, "value": _TEXT}]},
    "tcpSocket": {"port": _PORT},
    "grpc": {"port": int, "service": str},
    "exec": {"command": [_TEXT]},
}
_CONTAINER = {
    "name!": str,
    "command": [_TEXT],
    "args": [_TEXT],
    "env": [dict],
    "ports": [{"containerPort!": int, "name": str, "protocol": str}],
    "resources": {"requests": dict, "limits": dict},
    "volumeMounts": [{"name!": str, "mountPath!": str}],
    "lifecycle": dict,
    **dict.fromkeys(("readinessProbe", "livenessProbe", "startupProbe"), _PROBE),
}
_POD = {
    "containers!": [_CONTAINER],
    "initContainers": [_CONTAINER],
    "volumes": [{"name!": str, "persistentVolumeClaim": {"claimName!": str}, "*": dict}],
    "nodeName": str,
    "nodeSelector": _LABELS,
    "affinity": {"*": {"preferredDuringSchedulingIgnoredDuringExecution": [dict]}},
    "topologySpreadConstraints": [{"topologyKey!": str}],
    "terminationGracePeriodSeconds": int,
}
_STRATEGY = {"type": str, "rollingUpdate": {"maxUnavailable": _SHARE, "maxSurge": _SHARE}}
_WORKLOAD = {
    "replicas": int,
    "selector": _SELECTOR,
    "serviceName": str,
    "ordinals": {"start": int},
    "strategy": _STRATEGY,
    "updateStrategy": _STRATEGY,
    "template!": {"metadata!": _ABOUT, "spec!": _POD},
    "volumeClaimTemplates": [{"metadata!": {"name!": str}}],
}
_TARGET = {"kind!": str, "name!": str}
_BACKEND = {"service": {"name!": str}}
METADATA = {"namespace": str, "ownerReferences": [_TARGET], "managedFields": [dict], **_ABOUT}
# The spec of each kind that rules read, by its API groups.
SPECS: dict[tuple[str, str], Any] = {
    **{(group, kind): _WORKLOAD for group in ("apps", "extensions") for kind in ("Deployment", "DaemonSet")},
    ("apps", "StatefulSet"): _WORKLOAD,
    ("", "Service"): {"selector": _LABELS, "ports": [{"port!": int, "targetPort": _PORT, "name": str}]},
    ("", "Pod"): _POD,
    ("", "ResourceQuota"): {"hard": dict},
    ("policy", "PodDisruptionBudget"): {"selector": _SELECTOR, "minAvailable": _SHARE, "maxUnavailable": _SHARE},
    ("autoscaling", "HorizontalPodAutoscaler"): {"scaleTargetRef!": _TARGET, "minReplicas": int, "maxReplicas!": int},
    ("keda.sh", "ScaledObject"): {"scaleTargetRef!": {"kind": str, "name!": str}, "minReplicaCount": int},
    ("batch", "CronJob"): {"jobTemplate!": {"spec!": {"template!": {"metadata": _ABOUT}}}},
    ("networking.k8s.io", "Ingress"): {
        "defaultBackend": _BACKEND,
        "rules": [{"http": {"paths": [{"backend": _BACKEND}]}}],
    },
}
_WORDS = {int: "a whole number", str: "text", dict: "keys and values", list: "a list", _PORT: "a number or a name"}


class Misshapen(ValueError):
    """A field that the API would refuse."""


def checked(value: Any, shape: Any, path: str) -> Any:
    """Return a value without its null fields, and with text where the shape takes any plain value.

    Raises:
        Misshapen: the value has another shape.
    """
    wanted: Any = type(shape) if isinstance(shape, dict | list) else shape
    if isinstance(shape, re.Pattern):
        if isinstance(value, dict | list) or not shape.fullmatch(str(value)):
            raise Misshapen(f"{path} cannot be {str(value)[:40]!r}")
        return str(value) if shape is _TEXT else value
    if not isinstance(value, wanted) or isinstance(value, bool) or (shape is int and value < 0):
        raise Misshapen(f"{path} must be {_WORDS[wanted]}, not {str(value)[:40]!r}")
    if isinstance(shape, list):
        return [checked(one, shape[0], f"{path}[{number}]") for number, one in enumerate(value)]
    if not isinstance(shape, dict):
        return value
    for key in shape:
        if key.endswith("!") and value.get(key[:-1]) in (None, []):
            raise Misshapen(f"{path}.{key[:-1]} is missing")
    inner = {key: shape.get(key) or shape.get(f"{key}!") or shape.get("*") for key in value}
    return {
        key: one if inner[key] is None else checked(one, inner[key], f"{path}.{key}")
        for key, one in value.items()
        if one is not None
    }
