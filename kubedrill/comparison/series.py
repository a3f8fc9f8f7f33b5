"""Plan the runs of `--repeat` and `--compare`: the variants, and their order."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from kubedrill.errors import InvalidSpec
from kubedrill.scenario import Scenario, endpoint_swap
from kubedrill.scenario import settings as cluster_settings

ENDPOINT = "endpoint"
DEFAULT_RUNS = 5
MOST_RUNS = 100
MOST_VARIANTS = 6


@dataclass(frozen=True)
class Variant:
    """The values of `--setting` and `--endpoint` for some runs. Its name is unique in a series."""

    name: str
    settings: tuple[str, ...]
    endpoint: str


@dataclass(frozen=True)
class RunSeries:
    """All runs of one command: `repeat` of each variant.

    They differ in `key`, which is '' for `--repeat` alone.
    """

    key: str
    variants: tuple[Variant, ...]
    repeat: int

    @property
    def changes_clusters(self) -> bool:
        """Whether each run needs a cluster of its own."""
        return len({variant.settings for variant in self.variants}) > 1

    def list_turns(self) -> list[Variant]:
        """Return the variant of each run: A B A B, or A B B A if all runs share one cluster.

        Runs on one cluster are more alike than others, so no two runs of a variant may have a
        cluster to themselves. On a shared cluster, no variant may always follow the same other.
        """
        turns: list[Variant] = []
        for number in range(self.repeat):
            is_reversed = number % 2 == 1 and not self.changes_clusters
            turns += reversed(self.variants) if is_reversed else self.variants
        return turns

    def widen(self, drill: Scenario) -> Scenario:
        """Return the drill with the nodes that any endpoint needs, so that all get one cluster."""
        for variant in self.variants:
            if variant.endpoint:
                drill = replace(endpoint_swap.behind(drill, variant.endpoint), body=drill.body)
        return drill


def plan(
    repeat: str | None, compare: str | None, settings: Sequence[str], endpoint: str
) -> RunSeries:
    """Return the series of these flags, or raise InvalidSpec."""
    runs = str(DEFAULT_RUNS) if repeat is None else repeat
    if runs not in map(str, range(1, MOST_RUNS + 1)):
        raise InvalidSpec(f"--repeat takes a number from 1 to {MOST_RUNS}, not '{runs}'")
    if compare is None:
        only_variant = Variant("all runs", tuple(settings), endpoint)
        return RunSeries("", (only_variant,), int(runs))
    key, _, listed = (part.strip() for part in compare.partition("="))
    values = [value.strip() for value in listed.split(",")]
    if not all(values) or not 2 <= len(values) <= MOST_VARIANTS:
        example = "for example: --compare endpoint=kubeadm,keepalived"
        raise InvalidSpec(
            f"--compare takes a key and 2 to {MOST_VARIANTS} values, not '{compare}'",
            todo=[example],
        )
    fixed = [cluster_settings.path_of(pair) for pair in settings]
    if (key == ENDPOINT and endpoint) or cluster_settings.path_of(key) in fixed:
        raise InvalidSpec(f"{key} is both set and compared", todo=["name it only in --compare"])
    variants = []
    for number, value in enumerate(values, 1):
        name = value if values.count(value) == 1 else f"{value} #{number}"
        if key == ENDPOINT:
            variants.append(Variant(name, tuple(settings), value))
        else:
            cluster_settings.parse([*settings, f"{key}={value}"])
            variants.append(Variant(name, (*settings, f"{key}={value}"), endpoint))
    return RunSeries(key, tuple(variants), int(runs))
