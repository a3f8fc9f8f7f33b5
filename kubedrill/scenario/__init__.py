"""Declare, run and judge drills.

The drills themselves are in scenarios/ at the top of the repository.

Each drill has a negative control in the tests: a variant without the drill's remedy (such as the
undo of its fault), which must fail.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from kubedrill.config import versions
from kubedrill.config.spec import ClusterSpec
from kubedrill.config.spec_loader import load
from kubedrill.scenario.settings import merge

if TYPE_CHECKING:
    from kubedrill.scenario.lab import Lab

# Settings that may exceed what a drill needs. All other settings must match.
COUNTS = ("controlPlanes", "workers", "hollow", "zones")
# Prefix of the reason when a drill has no usable cluster.
NO_CLUSTER = "no usable cluster"
# Prefix of the reason when a program that the drill uses could not be built.
NOT_BUILT = "a binary that the drill uses could not be built"


@dataclass(frozen=True)
class Scenario:
    """A drill: its function, and the cluster that it needs.

    `scenario` describes the fields that are not listed here.

    Args:
        name: its name on the command line: 'ha-failover'.
        title: the start of the function's docstring, in one line.
        text: the rest of that docstring.
        needs: keys of a cluster configuration. Node counts are minima.
        controllers: whether the drill tests controllers. A rehearsal then leaves them on workers,
            and Kubernetes' timing as it is.
        kernel: what the drill needs of its nodes' kernel: keys of `OF_KERNEL` in faults/needs.py.
        runbook: whether the drill runs the file of `--runbook`, and so changes its cluster for
            good.
    """

    name: str
    title: str
    text: str
    body: Callable[[Lab], object]
    needs: Mapping[str, Any] = field(default_factory=dict)
    slow: bool = False
    builds: tuple[str, ...] = ()
    shared: bool = False
    prefers: tuple[str, ...] = ()
    controllers: bool = False
    kernel: tuple[str, ...] = ()
    reuse: bool = True
    endpoint: bool = False
    runbook: bool = False

    def lenient(self) -> Scenario:
        """Return the same drill without the settings that it only prefers."""
        needs = {key: value for key, value in self.needs.items() if key not in self.prefers}
        return replace(self, needs=needs)

    def spec(self, name: str) -> ClusterSpec:
        """Return the configuration of a new cluster for this drill."""
        return load(None, {**self.needs, "name": name})

    def misfits(self, spec: ClusterSpec) -> list[str]:
        """Return why an existing cluster does not fit: too few nodes, or another setting."""
        wanted = self.spec(spec.name).model_dump(by_alias=True)
        relevant_keys = (self.needs.keys() | set(COUNTS)) & wanted.keys()
        actual = spec.model_dump(by_alias=True)
        reasons = []
        for key in sorted(relevant_keys):
            if key in COUNTS:
                if actual[key] < wanted[key]:
                    reasons.append(f"{key}: {actual[key]}, at least {wanted[key]} needed")
            elif key == "kubernetes" and _is_version(actual[key], wanted[key]):
                continue
            elif not _contains(actual[key], wanted[key]):
                reasons.append(f"{key}: {actual[key]}, needed {wanted[key]}")
        return reasons

    def conflicts(self, settings: Mapping[str, Any]) -> list[str]:
        """Return why the drill cannot run with these settings: too few nodes, or another value."""
        reasons = []
        for key in sorted(settings.keys() & self.needs.keys()):
            given = settings[key]
            needed = self.needs[key]
            if key == "kubernetes":
                if needed == versions.PREVIOUS and given not in versions.FIXED:
                    reasons += _list_upgrade_conflicts(given)
                    continue
                needed = versions.in_components(needed) or needed
            if key in COUNTS:
                if needed > given:
                    reasons.append(f"needs {key} {needed} or more")
            elif isinstance(needed, Mapping):
                if not _contains(self.within(settings).needs[key], given):
                    reasons.append(f"needs {key} {needed}")
            elif needed != given:
                reasons.append(f"needs {key} {needed}")
        return reasons

    def within(self, settings: Mapping[str, Any]) -> Scenario:
        """Return the same drill with these settings added to its needs.

        The larger node count wins. Any other setting of the drill itself takes precedence, but for
        flags that it only prefers.
        """
        drill_settings = {}
        for key, value in self.needs.items():
            # 'The previous version' gives way to a version that the user names.
            if value != versions.PREVIOUS or key not in settings:
                drill_settings[key] = value
        overrides = {}
        for key in self.prefers:
            if isinstance(settings.get(key), Mapping):
                overrides[key] = settings[key]
        for key in COUNTS:
            if key in settings:
                overrides[key] = max(settings[key], self.needs.get(key, 0))
        needs = merge(settings, drill_settings)
        return replace(self, needs=merge(needs, overrides))


def scenario(
    *,
    control_planes: int = 1,
    workers: int = 2,
    slow: bool = False,
    builds: Sequence[str] = (),
    shared: bool = False,
    prefers: Sequence[str] = (),
    controllers: bool = False,
    kernel: Sequence[str] = (),
    reuse: bool = True,
    endpoint: bool = False,
    runbook: bool = False,
    **settings: Any,
) -> Callable[[Callable[[Lab], None]], Scenario]:
    """Declare a drill.

    Args:
        control_planes: minimum number of control planes.
        workers: minimum number of workers.
        slow: whether the drill takes so long that it runs only if the user asks for it.
        builds: directories of images/components whose programs the drill uses. They are built
            before the drill begins, so the build takes none of its time.
        shared: whether the drill can run on a cluster that others use, too. It must leave their
            pods alone then.
        prefers: keys of `settings` that a new cluster gets, but that the drill can do without on
            the user's cluster.
        controllers: whether the drill tests controllers, with `check_controllers`.
        kernel: what its faults need of the nodes' kernel. Without that, the drill does not start.
        reuse: whether the drill may take a running cluster that the user has not named. False if it
            can lose writes, or changes the control plane's settings, as drills of controllers do.
        endpoint: whether the drill can run behind the set-up of `--endpoint`, as drills of
            controllers can.
        runbook: whether its function takes the `runbook` of that flag. Such a drill runs only if it
            is named.
        settings: further keys of a cluster configuration, as in its file (extraArgs, proxyMode).
    """
    # Slow to import, and pytest always loads this module.
    from kubedrill.faults.needs import declared

    kernel_needs = declared(kernel)

    def declare(body: Callable[[Lab], None]) -> Scenario:
        title, text = _split_docstring(body.__doc__ or "")
        needs = {"controlPlanes": control_planes, "workers": workers, **settings}
        name = body.__name__.replace("_", "-")
        return Scenario(
            name,
            title,
            text,
            body,
            needs,
            slow=slow,
            builds=tuple(builds),
            shared=shared,
            prefers=tuple(prefers),
            controllers=controllers,
            kernel=kernel_needs,
            reuse=reuse and not controllers and not runbook,
            endpoint=endpoint or controllers,
            runbook=runbook,
        )

    return declare


def _list_upgrade_conflicts(version: str) -> list[str]:
    """Return why a cluster of this version has no newer one to upgrade to; empty if it has."""
    minor = versions.minor_of(version)
    newest_minor = versions.newest_minor()
    if versions.number(minor) >= versions.number(newest_minor):
        return [f"needs kubernetes before {newest_minor}, to upgrade from"]
    return []


def _is_version(actual: str, wanted: str) -> bool:
    """Return whether a cluster has the Kubernetes version that a drill needs, in any patch."""
    if wanted == versions.PREVIOUS and actual != versions.PREVIOUS:
        from kubedrill.images.selection import releases

        return releases.has_next(actual)
    return actual in (wanted, versions.parse(wanted)) or versions.covers(wanted, actual)


def _contains(actual: Any, wanted: Any) -> bool:
    """Return whether a setting has the wanted value.

    A mapping needs only the wanted keys to match.
    """
    if isinstance(wanted, Mapping) and isinstance(actual, Mapping):
        return all(key in actual and _contains(actual[key], value) for key, value in wanted.items())
    return bool(actual == wanted)


def _split_docstring(docstring: str) -> tuple[str, str]:
    """Return a drill's title and its further text. A title that is a long sentence may wrap."""
    # The title ends with the first line that ends with a period, or before a blank line.
    title, *text = re.split(r"(?<=\.)\n|\n\s*\n", docstring.strip(), maxsplit=1)
    return " ".join(title.split()), "".join(text).strip()
