"""Find out which Kubernetes versions a source has. choices.py decides which source is asked.

`wanted` is a version in any form that versions.py names. Functions return '1.34.3', or '1.37' if
images/components names its patch version. They return None if the source lacks the version.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from kubedrill.config import versions
from kubedrill.config.versions import DEFAULT, PREVIOUS, number
from kubedrill.images.compiled import kubernetes_modules
from kubedrill.images.prebuilt import conda_forge, official_packages


def of_packages(wanted: str) -> str | None:
    """Return the version that the official sites have. They have every exact version."""
    if wanted == DEFAULT:
        return default_of_packages() or versions.FIXED[DEFAULT]
    if wanted == PREVIOUS:
        return previous_of_packages() or versions.FIXED[PREVIOUS]
    if versions.is_exact(wanted):
        return wanted
    patch = official_packages.newest_patch(wanted)
    return versions.parse(patch) if patch else versions.in_components(wanted)


def default_of_packages() -> str | None:
    """Return the official sites' newest release among the minor versions in images/components.

    A mirror may have only some of them, or none.
    """
    for minor in reversed(versions.kubernetes_minors()):
        if patch := official_packages.newest_patch(minor):
            return versions.parse(patch)
    return None


def previous_of_packages() -> str | None:
    """Return the official sites' newest release of the minor version before their default."""
    default = default_of_packages()
    if not default:
        return None
    minor = versions.minor_before(default)
    if minor not in versions.previous_minors():
        return None
    patch = official_packages.newest_patch(minor)
    return versions.parse(patch) if patch else None


def of_conda_forge(wanted: str, *, ask: bool = True) -> str | None:
    """Return the version that conda-forge has.

    `ask` as for `ready_made`; a pinned version needs no request.
    """
    if wanted == DEFAULT:
        return _highest(
            version for version in ready_made(ask=ask) if versions.fits(DEFAULT, version)
        )
    if wanted == PREVIOUS:
        offered = ready_made(ask=ask)
        minors_with_successor = set(map(versions.minor_before, offered))
        upgradable = [
            version for version in offered if versions.minor_of(version) in minors_with_successor
        ]
        return _highest(version for version in upgradable if versions.fits(PREVIOUS, version))
    if wanted in conda_forge.pinned_releases():
        return wanted
    return newest(wanted, ready_made(ask=ask))


def all_of_conda_forge(wanted: str) -> list[str]:
    """Return the versions to try. For DEFAULT and PREVIOUS, the last is the pinned one."""
    candidates = [of_conda_forge(wanted)]
    if versions.FIXED.get(wanted) in conda_forge.pinned_releases():
        candidates.append(versions.FIXED[wanted])
    return [version for version in dict.fromkeys(candidates) if version]


def ready_made(*, ask: bool = True) -> list[str]:
    """Return the exact versions that conda-forge has.

    Args:
        ask: whether to request the channel's index. Without a request or a response, the result of
            the last request counts.
    """
    listed = (conda_forge.releases() if ask else {}) or conda_forge.known()
    return sorted({*listed, *conda_forge.pinned_releases()}, key=number)


def of_modules(wanted: str) -> str | None:
    """Return the version that can be compiled from Go modules.

    An exact version may turn out to be missing.
    """
    if wanted == DEFAULT:
        return versions.newest_minor()
    if wanted == PREVIOUS:
        return versions.previous_minors()[-1]
    if in_components := versions.in_components(wanted):
        return in_components if number(in_components) >= number(kubernetes_modules.OLDEST) else None
    release = newest(wanted, kubernetes_modules.releases())
    return None if release is None else versions.parse(release)


def can_compile(wanted: str) -> bool:
    """Return whether a version is new enough to be compiled. Nothing is asked."""
    if wanted in (DEFAULT, PREVIOUS):
        return True
    return number(versions.minor_of(wanted)) >= number(kubernetes_modules.OLDEST)


def has_next(kubernetes: str) -> bool:
    """Return whether a source is known to have the next minor version.

    Nothing outside this host is asked.
    """
    following = versions.next_minor(versions.minor_of(f"{kubernetes}.0"))
    exact = (versions.FIXED[DEFAULT], *ready_made(ask=False))
    return following in (*versions.kubernetes_minors(), *map(versions.minor_of, exact))


def newest(wanted: str, releases: Collection[str]) -> str | None:
    """Return the newest of some exact versions that is the wanted one."""
    wanted = versions.FIXED.get(wanted, wanted)
    return _highest(release for release in releases if versions.covers(wanted, release))


def _highest(releases: Iterable[str]) -> str | None:
    return max(releases, key=number, default=None)
