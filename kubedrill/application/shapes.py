"""Check the fields that the model reads, as the API would. Nobody has done that for files. Pure.

A shape is one of these:

    a type, or a tuple of types
    a pattern for a number or a text
    a list with the shape of its entries
    a dictionary of keys and their shapes; '!' marks a required key, and '*' stands for any key
"""

from __future__ import annotations

import re
from typing import Any

_TEXT = re.compile(r".*", re.DOTALL)
_NUMBER_OR_PERCENT = re.compile(r"\d{1,9}%?")
_PORT = (int, str)
_LABELS = {"*": _TEXT}
_LABELS_AND_ANNOTATIONS = {"labels": _LABELS, "annotations": _LABELS}
_EXPRESSION = {
    "key!": str,
    "operator!": re.compile("In|NotIn|Exists|DoesNotExist"),
    "values": [_TEXT],
}
_SELECTOR = {"matchLabels": _LABELS, "matchExpressions": [_EXPRESSION]}
_PROBE = {
    "httpGet": {
        "port": _PORT,
        "path": str,
        "scheme": str,
        "httpHeaders": [{"name!": str, "value": _TEXT}],
    },
    "tcpSocket": {"port": _PORT},
    "grpc": {"port": int, "service": str},
    "exec": {"command": [_TEXT]},
}
_CONTAINER = {
    "name!": str,
    "command": [_TEXT],
    "args": [_TEXT],
    "env": [dict],
    "envFrom": [dict],
    "ports": [{"containerPort!": int, "name": str, "protocol": str}],
    "resources": {"requests": dict, "limits": dict},
    "volumeMounts": [{"name!": str, "mountPath!": str}],
    "volumeDevices": [{"name!": str, "devicePath!": str}],
    "lifecycle": dict,
    "readinessProbe": _PROBE,
    "livenessProbe": _PROBE,
    "startupProbe": _PROBE,
}
_VOLUME = {"name!": str, "persistentVolumeClaim": {"claimName!": str}, "*": dict}
_TERM = {"topologyKey!": str, "labelSelector": _SELECTOR, "namespaces": [_TEXT]}
_ANTI_AFFINITY = {
    "requiredDuringSchedulingIgnoredDuringExecution": [_TERM],
    "preferredDuringSchedulingIgnoredDuringExecution": [{"podAffinityTerm!": _TERM}],
}
_POD = {
    "containers!": [_CONTAINER],
    "initContainers": [_CONTAINER],
    "volumes": [_VOLUME],
    "nodeName": str,
    "nodeSelector": _LABELS,
    "affinity": {"podAntiAffinity": _ANTI_AFFINITY, "*": dict},
    "topologySpreadConstraints": [_TERM],
    "terminationGracePeriodSeconds": int,
}
_STRATEGY = {
    "type": str,
    "rollingUpdate": {"maxUnavailable": _NUMBER_OR_PERCENT, "maxSurge": _NUMBER_OR_PERCENT},
}
_TEMPLATE = {"metadata!": _LABELS_AND_ANNOTATIONS, "spec!": _POD}
_CONTROLLER = {
    "replicas": int,
    "selector": _SELECTOR,
    "serviceName": str,
    "ordinals": {"start": int},
    "strategy": _STRATEGY,
    "updateStrategy": _STRATEGY,
    "volumeClaimTemplates": [{"metadata!": {"name!": str}}],
}
_WORKLOAD = {**_CONTROLLER, "template!": _TEMPLATE}
_JOB_TEMPLATE = {"metadata": _LABELS_AND_ANNOTATIONS, "spec": {"volumes": [_VOLUME]}}
_REFERENCE = {"kind!": str, "name!": str}
_BACKEND = {"service": {"name!": str, "port": {"number": int, "name": str}}}
_ROUTE = {"rules": [{"backendRefs": [{"name!": str, "namespace": str, "port": int}]}]}

