"""An index for finding pods by label selector, without testing every pod."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Generic, TypeVar

from kubedrill.application.metadata import labels_of
from kubedrill.kube import selectors
from kubedrill.kube.objects import Object

_Value = TypeVar("_Value")


class LabelIndex(Generic[_Value]):
    """Maps pods to arbitrary values, such as their workloads, and looks them up by selector."""

    def __init__(self, entries: Iterable[tuple[Object, _Value]]) -> None:
        # Each entry is filed under (namespace,), and under (namespace, key, value) for each label.
        self._entries: dict[tuple[str, ...], list[tuple[Object, _Value]]] = {}
        for pod, value in entries:
            namespace = pod["metadata"]["namespace"]
            self._entries.setdefault((namespace,), []).append((pod, value))
            for label, label_value in labels_of(pod).items():
                self._entries.setdefault((namespace, label, label_value), []).append((pod, value))

    def select(self, namespace: str, selector: Object | None) -> list[_Value]:
        """Return the values of the pods that a selector selects. None selects nothing."""
        if selector is None:
            return []
        required_labels = selector.get("matchLabels") or {}
        keys: list[tuple[str, ...]] = [(namespace,)]
        for label, label_value in required_labels.items():
            keys.append((namespace, label, label_value))
        # A matching pod is filed under all of these keys, so it is enough to test the shortest
        # list.
        candidates = min((self._entries.get(key, []) for key in keys), key=len)
        selected = []
        for pod, value in candidates:
            if selectors.match_selector(selector, labels_of(pod)):
                selected.append(value)
        return selected

    def selected_by(self, item: Object) -> list[_Value]:
        """Return the values of the pods that a Service, a budget or a workload selects."""
        return self.select(item["metadata"]["namespace"], selector_of(item))


def selector_of(item: Object) -> Object | None:
    """Return an object's selector as a LabelSelector; None if it selects nothing.

    A Service's selector is a plain map of labels, and selects nothing if it is empty.
    """
    selector: Object | None = item["spec"].get("selector")
    if item.get("kind") != "Service":
        return selector
    return {"matchLabels": selector} if selector else None
