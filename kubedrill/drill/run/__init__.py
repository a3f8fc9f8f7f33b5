"""Declare, run and judge drills.

Begin with the decorator `scenario` below, then `lab.py`, then `runner.py`. The built-in drills are
in scenarios/ at the top of the repository. Each has a negative control in the tests.

A drill's "needs" are the cluster settings that it requires. The "probe pod" runs the probes that
send their requests from inside the cluster. A probe is "silent" while none of its requests
succeeds. Moments are in seconds since the start of the run, unless noted otherwise.
"""

import inspect
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, Concatenate

from kubedrill.cluster.config import versions
from kubedrill.system import paths

# `scenario --list` and each run of pytest load this module, so it imports the settings late.
if TYPE_CHECKING:
    from kubedrill.cluster.config.spec import ClusterSpec
    from kubedrill.cluster.kube.snapshots import NodeSnapshot
    from kubedrill.drill.run.lab import Lab

# Settings that are minimums: a cluster may have more than a drill needs. All other settings must
# match exactly. `hollow` counts simulated nodes.
COUNTS = ("controlPlanes", "workers", "hollow", "zones")
# Prefix of the reason when a drill has no usable cluster.
NO_CLUSTER = "no usable cluster"
# Prefix of the reason when a program that the drill uses could not be built.
NOT_BUILT = "a binary that the drill uses could not be built"
# With these, pods move within half a minute, and a container that is killed often returns soon.
_SHORT_TIMERS: dict[str, dict[str, str]] = {
    "controllerManager": {"node-monitor-grace-period": "20s"},
    "apiserver": {
        "default-not-ready-toleration-seconds": "5",
        "default-unreachable-toleration-seconds": "5",
    },
    "kubeletConfig": {
        "featureGates": "{KubeletCrashLoopBackOffMax: true}",
        "crashLoopBackOff": "{maxContainerRestartPeriod: 5s}",
    },
}


