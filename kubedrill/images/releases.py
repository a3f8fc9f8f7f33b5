"""Find out which Kubernetes versions a source has. build.py decides which source is asked.

`wanted` is a version in any form that versions.py names. Functions return '1.34.3', or '1.37' if images/components
names its patch version. They return None if the source lacks the version.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from kubedrill import versions
from kubedrill.images import conda_forge, kubernetes_modules, official_packages
from kubedrill.versions import DEFAULT, PREVIOUS, number


def of_packages(wanted: str) -> str | None:
    """Return the version that the official sites have. They have every exact version."""
    if known := versions.in_components(wanted):
        return known
    patch = official_packages.newest_patch(wanted)
    return None if patch is None else versions.parse(patch)


def of_conda_forge(wanted: str, *, ask: bool = True) -> str | None:
    """Return the version that conda-forge has. `ask` as for `ready_made`; a pinned version needs no request."""
    wanted = versions.FIXED.get(wanted, wanted)
    return wanted if wanted in conda_forge.pinned_releases() else newest(wanted, ready_made(ask=ask))


def ready_made(*, ask: bool = True) -> list[str]:
    """Return the exact versions that conda-forge has.

    If the channel does not answer, what it had when it was last asked counts.
    """
    listed = (conda_forge.releases() if ask else {}) or conda_forge.known()
    return sorted({*listed, *conda_forge.pinned_releases()}, key=number)


def of_modules(wanted: str) -> str | None:
    """Return the version that can be compiled from Go modules. An exact version may turn out to be missing."""
    if wanted == PREVIOUS:  # older than all that can be compiled, and an upgrade from the default is available
        wanted = DEFAULT
    if known := versions.in_components(wanted):
        return known if number(known) >= number(kubernetes_modules.OLDEST) else None
    found = newest(wanted, kubernetes_modules.releases())
    return None if found is None else versions.parse(found)


def has_next(kubernetes: str) -> bool:
    """Return whether a source is known to have the next minor version. Nothing outside this computer is asked."""
    following = versions.next_minor(versions.minor_of(f"{kubernetes}.0"))
    exact = (versions.FIXED[DEFAULT], *ready_made(ask=False))
    return following in (*versions.kubernetes_minors(), *map(versions.minor_of, exact))


def newest(wanted: str, releases: Collection[str]) -> str | None:
    """Return the newest of some exact versions that is the wanted one."""
    wanted = versions.FIXED.get(wanted, wanted)
    return _last(one for one in releases if versions.covers(wanted, one))


def _last(releases: Iterable[str]) -> str | None:
    return max(releases, key=number, default=None)
