"""Remember whether the first cluster of a build came up, so that no failure is repeated.

A build can finish and still be broken. Each build has a small file beside its store's record, which
`invoke prune` removes with it. Once a cluster has come up, later failures are not held against it.
"""

from __future__ import annotations

import contextlib
from dataclasses import dataclass, field
from pathlib import Path

from pydantic import BaseModel

from kubedrill.config import parts
from kubedrill.images.nodes.store import Built
from kubedrill.system import paths

# `settings` of a cluster that has none of the user's own.
PLAIN = ""
_SUFFIX = ".first-cluster"


class _Outcome(BaseModel):
    """What became of the clusters of one build. `failed` has the `settings` of each attempt."""

    source: str
    kubernetes: str
    base: str
    came_up: bool = False
    failed: list[str] = []


@dataclass(frozen=True)
class Suspects:
    """Builds, sources and bases whose first cluster failed. Any of them may be the cause.

    Args:
        stores: the volumes of their image stores.
        sources: each source with its exact Kubernetes version, such as 'v1.37.2'.
        bases: content addresses, as in `rootfs.key`.
    """

    stores: set[str] = field(default_factory=set)
    sources: set[tuple[str, str]] = field(default_factory=set)
    bases: set[str] = field(default_factory=set)


def suspects(settings: str = PLAIN) -> Suspects:
    """Return what a cluster should not be made of, if there is a choice.

    Args:
        settings: the user's own settings of the new cluster. A failure with different settings does
            not count, because they may have caused it.
    """
    result = Suspects()
    good_bases = set()
    for file in (paths.cache() / "stores").glob(f"*{_SUFFIX}"):
        outcome = _read(file)
        if outcome is None:
            continue
        if outcome.came_up:
            good_bases.add(outcome.base)
        elif PLAIN in outcome.failed or settings in outcome.failed:
            result.stores.add(file.name.removesuffix(_SUFFIX))
            result.sources.add((outcome.source, outcome.kubernetes))
            result.bases.add(outcome.base)
    result.bases.difference_update(good_bases)
    return result


def note_success(built: Built) -> None:
    """Record that a cluster of this build has come up."""
    outcome = _load_outcome(built)
    if not outcome.came_up:
        outcome.came_up = True
        _write(built, outcome)


def note_failure(built: Built, settings: str) -> bool:
    """Record that a cluster did not come up. Return False if an earlier one of this build did."""
    outcome = _load_outcome(built)
    if outcome.came_up:
        return False
    if settings not in outcome.failed:
        outcome.failed.append(settings)
    _write(built, outcome)
    return True


def _file(built: Built) -> Path:
    return paths.cache() / "stores" / f"{built.store.volume}{_SUFFIX}"


def _load_outcome(built: Built) -> _Outcome:
    if recorded := _read(_file(built)):
        return recorded
    base = parts.find(built.store.parts, parts.BASE)
    address = base.digest if base else ""
    return _Outcome(source=built.source, kubernetes=built.store.kubernetes, base=address)


def _read(file: Path) -> _Outcome | None:
    try:
        return _Outcome.model_validate_json(file.read_text())
    except (OSError, ValueError):
        return None


def _write(built: Built, outcome: _Outcome) -> None:
    # A cluster of a finished build needs no writable cache.
    with contextlib.suppress(OSError):
        paths.write_whole(_file(built), outcome.model_dump_json())