@dataclass(frozen=True)
class Scenario:
    """A drill: its function, and the cluster that it needs.

    `scenario` describes the fields that are not listed here.

    Args:
        name: its name on the command line: 'ha-failover'.
        title: the start of the function's docstring, in one line.
        text: the rest of that docstring.
        needs: keys of a cluster configuration. Node counts are minima.
        controllers: with True, `kubedrill rehearse` leaves the controllers on workers, and does not
            change Kubernetes' timing.
        kernel: what the drill needs of its nodes' kernel: keys of `KERNEL_FEATURES_BY_NEED` in
            drill/faults/needs.py.
        runbook: a runbook changes the drill's cluster permanently.
        pod_nodes: how many nodes must take the drill's pods.
        any_role: whether control planes count among those nodes. If so, the workers in `needs` are
            only those of a new cluster.
        chosen_workers: the number of workers that the user has asked for; 0 if none.
        is_users: whether the drill is declared in the user's directory `scenarios`.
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
    pod_nodes: int = 0
    any_role: bool = False
    chosen_workers: int = 0
    min_nodes: int = 0
    why: str = ""
    short_timers: bool = False
    searches: bool = False
    is_users: bool = False

    @property
    def min_workers(self) -> int:
        """The fewest workers that an existing cluster may have."""
        return self.chosen_workers if self.any_role else self.spec("drill").workers

    def for_config(self, config: Path) -> Scenario:
        """Return the drill for a cluster that mirrors `--config`, without what it only prefers.

        A twin also has its own nodes. With a file, the drill decides these. `short_timers` stay.
        """
        kept: tuple[str, ...] = () if config.is_dir() else COUNTS
        if self.short_timers:
            kept = (*kept, "extraArgs")
        prefers = tuple(key for key in self.prefers if key not in kept)
        return replace(
            replace(self, prefers=prefers).without_preferred_settings(), prefers=self.prefers
        )

    def without_preferred_settings(self) -> Scenario:
        """Return the same drill without the settings that it only prefers."""
        needs = {key: value for key, value in self.needs.items() if key not in self.prefers}
        pod_nodes = 0 if "workers" in self.prefers else self.pod_nodes
        return replace(self, needs=needs, pod_nodes=pod_nodes)

    def read_settings(
        self, config: Path | None, pairs: Sequence[str], say: Callable[[str], None] = lambda _: None
    ) -> dict[str, Any]:
        """Return the user's settings for this drill: those of `--config`, and `--setting` on top.

        Args:
            say: prints remarks about the file.
        """
        from kubedrill.drill.run.settings import parse, read_file, read_pairs

        if config is None:
            return parse(pairs)
        return read_file(config, self.for_config(config).needs, say, read_pairs(pairs))

    def spec(self, name: str) -> ClusterSpec:
        """Return the configuration of a new cluster for this drill."""
        from kubedrill.cluster.loading.spec_loader import load

        return load(None, {**self.needs, "name": name})

    def misfits(self, spec: ClusterSpec) -> list[str]:
        """Return why an existing cluster does not fit: too few nodes, or another setting."""
        # Compare complete configurations, with defaults filled in, but only in the relevant keys.
        wanted = self.spec(spec.name).model_dump(by_alias=True)
        wanted["workers"] = self.min_workers
        relevant_keys = (self.needs.keys() | set(COUNTS)) & wanted.keys()
        actual = spec.model_dump(by_alias=True)
        reasons = []
        for key in sorted(relevant_keys):
            if key in COUNTS:
                if actual[key] < wanted[key]:
                    reasons.append(f"{key}: {actual[key]}, at least {wanted[key]} needed")
            elif key == "kubernetes" and _matches_version(actual[key], wanted[key]):
                continue
            elif not _contains(actual[key], wanted[key]):
                reasons.append(f"{key}: {actual[key]}, needed {wanted[key]}")
        return reasons

    def explain_too_few_nodes(self, nodes: Sequence[NodeSnapshot]) -> str:
        """Return why too few of a cluster's nodes take the drill's pods; '' if enough do."""
        from kubedrill.drill.run.fitting.pod_nodes import explain_shortage

        if len(nodes) < self.min_nodes:
            return f"it needs {self.min_nodes} nodes of any role, and has {len(nodes)}"
        return explain_shortage(nodes, self.pod_nodes, any_role=self.any_role)

    def conflicts(self, settings: Mapping[str, Any]) -> list[str]:
        """Return the conflicts between the user's settings and the drill's needs."""
        reasons = []
        for key in sorted(settings.keys() & self.needs.keys()):
            reasons += self._list_conflicts_in(key, settings)
        return reasons

    def _list_conflicts_in(self, key: str, settings: Mapping[str, Any]) -> list[str]:
        """Return the conflict in one setting that both the user and the drill name, if any."""
        given = settings[key]
        needed = self.needs[key]
        if key == "kubernetes":
            # PREVIOUS means that the drill upgrades the cluster. Any version will do if a newer
            # version exists.
            if needed == versions.PREVIOUS and given not in versions.FIXED:
                return _list_upgrade_conflicts(given)
            # Resolve an alias such as 'default' to a version number.
            needed = versions.in_components(needed) or needed
        if key in COUNTS:
            return self._list_conflicts_in_count(key, settings) if needed > given else []
        if isinstance(needed, Mapping):
            # A nested setting conflicts if merging it with the needs loses a given value.
            merged = self.within(settings).needs[key]
            is_compatible = _contains(merged, given)
        else:
            is_compatible = needed == given
        return [] if is_compatible else [f"needs {key} {needed}"]

    def _list_conflicts_in_count(self, key: str, settings: Mapping[str, Any]) -> list[str]:
        """Return the conflict, if any, in a count that is lower than that of the drill."""
        given = settings[key]
        needed = self.needs[key]
        if key == "workers" and self.any_role and given >= self.chosen_workers:
            shortage = self._explain_shortage_with(settings)
            if not shortage:
                return []
            conflict = f"needs more workers than {given}: {shortage}"
        else:
            conflict = f"needs {key} {needed} or more"
            if self.why and not (key == "workers" and self.any_role):
                conflict += f", since {self.why}"
        source = settings.get("imported", {}).get("like")
        if source:
            advice = f"to test a larger cluster, add --setting {key}={needed}"
            conflict += f"; the twin of {source} has {given}; {advice}"
        return [conflict]

    def _explain_shortage_with(self, settings: Mapping[str, Any]) -> str:
        from kubedrill.cluster.loading.spec_loader import load
        from kubedrill.drill.run.fitting.pod_nodes import predict_nodes

        # Only these keys decide which nodes take pods. Others may be invalid, which is told later.
        needs = {**self.within(settings).needs, **settings}
        shape = {key: needs[key] for key in needs if key in ("controlPlanes", "workers", "nodes")}
        return self.explain_too_few_nodes(predict_nodes(load(None, shape)))

    def within(self, settings: Mapping[str, Any]) -> Scenario:
        """Return a copy of the drill whose needs also include the user's settings.

        For node counts, the larger number wins, but with `any_role` the user decides the workers.
        For other settings, the drill's value wins, except for nested settings (component flags)
        that the drill lists in `prefers`.
        """
        from kubedrill.cluster.loading.spec_loader import merge

        # Three layers are merged: the user's settings, the drill's settings, and the exceptions.
        drill_settings = {}
        for key, value in self.needs.items():
            # Drop the need for 'the previous version' if the user has named a version.
            if value != versions.PREVIOUS or key not in settings:
                drill_settings[key] = value
        overrides = {}
        for key in self.prefers:
            if isinstance(settings.get(key), Mapping):
                overrides[key] = settings[key]
        for key in COUNTS:
            if key in settings:
                overrides[key] = max(settings[key], self.needs.get(key, 0))
        if self.any_role and "workers" in settings:
            overrides["workers"] = settings["workers"]
        needs = merge(merge(settings, drill_settings), overrides)
        chosen_workers = settings.get("workers", self.chosen_workers)
        return replace(self, needs=needs, chosen_workers=chosen_workers)


def scenario(
    *,
    control_planes: int = 1,
    workers: int | None = None,
    slow: bool = False,
    builds: Sequence[str] = (),
    shared: bool = False,
    prefers: Sequence[str] = (),
    controllers: bool = False,
    kernel: Sequence[str] = (),
    reuse: bool = True,
    endpoint: bool = False,
    runbook: bool = False,
    pod_nodes: int | None = None,
    min_nodes: int = 0,
    why: str = "",
    short_timers: bool = False,
    searches: bool = False,
    **settings: Any,
) -> Callable[[Callable[Concatenate[Lab, ...], None]], Scenario]:
    """Return a decorator that turns a function into a drill.

    The function's name becomes the drill's name, and its docstring the title and description.

    Args:
        control_planes: minimum number of control planes.
        pod_nodes: how many nodes must take pods, whatever their role. A new cluster gets as many
            workers, unless `workers` or the user says otherwise.
        workers: without `pod_nodes`, the drill is about this role, and needs so many (2 if
            missing). They must take pods, unless `settings` taint some.
        min_nodes: minimum number of all nodes, whether they take pods or not.
        why: why the drill needs its control planes or workers, as a clause for its refusal.
        slow: whether the drill takes so long that it runs only if the user asks for it.
        builds: directories of images/components whose programs the drill uses. They are built
            before the drill begins, so the build takes none of its time.
        shared: whether the drill can run on a shared cluster. It must then leave the pods of others
            alone.
        prefers: keys of `settings` that a new cluster gets, but that the drill can do without on
            the user's cluster.
        controllers: whether the drill tests controllers, with `check_controllers`.
        kernel: the kernel features that the drill's faults need. Without them, it does not start.
        reuse: whether the drill has a full undo, and so may take a running cluster without
            `--name`. False if it can lose writes, or changes the control plane's settings, as
            drills of controllers do.
        endpoint: whether the drill can run behind the API load balancer that `--endpoint` names.
            Drills of controllers always can.
        runbook: whether the function has a parameter `runbook`. Such a drill runs only if the user
            names it.
        short_timers: whether a new cluster, also a twin, notices and replaces a lost node sooner
            than by default. Timers that the user has set stay.
        searches: whether the function has a parameter `steps`, as that of `explore` does.
        settings: further keys of a cluster configuration, as in its file (extraArgs, proxyMode).
    """
    from kubedrill.drill.faults.needs import validate_needs

    # Validates the names of the features.
    kernel_needs = validate_needs(kernel)
    if short_timers:
        own_args = settings.get("extraArgs", {})
        settings["extraArgs"] = own_args | {
            component: flags | own_args.get(component, {})
            for component, flags in _SHORT_TIMERS.items()
        }
        prefers = (*prefers, "extraArgs")
    if workers is None:
        workers = 2 if pod_nodes is None else pod_nodes
    has_own_taints = any(node.get("taints") for node in settings.get("nodes", {}).values())
    pod_workers = 0 if has_own_taints else workers

    def declare(body: Callable[Concatenate[Lab, ...], None]) -> Scenario:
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
            reuse=reuse and not (controllers or runbook or searches),
            endpoint=endpoint or controllers,
            runbook=runbook,
            pod_nodes=pod_workers if pod_nodes is None else pod_nodes,
            any_role=pod_nodes is not None,
            min_nodes=min_nodes,
            why=why,
            short_timers=short_timers,
            searches=searches,
            is_users=_is_users(body),
        )

    return declare


def _is_users(function: Callable[..., object]) -> bool:
    """Return whether a function is from a directory `scenarios` other than kubedrill's own."""
    file = getattr(inspect.getmodule(function), "__file__", None) or ""
    directory = Path(file).parent
    return directory.name == "scenarios" and directory.parent != paths.repository()


def _list_upgrade_conflicts(version: str) -> list[str]:
    """Return a conflict if there is no newer minor version to upgrade to; otherwise []."""
    minor = versions.minor_of(version)
    newest_minor = versions.newest_minor()
    if versions.number(minor) >= versions.number(newest_minor):
        return [f"needs kubernetes before {newest_minor}, to upgrade from"]
    return []


def _matches_version(actual: str, wanted: str) -> bool:
    """Return whether a cluster has the Kubernetes version that a drill needs, in any patch."""
    if wanted == versions.PREVIOUS and actual != versions.PREVIOUS:
        from kubedrill.cluster.images.selection import releases

        return releases.is_next_minor_available(actual)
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
