"""Read a chart as `helm upgrade` renders it, and find the values that are random each time."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

from kubedrill.application import objects
from kubedrill.application.objects import FieldPath, Installation, Located
from kubedrill.application.releases import charts
from kubedrill.application.sources import files, rendering
from kubedrill.application.sources.rendering import HelmChart
from kubedrill.application.workloads import CONTROLLERS
from kubedrill.errors import InvalidSpec
from kubedrill.kube.objects import Object

_DATA = ("data", "stringData")
_Key = tuple[str, str, str]


def read(chart: HelmChart, namespace: str, old: Installation, new: Installation) -> Installation:
    """Return the objects after an upgrade from an old version.

    A field that one more upgrade would change again is random, and gets its old value here.

    Args:
        new: the first installation of the same version, for the objects that no upgrade renders.
    """
    upgraded = _render(chart, namespace, old.objects, revision=1)
    old_objects = _index(old.objects, namespace)
    for item, field in _find_random_fields(chart, namespace, upgraded.objects, revision=2):
        old_item = old_objects.get(_identify(item, namespace))
        # A random annotation of a pod template does restart its pods.
        if old_item is not None and not _restarts_pods(item, field):
            _copy_field(old_item, item, field)
    others = [item for item in new.objects if item.is_never_upgraded or not item.is_of_chart]
    hooks = [item for item in new.later_hooks if not item.is_of_chart]
    return Installation(
        [*upgraded.objects, *others], new.omissions, [*upgraded.later_hooks, *hooks]
    )


def mark_random_secrets(chart: HelmChart, namespace: str, installation: Installation) -> None:
    """Set `random_keys` of each Secret that an upgrade to the same version would change."""
    items = [item for item in installation.objects if item.is_of_chart]
    if any(item["kind"] == "Secret" for item in items):
        # Some charts refuse an upgrade without the passwords, and so replace none.
        with contextlib.suppress(InvalidSpec):
            list(_find_random_fields(chart, namespace, items, revision=1))


def _render(
    chart: HelmChart, namespace: str, stored: Sequence[Located], revision: int
) -> Installation:
    placed: list[Object] = []
    for item in stored:
        metadata = {**item["metadata"], "namespace": _identify(item, namespace)[1]}
        placed.append({**item, "metadata": metadata})
    chart = replace(chart, api_versions=[*chart.api_versions, *charts.list_custom_versions(stored)])
    text = rendering.render_upgrade(chart, namespace, placed, revision)
    return objects.install(files.split_chart(chart, text), namespace)


def _find_random_fields(
    chart: HelmChart, namespace: str, items: Sequence[Located], revision: int
) -> Iterator[tuple[Located, FieldPath]]:
    """Yield each field that the next upgrade changes, and note it in its object."""
    next_objects = _index(_render(chart, namespace, items, revision).objects, namespace)
    for item in items:
        next_item = next_objects.get(_identify(item, namespace))
        hooks = objects.list_hooks(item)
        if next_item is None or (hooks and "upgrade" not in hooks):
            continue
        for field in list(objects.find_differences(item, next_item)):
            if item["kind"] == "Secret" and field[0] in _DATA and len(field) == 2:
                item.random_keys = (*item.random_keys, str(field[1]))
            item.has_random_pods |= _restarts_pods(item, field)
            yield item, field


def _restarts_pods(item: Located, field: FieldPath) -> bool:
    return item["kind"] in CONTROLLERS and field[:2] == ("spec", "template")


def _identify(item: Located, namespace: str) -> _Key:
    return item["kind"], item["metadata"].get("namespace") or namespace or "default", item.name


def _index(items: Sequence[Located], namespace: str) -> dict[_Key, Located]:
    return {_identify(item, namespace): item for item in items}


def _copy_field(source: Any, target: Any, field: FieldPath) -> None:
    with contextlib.suppress(LookupError, TypeError):  # the field is new, and that is a change
        for step in field[:-1]:
            source = source[step]
            target = target[step]
        target[field[-1]] = source[field[-1]]
