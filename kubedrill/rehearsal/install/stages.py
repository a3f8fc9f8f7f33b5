"""Sort an application's objects into the order in which `helm install` creates them. Pure.

https://helm.sh/docs/topics/charts_hooks/
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from kubedrill.application.metadata import annotations_of
from kubedrill.application.objects import Located

# Hooks of these kinds must have ended before the next object is created.
_RUNNING = ("Job", "Pod")
_BEFORE = "pre-install"
_AFTER = "post-install"


class Stage(NamedTuple):
    """Objects that are applied together. The next stage waits for the end of `hook`."""

    objects: Sequence[Located]
    hook: Located | None = None


def arrange(objects: Sequence[Located]) -> list[Stage]:
    """Return the stages: CRDs, hooks before the installation, all other objects, hooks after it."""
    first = []
    ordinary = []
    hooks: dict[str, list[Located]] = {_BEFORE: [], _AFTER: []}
    for item in objects:
        moment = _moment_of(item)
        if item["kind"] in (
            "Namespace",
            "CustomResourceDefinition",
            "PriorityClass",
            "StorageClass",
        ):
            first.append(item)
        elif moment:
            hooks[moment].append(item)
        else:
            ordinary.append(item)
    stages = [*_stage_hooks(hooks[_BEFORE]), Stage(ordinary), *_stage_hooks(hooks[_AFTER])]
    if any(item["kind"] == "CustomResourceDefinition" for item in first):
        stages.insert(0, Stage(first))
    else:
        stages[0] = Stage([*first, *stages[0].objects], stages[0].hook)
    return [stage for stage in stages if stage.objects]


def _moment_of(item: Located) -> str:
    """Return when a hook runs in an installation; '' if the object is no hook."""
    hooks = str(annotations_of(item).get("helm.sh/hook", "")).lower()
    return next((moment for moment in (_BEFORE, _AFTER) if moment in hooks), "")


def _stage_hooks(hooks: Sequence[Located]) -> Iterator[Stage]:
    """Yield a stage for each hook that runs, with the hooks before it that only exist."""
    waiting = []
    for hook in sorted(hooks, key=_rank):
        waiting.append(hook)
        if hook["kind"] in _RUNNING:
            yield Stage(waiting, hook)
            waiting = []
    if waiting:
        yield Stage(waiting)


def _rank(hook: Located) -> tuple[int, bool, str]:
    try:
        weight = int(annotations_of(hook).get("helm.sh/hook-weight", "0"))
    except (TypeError, ValueError):  # Helm takes it for 0, too
        weight = 0
    return weight, hook["kind"] in _RUNNING, hook.name
