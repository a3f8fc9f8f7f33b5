"""Register the secrets in objects for masking, and the names of objects as readable."""

import base64
import contextlib
import re
from collections.abc import Iterable, Iterator
from typing import Any

from kubedrill.cluster.kube.client import Kube
from kubedrill.cluster.kube.objects import Object
from kubedrill.system.errors import KubedrillError
from kubedrill.system.masking import masks, user_data

# Fields whose values name something. Any other, such as an argument, may hold a secret in clear.
_NAME_FIELD = re.compile(r"name|namespace|topologyKey|(service|secret|claim|\w+Class)Name")
_LABEL_FIELDS = ("labels", "matchLabels", "nodeSelector")
_ROUTE_KINDS = ("Ingress", "Gateway", "HTTPRoute", "GRPCRoute")
# Helm's records are large and compressed, and a bootstrap token's fields are ordinary.
_USERS_SECRETS = "type!=helm.sh/release.v1,type!=bootstrap.kubernetes.io/token"
# The settings of Kubernetes' own components name the nodes, and hold no secret.
_USERS_OBJECTS = "metadata.namespace!=kube-system,metadata.namespace!=kube-public"


def register(objects: Iterable[Object]) -> None:
    """Register objects, which need not be valid."""
    for item in objects:
        if item.get("kind") == "CustomResourceDefinition":  # large, and only a schema
            continue
        if item.get("kind") == "Secret":
            _register_secret(item)
            user_data.register(item.get("metadata"))
        else:
            user_data.register(item)
        _register_names(item)


def register_cluster(api: Kube) -> None:
    """Register what a cluster holds, if its API responds.

    Helm and operators make up passwords that are in no file, and an earlier command may have
    installed the application.
    """
    with contextlib.suppress(KubedrillError):
        for secret in api.items("/api/v1/secrets", fieldSelector=_USERS_SECRETS):
            _register_secret(secret)
        register(api.items("/api/v1/services"))
        for resource in ("configmaps", "pods"):
            register(api.items(f"/api/v1/{resource}", fieldSelector=_USERS_OBJECTS))


def _register_secret(secret: Object) -> None:
    """Each value of a Secret is secret, whatever its key."""
    values = list(_list_texts(secret.get("stringData")))
    for key, encoded in _list_texts(secret.get("data")):
        try:
            values.append((key, base64.b64decode("".join(encoded.split()), validate=True).decode()))
        except ValueError:  # binary data, or a value that the user forgot to encode
            values.append((key, encoded))
    for key, text in values:
        masks.register(text, key)
        user_data.register({key: text})


def _list_texts(fields: object) -> Iterator[tuple[str, str]]:
    if isinstance(fields, dict):
        for key, value in fields.items():
            if isinstance(value, str | int):
                yield str(key), str(value)


def _register_names(item: Object) -> None:
    """Keep readable what an object is called, and what it refers to."""
    pending: list[Any] = [item]
    seen: set[int] = set()  # YAML's aliases repeat a part any number of times
    while pending:
        part = pending.pop()
        if not isinstance(part, dict | list) or id(part) in seen:
            continue
        seen.add(id(part))
        if isinstance(part, list):
            pending += part
            continue
        texts = dict(_list_texts(part))
        if item.get("kind") in _ROUTE_KINDS:
            masks.PRIVATE.readable.update(_list_route_hosts(part))
        masks.keep_readable(text for key, text in texts.items() if _NAME_FIELD.fullmatch(key))
        masks.keep_readable(_list_image_parts(texts.get("image", "")))
        for field in _LABEL_FIELDS:
            masks.keep_readable(text for _, text in _list_texts(part.get(field)))
        pending += [value for key, value in part.items() if key not in ("data", "stringData")]


def _list_route_hosts(fields: Object) -> list[str]:
    """Return the names under which clients reach an application. They name a report's rows."""
    names = fields.get("hostnames")
    hosts = [
        fields.get("host"),
        fields.get("hostname"),
        *(names if isinstance(names, list) else ()),
    ]
    return [host for host in hosts if isinstance(host, str)]


def _list_image_parts(image: str) -> list[str]:
    """Return what a chart's values may hold of an image: registry, repository, tag and digest."""
    name, _, digest = image.partition("@")
    repository = re.sub(r":[^:/]*$", "", name)
    registry, _, path = repository.partition("/")
    return [image, name, digest, repository, registry, path, *re.split("[/:]", name)]