METADATA = {
    "namespace": str,
    "ownerReferences": [_REFERENCE],
    "managedFields": [dict],
    **_LABELS_AND_ANNOTATIONS,
}
# The spec of each kind that the model reads, by API group and kind. '' stands for all groups of
# Kubernetes itself, so that an object with a wrong apiVersion is still examined.
SPECS: dict[tuple[str, str], Any] = {
    ("", "Deployment"): _WORKLOAD,
    ("", "DaemonSet"): _WORKLOAD,
    ("", "StatefulSet"): _WORKLOAD,
    ("", "Service"): {
        "selector": _LABELS,
        "ports": [{"port!": int, "targetPort": _PORT, "name": str, "protocol": str}],
    },
    ("", "Pod"): _POD,
    ("", "ResourceQuota"): {"hard": dict},
    ("", "PodDisruptionBudget"): {
        "selector": _SELECTOR,
        "minAvailable": _NUMBER_OR_PERCENT,
        "maxUnavailable": _NUMBER_OR_PERCENT,
    },
    ("", "HorizontalPodAutoscaler"): {
        "scaleTargetRef!": _REFERENCE,
        "minReplicas": int,
        "maxReplicas!": int,
    },
    ("keda.sh", "ScaledObject"): {
        "scaleTargetRef!": {"kind": str, "name!": str},
        "minReplicaCount": int,
    },
    ("", "CronJob"): {"jobTemplate!": {"spec!": {"template!": _JOB_TEMPLATE}}},
    ("", "Ingress"): {
        "defaultBackend": _BACKEND,
        "rules": [{"http": {"paths": [{"backend": _BACKEND}]}}],
    },
    ("gateway.networking.k8s.io", "HTTPRoute"): _ROUTE,
    ("gateway.networking.k8s.io", "GRPCRoute"): _ROUTE,
    ("argoproj.io", "Rollout"): {**_CONTROLLER, "template": _TEMPLATE, "workloadRef": _REFERENCE},
    ("apps.openshift.io", "DeploymentConfig"): {**_WORKLOAD, "selector": dict},
    ("flagger.app", "Canary"): {
        "targetRef!": _REFERENCE,
        "service!": {"name": str, "port!": int, "portName": str, "targetPort": _PORT},
    },
}
_TYPE_NAMES = {
    int: "a whole number",
    str: "text",
    dict: "keys and values",
    list: "a list",
    _PORT: "a number or a name",
}
# Characters of a wrong value that an error shows.
_SHOWN = 40


class Misshapen(ValueError):
    """A field that the API would refuse."""


def check_shape(value: Any, shape: Any, path: str) -> Any:
    """Return a copy of a value without null fields, and with text where the shape wants text.

    Args:
        path: the name of the value in errors, such as 'spec'.
    """
    if isinstance(shape, re.Pattern):
        return _check_pattern(value, shape, path)
    if isinstance(shape, list):
        return _check_list(value, shape[0], path)
    if isinstance(shape, dict):
        return _check_fields(value, shape, path)
    _require_type(value, shape, path)
    return drop_nulls(value)


def drop_nulls(value: Any) -> Any:
    """Return a copy of a value without null fields at any depth. For the API they are missing."""
    if isinstance(value, dict):
        return {key: drop_nulls(field) for key, field in value.items() if field is not None}
    if isinstance(value, list):
        return [drop_nulls(entry) for entry in value]
    return value


def _check_pattern(value: Any, pattern: re.Pattern[str], path: str) -> Any:
    if isinstance(value, dict | list) or not pattern.fullmatch(str(value)):
        raise Misshapen(f"{path} cannot be {_quote(value)}")
    return str(value) if pattern is _TEXT else value


def _check_list(entries: Any, shape: Any, path: str) -> list[Any]:
    _require_type(entries, list, path)
    checked = []
    for index, entry in enumerate(entries):
        if entry is None:  # Go decodes it as the zero value of the list's type
            entry = "" if shape is _TEXT else {}
        checked.append(check_shape(entry, shape, f"{path}[{index}]"))
    return checked


def _check_fields(fields: Any, shapes: dict[str, Any], path: str) -> dict[str, Any]:
    _require_type(fields, dict, path)
    required = [key.removesuffix("!") for key in shapes if key.endswith("!")]
    for key in required:
        if fields.get(key) in (None, []):
            raise Misshapen(f"{path}.{key} is missing")
    checked = {}
    for key, field in fields.items():
        if field is None and shapes is _LABELS:  # Go keeps the key of a map
            field = ""
        if field is None:
            continue
        shape = shapes.get(key) or shapes.get(f"{key}!") or shapes.get("*")
        if key not in required and _is_zero_value(field, shape):
            continue
        if shape is None:
            checked[key] = drop_nulls(field)
        else:
            checked[key] = check_shape(field, shape, f"{path}.{key}")
    return checked


def _is_zero_value(field: object, shape: object) -> bool:
    """For the API, `protocol: ""` and `targetPort: 0` are missing. Programs in Go write them."""
    if shape is _PORT:
        return field in (0, "")
    return shape is str and field == ""


def _require_type(value: Any, wanted: Any, path: str) -> None:
    fits = isinstance(value, wanted) and not isinstance(value, bool)
    if not fits or (wanted is int and value < 0):
        raise Misshapen(f"{path} must be {_TYPE_NAMES[wanted]}, not {_quote(value)}")


def _quote(value: Any) -> str:
    return repr(str(value)[:_SHOWN])
