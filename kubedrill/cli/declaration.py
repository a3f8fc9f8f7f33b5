"""The types with which each command declares what kubedrill must know beyond its flags."""

import enum
import itertools
import re
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

# The effect of a command that changes nothing. `--dry` runs such a command.
READS_ONLY = "only read"
# Sections in the help of `scenario` whose flags a file of `matrix --config` may not have.
CLUSTER_SECTION = "Which cluster"
SERIES_SECTION = "Repeated runs"
# The section with the flags of `cluster_flags.FLAGS`.
NEW_CLUSTER_SECTION = "A new cluster"
# How each flag begins with which the user allows a loss of data, such as --delete-data.
_CONSENT_PREFIX = "delete_"


class DrillSection(enum.StrEnum):
    """A section with flags that only some drills have. Only the help of these drills shows it."""

    RUNBOOK = "Your runbook"
    SEARCH = "The search"
    FAULT = "Faults"
    ENDPOINT = "Your load balancer"
    OTHER_CLUSTER = "A cluster that kubedrill did not create"


class HelpGroup(enum.Enum):
    """A section of `kubedrill --help`. DAILY comes first, with a summary of each command."""

    DAILY = "Daily"
    CLUSTERS = "Clusters"
    NODES = "Nodes"
    APPLICATIONS = "Applications"
    DRILLS = "Drills"
    MACHINE = "Your machine"
    CONTRIBUTORS = "Contributors"


class DefaultCluster(enum.Enum):
    """The rule by which a command chooses its cluster if the user gives no --name."""

    # The command does not work on a cluster that kubedrill created.
    NONE = enum.auto()
    # $KUBEDRILL_NAME, else `lab`. For commands that delete data, which must never guess.
    NAMED = enum.auto()
    # As NAMED, but the command also works if that cluster does not exist.
    OPTIONAL = enum.auto()
    # $KUBEDRILL_NAME, else the only cluster if there is exactly one, else `lab`. With a flag that
    # allows a loss of data, it is NAMED.
    ONLY_ONE = enum.auto()
    # The command chooses by itself: all clusters, a new one, or the one in a file.
    OWN_CHOICE = enum.auto()
    # $KUBEDRILL_NAME, else as OWN_CHOICE.
    VARIABLE = enum.auto()


class ByFlag[Choice]:
    """A value that depends on which flags the user gave.

    `ByFlag(A, merge=B)` is B if `--merge` is given, and A otherwise. If several of the listed flags
    are given, the first one in the list decides.
    """

    def __init__(self, otherwise: Choice, /, **by_flag: Choice) -> None:
        self.otherwise = otherwise
        self.by_flag = by_flag

    def choose(self, flags: Mapping[str, Any]) -> Choice:
        """Return the value for one call of the command. `flags` maps flag names to values."""
        for flag, choice in self.by_flag.items():
            if flags[flag]:
                return choice
        return self.otherwise

    def choices(self) -> list[Choice]:
        return [self.otherwise, *self.by_flag.values()]


class Declaration(NamedTuple):
    """The arguments of the decorator `task`, which explains them."""

    group: HelpGroup
    rank: int
    cluster: ByFlag[DefaultCluster]
    effect: ByFlag[str]
    values: Mapping[str, str]
    command_may_follow: bool
    sections: Mapping[str, Sequence[str]] = {}
    may_be_empty: Sequence[str] = ()
    gives_verdict: bool = False

    @property
    def needs_cluster(self) -> bool:
        """Whether the command always works on an existing cluster that kubedrill created."""
        if DefaultCluster.NONE in self.cluster.choices():
            return False
        return self.cluster.otherwise in (DefaultCluster.NAMED, DefaultCluster.ONLY_ONE)

    def choose_cluster_rule(self, flags: Mapping[str, Any]) -> DefaultCluster:
        """Return the rule for one call. A call that may delete data never guesses its cluster."""
        rule = self.cluster.choose(flags)
        allows_loss = any(flags[flag] for flag in flags if flag.startswith(_CONSENT_PREFIX))
        if rule is DefaultCluster.ONLY_ONE and allows_loss:
            return DefaultCluster.NAMED
        return rule

    def flags_in_sections(self) -> list[str]:
        return list(itertools.chain.from_iterable(self.sections.values()))

    def flags_in_effects(self) -> list[str]:
        """Return the flags that select an effect, or that an effect's template contains."""
        fields = re.findall(r"\{(.*?)\}", " ".join(self.effect.choices()))
        return [*self.effect.by_flag, *(field for field in fields if field != "cluster")]


class InvalidDeclaration(TypeError):
    """The declaration of a command is incomplete, or contradicts its function."""

    def __init__(self, command: str, problem: str) -> None:
        super().__init__(f"the command '{command}' {problem}")
